/** Bindings of exchanges: how they are shown, added and removed. */

import type { Client } from '../../client/browser.ts'
import { RawClient } from '../../client/raw/index.ts'
import type { ExchangeBinding } from '../../wire/frames/control.ts'
import { headersText } from '../../wire/message/header-text.ts'
import type { ExchangeTarget } from '../../wire/model/exchange.ts'
import { Action } from '../parts/action.tsx'
import { LinesField, pairsIn, SelectField, TextField } from '../parts/fields.tsx'
import { useMay } from '../permissions.ts'
import { useClient } from '../session.ts'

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
  const raw = RawClient.of(useClient())
  const bind = async (values: FormData) => {
    const other = String(values.get('other'))
    const ends =
      'queue' in props
        ? { exchange: other, queue: props.queue }
        : { exchange: props.exchange, [String(values.get('type'))]: other }
    const pairs = pairsIn(values, 'arguments')
    const key = String(values.get('key'))
    await raw.command({ type: 'bindExchange', ...ends, key, ...(pairs && { arguments: headersText(pairs) }) })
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

export const BINDING_GONE = 'Nothing has changed: the binding was already gone.'

/** A user may see a queue's bindings without their exchanges, so an exchange that is not listed proves nothing. */
async function exists(
  { admin }: Client,
  { exchange, queue, toExchange, key, arguments: values }: ExchangeBinding,
): Promise<boolean> {
  const listed = (await admin.exchanges()).find((each) => each.exchange === exchange)
  const isSame = (each: ExchangeTarget) =>
    (each.queue ?? each.stream) === queue &&
    each.toExchange === toExchange &&
    each.key === key &&
    each.arguments === values
  return listed?.bindings.some(isSame) ?? true
}

export function Unbind({ binding }: { readonly binding: ExchangeBinding }) {
  const client = useClient()
  const destination = binding.queue ?? binding.toExchange
  const unbind = async () => {
    if (!(await exists(client, binding))) return BINDING_GONE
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
