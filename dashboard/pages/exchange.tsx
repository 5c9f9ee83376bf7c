/** One exchange: its settings and bindings, and the operator's actions. */
import type { Exchange } from '../../client/browser.ts'
import { RawClient } from '../../client/raw/index.ts'
import type { ExchangeBinding } from '../../wire/frames/control.ts'
import { builtInExchanges, type ExchangeTarget, TOPICS_EXCHANGE } from '../../wire/model/exchange.ts'
import { ExchangeBadges } from '../exchanges/badges.tsx'
import { Bind, BindingCondition, Unbind } from '../exchanges/binding.tsx'
import { counted } from '../format.ts'
import { PublishToExchange } from '../messages/publish.tsx'
import type { PageProps } from '../page.ts'
import { Action } from '../parts/action.tsx'
import { type Column, listOptions, Pager, Table } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { VirtualHostBadge } from '../parts/virtual-host.tsx'
import { useMay } from '../permissions.ts'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

const columnsWith = (end: string, key = 'Binding key'): Column[] => [
  { label: end },
  { label: key },
  { label: '', isNumber: true },
]

const isBuiltIn = (name: string) => Object.hasOwn(builtInExchanges, name.split('.').slice(-2).join('.'))

export function ExchangePage({ route }: PageProps) {
  const { admin } = useClient()
  const may = useMay()
  const name = route.name!
  const { value: exchanges, error } = usePoll(() => admin.exchanges(), 3 * SECOND)
  const exchange = exchanges?.find((each) => each.exchange === name)
  const { offset, limit } = listOptions(route, ['name'])
  const incoming = (exchanges ?? []).flatMap(({ exchange: source, bindings }) =>
    bindings.filter(({ toExchange }) => toExchange === name).map((binding) => ({ ...binding, exchange: source })),
  )
  return (
    <>
      <div class="title">
        <h1>{name}</h1>
        {exchange !== undefined && (
          <>
            <span class="quiet">{exchange.kind} exchange</span>
            <VirtualHostBadge name={name} />
            <ExchangeBadges exchange={exchange} />
            <p class="buttons">
              {!exchange.internal && <PublishToExchange exchange={exchange} />}
              {may('configure') && <Bind exchange={name} />}
              {may('configure', name) && !isBuiltIn(name) && <DeleteExchange exchange={exchange} />}
            </p>
          </>
        )}
      </div>
      <Failure error={error} />
      {exchanges !== undefined && exchange === undefined && <Nothing>There is no such exchange.</Nothing>}
      {exchange !== undefined && (
        <section>
          <h2>Routes to</h2>
          {name === TOPICS_EXCHANGE && (
            <p class="quiet">
              Its routing keys are topics. The bindings of queues to topics are listed with the queues.
            </p>
          )}
          {exchange.bindings.length === 0 && name !== TOPICS_EXCHANGE && <Nothing>No bindings.</Nothing>}
          <Table columns={columnsWith('Destination', exchange.kind === 'consistent-hash' ? 'Weight' : undefined)}>
            {exchange.bindings.slice(offset, offset + limit).map((binding) => (
              <tr key={JSON.stringify(binding)}>
                <td class="name">
                  <Destination binding={binding} />
                </td>
                <td class="name">
                  <BindingCondition binding={binding} />
                </td>
                <td class="number">
                  <Unbind binding={commandOf(name, binding)} />
                </td>
              </tr>
            ))}
          </Table>
          <Pager route={route} offset={offset} total={exchange.bindings.length} />
        </section>
      )}
      {incoming.length > 0 && (
        <section>
          <h2>Gets messages from</h2>
          <Table columns={columnsWith('Exchange')}>
            {incoming.map((binding) => (
              <tr key={JSON.stringify(binding)}>
                <td class="name">
                  <a href={linkTo('exchanges', binding.exchange)}>{binding.exchange}</a>
                </td>
                <td class="name">
                  <BindingCondition binding={binding} />
                </td>
                <td class="number">
                  <Unbind binding={binding} />
                </td>
              </tr>
            ))}
          </Table>
        </section>
      )}
    </>
  )
}

function DeleteExchange({ exchange: { exchange, bindings } }: { readonly exchange: Exchange }) {
  const raw = RawClient.of(useClient())
  const remove = async () => {
    await raw.command({ type: 'deleteExchange', exchange })
    location.hash = linkTo('exchanges')
    return `The exchange ${exchange} is deleted.`
  }
  return (
    <Action
      label="Delete exchange"
      isDangerous
      question={`Deletes ${exchange} with ${counted(bindings.length, 'binding')}. Queues and their messages stay.`}
      run={remove}
    />
  )
}

function Destination({ binding: { queue, stream, toExchange, suspended } }: { readonly binding: ExchangeTarget }) {
  if (suspended) return <>Queue {queue} (suspended)</>
  const name = queue ?? stream ?? toExchange
  const [label, page] =
    queue !== undefined
      ? (['Queue', 'queues'] as const)
      : stream !== undefined
        ? (['Stream', 'streams'] as const)
        : (['Exchange', 'exchanges'] as const)
  return (
    <>
      {label} <a href={linkTo(page, name)}>{name}</a>
    </>
  )
}

/** Converts a listed binding to the fields of a command, which names a target stream in the field `queue`. */
function commandOf(exchange: string, { stream, suspended, ...binding }: ExchangeTarget): ExchangeBinding {
  return { ...binding, exchange, ...(stream !== undefined && { queue: stream }) }
}
