/** The action that declares an exchange. */
import { RawClient } from '../../client/raw/index.ts'
import { type ExchangeKind, exchangeKinds } from '../../wire/model/exchange.ts'
import { Action, refuseIf } from '../parts/action.tsx'
import { CheckField, MoreFields, SelectField, TextField, textIn } from '../parts/fields.tsx'
import { fullNameIn, NameFields, useVirtualHosts } from '../parts/virtual-host.tsx'
import { useMay } from '../permissions.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

export function DeclareExchange() {
  const client = useClient()
  const hosts = useVirtualHosts()
  const declare = async (values: FormData) => {
    const exchange = fullNameIn(values)
    const alternate = textIn(values, 'alternate')
    const hashHeader = textIn(values, 'hashHeader')
    const exists = (await client.admin.exchanges()).some((each) => each.exchange === exchange)
    refuseIf(exists, `the exchange ${exchange} exists already`)
    await RawClient.of(client).command({
      type: 'declareExchange',
      exchange,
      kind: values.get('kind') as ExchangeKind,
      autoDelete: values.has('autoDelete'),
      internal: values.has('internal'),
      ...(alternate !== undefined && { alternate: fullNameIn(values, alternate) }),
      ...(hashHeader !== undefined && { hashHeader }),
      ...(values.has('delayed') && { delayed: true }),
    })
    location.hash = linkTo('exchanges', exchange)
    return `The exchange ${exchange} is declared.`
  }
  if (!useMay()('configure')) return null
  return (
    <Action
      label="Declare exchange"
      isMain
      question="The settings of an exchange cannot change later."
      fields={
        <>
          <NameFields hosts={hosts} />
          <SelectField label="Type" name="kind" options={exchangeKinds.map((kind) => [kind, kind])} />
          <MoreFields label="Settings">
            <TextField label="Alternate exchange, for unroutable messages" name="alternate" />
            <TextField label="Header to hash, for consistent-hash" name="hashHeader" placeholder="the routing key" />
            <CheckField name="delayed">Delayed: AMQP publishers delay messages with x-delay</CheckField>
            <CheckField name="autoDelete">Auto-delete: deleted with its last binding</CheckField>
            <CheckField name="internal">Internal: only other exchanges route to it</CheckField>
          </MoreFields>
        </>
      }
      run={declare}
    />
  )
}
