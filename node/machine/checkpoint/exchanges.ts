/**
 * The virtual hosts, the exchanges and their bindings in a checkpoint. Built-in exchanges have no row, so clusters that
 * use no exchange have none of these sections.
 */
import { exchangeKinds } from '../../../wire/model/exchange.ts'
import { type VirtualHostMetadata, virtualHostMetadataProblem } from '../../../wire/model/management/metadata.ts'
import { AbsentQueue, Exchange } from '../state/exchanges.ts'
import { countedBytesOf } from '../state/protocol-settings.ts'
import { Queue, type QueueBinding, type State } from '../state/state.ts'
import { byName, flag, integer, oneOf, settings, since, text } from './columns.ts'
import { ensure, present } from './format/errors.ts'
import { metadataColumn } from './metadata.ts'
import { type Found, flatMap, map } from './snapshot-steps.ts'
import { type Sections, table } from './table.ts'

const exchangeByName = byName('exchange', (name, { exchanges }) => exchanges.get(name))

export const exchangeSections = {
  virtualHosts: table({
    columns: { prefix: text },
    rows: ({ state }) => map(state.exchanges.virtualHosts, (prefix) => ({ prefix })),
    restore({ prefix }, { state: { exchanges } }) {
      ensure(!exchanges.virtualHosts.has(prefix), `the virtual host '${prefix}' is there twice`)
      exchanges.addVirtualHost(prefix)
    },
  }),
  virtualHostMetadata: table({
    columns: {
      name: text,
      metadata: metadataColumn<VirtualHostMetadata>((value) => virtualHostMetadataProblem(value) === undefined),
    },
    rows: ({ state }) => map(state.exchanges.virtualHostMetadata, ([name, metadata]) => ({ name, metadata })),
    restore: ({ name, metadata }, { state }) => state.exchanges.virtualHostMetadata.set(name, metadata),
  }),
  exchanges: table({
    columns: {
      name: text,
      alternate: text,
      creator: since(6, text, ''),
      kind: oneOf(exchangeKinds, 'kind of exchange'),
      durable: flag,
      autoDelete: flag,
      internal: flag,
    },
    rows: ({ state }) => map(state.exchanges, (exchange) => (exchange.isBuiltIn ? undefined : exchange)),
    restore({ name, ...options }, { state: { exchanges } }) {
      ensure(exchanges.get(name) === undefined, `the exchange '${name}' is there twice`)
      exchanges.add(new Exchange(name, options))
    },
  }),
  exchangeOptions: table({
    columns: { exchange: exchangeByName, hashHeader: text, settings, delayed: flag, deduplicates: flag },
    rows: ({ state }) =>
      map(state.exchanges, (exchange) => {
        const { hashHeader, protocol, delayed, deduplicates } = exchange
        if (hashHeader === '' && !delayed && !deduplicates && protocol === undefined) return undefined
        return { exchange, hashHeader, settings: protocol === undefined ? {} : { protocol }, delayed, deduplicates }
      }),
    restore({ exchange, settings: { protocol }, ...options }, { state: { exchanges } }) {
      ensure(!exchange.isBuiltIn, `the built-in exchange '${exchange.name}' has options`)
      exchanges.replace(new Exchange(exchange.name, { ...exchange, ...options }))
      exchanges.setProtocol(exchanges.get(exchange.name)!, protocol, countedBytesOf(protocol))
    },
  }),
  /** The bindings of exchanges. A bound queue is stored by id, a bound exchange by name, and a bound stream by both. */
  exchangeBindings: table({
    columns: { from: exchangeByName, toName: text, key: text, arguments: text, toId: integer },
    rows: ({ state }) =>
      map(bindingsOf(state), ({ to, ...binding }) => {
        if (to instanceof AbsentQueue) return undefined
        return { ...binding, toName: to instanceof Queue ? '' : to.name, toId: to instanceof Exchange ? 0 : to.id }
      }),
    restore({ toName, toId, ...binding }, { state, queues }) {
      const to = toId === 0 ? state.exchanges.get(toName) : toName === '' ? queues.get(toId) : state.streams.get(toName)
      addBinding(state, { ...binding, to: present(to, 'destination of a binding') })
    },
  }),
  suspendedBindings: table({
    columns: { from: exchangeByName, queue: text, key: text, arguments: text },
    rows: ({ state }) =>
      map(bindingsOf(state), (binding) =>
        binding.to instanceof AbsentQueue ? { ...binding, queue: binding.to.name } : undefined,
      ),
    restore: ({ queue, ...binding }, { state }) =>
      addBinding(state, { ...binding, to: state.exchanges.absentQueue(queue) }),
  }),
} satisfies Sections

/**
 * Lists the bindings of all exchanges, those of built-in exchanges first. A restore creates the exchanges in that
 * order, so a restored replica writes the same checkpoint as the others.
 */
function bindingsOf({ exchanges }: State): Found<QueueBinding> {
  const builtInFirst = [...exchanges].sort((a, b) => Number(b.isBuiltIn) - Number(a.isBuiltIn))
  return flatMap(builtInFirst, ({ bindings }) => bindings)
}

function addBinding({ exchanges }: State, binding: QueueBinding): void {
  ensure(!exchanges.has(binding), `a binding of the exchange '${binding.from.name}' is there twice`)
  exchanges.bind(binding)
}
