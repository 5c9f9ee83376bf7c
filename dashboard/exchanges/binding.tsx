/** Bindings of exchanges: how they are shown, added and removed. */

import type { Client } from '../../client/browser.ts'
import { RawClient } from '../../client/raw/index.ts'
import type { ExchangeBinding } from '../../wire/frames/control.ts'
import { headersText } from '../../wire/message/header-text.ts'
import { type ExchangeTarget, TOPICS_EXCHANGE } from '../../wire/model/exchange.ts'
import { Action, refuseIf } from '../parts/action.tsx'
import { LinesField, nameIn, pairsIn, SelectField, TextField } from '../parts/fields.tsx'
import { useMay } from '../permissions.ts'
import { useClient } from '../session.ts'

export const BINDING_EXISTS = 'the binding exists already'
export const BINDING_GONE = 'the binding is already gone'

export function BindingCondition({ binding }: { readonly binding: Pick<ExchangeBinding, 'key' | 'arguments'> }) {
  return (
    <>
      {binding.key === '' ? <span class="quiet">no key</span> : <code>{binding.key}</code>}{' '}
      {binding.arguments !== undefined && <code>{binding.arguments}</code>}
    </>
  )
}

/** The props of the Bind action: the queue or exchange of the open page. The dialog asks for the other end. */
type BindProps = { readonly queue: string } | { readonly exchange: string }

const destinations = [
  ['queue', 'Queue'],
  ['toExchange', 'Exchange'],
] as const

export function Bind(props: BindProps) {
  const client = useClient()
  const bind = async (values: FormData) => {
    const other = nameIn(values, 'other')
    const ends =
      'queue' in props
        ? { exchange: other, queue: props.queue }
        : { exchange: props.exchange, [String(values.get('type'))]: other }
    const pairs = pairsIn(values, 'arguments')
    const key = String(values.get('key'))
    const binding = { ...ends, key, ...(pairs && { arguments: headersText(pairs) }) }
    refuseIf((await stateOf(client, binding)) === 'active', BINDING_EXISTS)
    await RawClient.of(client).command({ type: 'bindExchange', ...binding })
    return 'The binding is added.'
  }
  return (
    <Action
      label={'queue' in props ? 'Bind to exchange' : 'Add binding'}
      question={
        'queue' in props
          ? `${props.queue} gets the messages of the exchange that match the binding.`
          : `${props.exchange} routes the messages that match the binding to a queue or to another exchange.`
      }
      fields={
        <>
          {'queue' in props ? (
            <TextField label="Exchange" name="other" isRequired />
          ) : (
            <div class="fields">
              <TextField label="Destination" name="other" isRequired />
              <SelectField label="Type" name="type" options={destinations} />
            </div>
          )}
          <TextField label="Binding key (for consistent-hash exchanges the weight)" name="key" />
          <LinesField label="Arguments (for headers exchanges)" name="arguments" placeholder="x-match: all" rows={2} />
        </>
      }
      run={bind}
    />
  )
}

/** Undefined if the exchange is not listed, since a user may see a queue's bindings without their exchanges. */
async function stateOf(client: Client, binding: ExchangeBinding): Promise<'active' | 'suspended' | 'gone' | undefined> {
  const { exchange, queue, toExchange, key, arguments: values } = binding
  if (exchange === TOPICS_EXCHANGE && queue !== undefined && values === undefined) {
    // Such a binding is stored as one to topics. The command reports why a queue cannot be read.
    const stats = await client
      .queue(queue)
      .stats({ consistent: true })
      .catch(() => undefined)
    if (stats?.bindings.includes(key)) return 'active'
  }
  const listed = (await client.admin.exchanges()).find((each) => each.exchange === exchange)
  const isSame = (each: ExchangeTarget) =>
    (each.queue ?? each.stream) === queue &&
    each.toExchange === toExchange &&
    each.key === key &&
    each.arguments === values
  const found = listed?.bindings.find(isSame)
  return listed && (found === undefined ? 'gone' : found.suspended ? 'suspended' : 'active')
}

export function Unbind({ binding }: { readonly binding: ExchangeBinding }) {
  const client = useClient()
  const destination = binding.queue ?? binding.toExchange
  const unbind = async () => {
    refuseIf((await stateOf(client, binding)) === 'gone', BINDING_GONE)
    await RawClient.of(client).command({ type: 'unbindExchange', ...binding })
    return 'The binding is removed.'
  }
  if (!useMay()('configure', destination)) return null
  return (
    <Action
      label="Unbind"
      isDangerous
      question={`${destination} no longer gets new messages through this binding from ${binding.exchange}.`}
      run={unbind}
    />
  )
}
