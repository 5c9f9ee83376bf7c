/** The routes that list, create and delete bindings. */
import { createHash } from 'node:crypto'
import type { QueueStats } from '../../../../client/index.ts'
import { DEFAULT_EXCHANGE, type ExchangeSource, TOPICS_EXCHANGE } from '../../../../wire/model/exchange.ts'
import { VALUE_STORE } from '../../../../wire/model/names.ts'
import type { Namespace } from '../../../../wire/model/virtual-host.ts'
import { bindingSchema } from '../definitions/file.ts'
import { checkNotDefault, sourceOf } from '../methods/bindings.ts'
import { bodyOf, type Call, hostNamed, hostOf, list, missing, NO_CONTENT, one, type Reply } from './call.ts'
import { exchangeIn, exchangesOf } from './exchanges.ts'
import { queuesOf } from './queues.ts'

type DestinationType = 'queue' | 'exchange'

/** A binding with the cluster's full names. Streams count as queues. */
export interface Binding extends ExchangeSource {
  readonly type: DestinationType
  readonly destination: string
}

/** The parameters in the URL path of a binding. `kind` is the destination's kind: `q` (queue) or `e` (exchange). */
type Ends = [vhost: string, source: string, kind: string, destination: string]

export async function listBindings(call: Call, vhost?: string): Promise<Reply> {
  const only = vhost === undefined ? undefined : hostNamed(call, vhost)
  return list(rowsOf(call, await allBindings(call), only))
}

export async function listQueueBindings(call: Call, vhost: string, name: string): Promise<Reply> {
  const host = hostNamed(call, vhost)
  return list(rowsOf(call, await bindingsTo(call, host, 'queue', host.fullName(name))))
}

export async function listExchangeBindings(call: Call, vhost: string, name: string, end: string): Promise<Reply> {
  const host = hostNamed(call, vhost)
  const exchange = host.fullExchange(exchangeIn(name))
  if (end === 'destination') return list(rowsOf(call, await bindingsTo(call, host, 'exchange', exchange)))
  if (end !== 'source') throw missing()
  const all = exchange === host.defaultExchange ? await allBindings(call) : await exchangeBindings(call)
  return list(
    rowsOf(
      call,
      all.filter((each) => each.exchange === exchange),
    ),
  )
}

export async function listBindingsBetween(call: Call, ...ends: Ends): Promise<Reply> {
  return list(rowsOf(call, await bindingsBetween(call, ...ends)))
}

export async function showBinding(call: Call, ...[vhost, source, kind, destination, key]: [...Ends, string]) {
  const binding = await findBinding(call, [vhost, source, kind, destination], key)
  return one(bindingRow(hostNamed(call, vhost), binding))
}

export async function postBinding(call: Call, ...[vhost, segment, kind, destination]: Ends): Promise<Reply> {
  const [source, type] = [exchangeIn(segment), typeOf(kind)]
  const ends = { source, destination, destination_type: type }
  const { routing_key: routingKey, arguments: table } = bodyOf(call, bindingSchema, ends)
  const fields = { routingKey, arguments: table, noWait: false }
  if (type === 'queue') await queuesOf(call, vhost).bind({ exchange: source, queue: destination, ...fields })
  else await exchangesOf(call, vhost).bind({ source, destination: exchangeIn(destination), ...fields })
  const key = propertiesKeyOf(sourceOf(hostNamed(call, vhost), source, routingKey, table))
  return { status: 201, headers: { Location: `${encodeURIComponent(destination)}/${encodeURIComponent(key)}` } }
}

export async function deleteBinding(
  call: Call,
  ...[vhost, source, kind, name, key]: [...Ends, string]
): Promise<Reply> {
  checkNotDefault(exchangeIn(source))
  const { type, destination, ...from } = await findBinding(call, [vhost, source, kind, name], key)
  const to = type === 'queue' ? { queue: destination } : { toExchange: destination }
  await call.raw.command({ type: 'unbindExchange', ...from, ...to })
  return NO_CONTENT
}

/** Describes the bindings as RabbitMQ does. Omits bindings across virtual hosts, which only the SDK can create. */
export function* rowsOf(call: Call, bindings: Iterable<Binding>, only?: Namespace): Iterable<object> {
  for (const binding of bindings) {
    const host = only ?? hostOf(call, binding.destination)
    if (host.contains(binding.exchange) && host.contains(binding.destination)) yield bindingRow(host, binding)
  }
}

/** Returns the topic bindings of a queue or stream. AMQP clients see them as bindings from `amq.topic`. */
export function topicBindings(destination: string, patterns: readonly string[] = []): Binding[] {
  return patterns.map((key) => ({ exchange: TOPICS_EXCHANGE, key, type: 'queue', destination }))
}

function bindingRow(host: Namespace, binding: Binding): object {
  return {
    source: host.localExchange(binding.exchange),
    vhost: host.name,
    destination: host.localName(binding.destination),
    destination_type: binding.type,
    routing_key: binding.key,
    arguments: JSON.parse(binding.arguments ?? '{}'),
    properties_key: propertiesKeyOf(binding),
  }
}

/**
 * Identifies a binding among those with the same source and destination, as in RabbitMQ: by its key, and a hash of its
 * arguments.
 */
function propertiesKeyOf({ key, arguments: table }: ExchangeSource): string {
  // Convert the key to UTF-8 and back to replace lone surrogates, for which `encodeURIComponent` would throw.
  const escaped = encodeURIComponent(Buffer.from(key).toString()).replaceAll('~', '%7E')
  if (table === undefined) return escaped || '~'
  return `${escaped}~${createHash('sha256').update(table).digest('base64url').slice(0, 12)}`
}

async function findBinding(call: Call, ends: Ends, key: string): Promise<Binding> {
  const all = await bindingsBetween(call, ...ends)
  // For a binding without arguments, some tools give the plain routing key instead of the escaped `properties_key`.
  const found =
    all.find((each) => propertiesKeyOf(each) === key) ??
    all.find((each) => each.key === key && each.arguments === undefined)
  if (found === undefined) throw missing()
  return found
}

async function bindingsBetween(call: Call, ...[vhost, source, kind, destination]: Ends): Promise<Binding[]> {
  const host = hostNamed(call, vhost)
  const all = await bindingsTo(call, host, typeOf(kind), host.fullName(destination))
  return all.filter(({ exchange }) => exchange === host.fullExchange(exchangeIn(source)))
}

async function bindingsTo(call: Call, host: Namespace, type: DestinationType, destination: string): Promise<Binding[]> {
  const leadsThere = (each: Binding) => each.type === type && each.destination === destination
  if (type === 'exchange') return (await exchangeBindings(call)).filter(leadsThere)
  if (call.services.publicFacts.kindOf(destination) === 'stream') {
    const { bindings } = await call.client.stream(destination).stats({ consistent: true })
    return [...ownBindings(host, destination, bindings), ...(await exchangeBindings(call)).filter(leadsThere)]
  }
  const { bindings, boundTo = [] } = await call.client.queue(destination).stats({ consistent: true })
  return [...ownBindings(host, destination, bindings), ...boundTo.map((source) => ({ ...source, type, destination }))]
}

/** Lists all bindings that the caller may see, except those of the store of Redis's keys, which is no queue. */
async function allBindings(call: Call): Promise<Binding[]> {
  const pages: Binding[][] = []
  for (let after: string | undefined = ''; after !== undefined;) {
    const page = (await call.raw.query('queues', { after, consistent: true })) as { rows: QueueStats[]; next?: string }
    pages.push(page.rows.flatMap(({ queue, bindings }) => ownBindings(hostOf(call, queue), queue, bindings)))
    after = page.next
  }
  const streams = await call.client.admin.streams({ consistent: true })
  pages.push(streams.flatMap(({ stream, bindings }) => ownBindings(hostOf(call, stream), stream, bindings)))
  return [...pages.flat(), ...(await exchangeBindings(call))].filter(({ destination }) => destination !== VALUE_STORE)
}

async function exchangeBindings({ client }: Call): Promise<Binding[]> {
  return (await client.admin.exchanges()).flatMap(({ exchange, bindings }) =>
    bindings.flatMap(({ queue, stream, toExchange, suspended, ...condition }): Binding[] => {
      const type = toExchange === undefined ? 'queue' : 'exchange'
      return suspended ? [] : [{ exchange, ...condition, type, destination: (queue ?? stream ?? toExchange)! }]
    }),
  )
}

/**
 * Returns the bindings of a queue or stream that are not stored with any exchange: its implicit binding to the default
 * exchange, and its topic bindings.
 */
function ownBindings(host: Namespace, destination: string, patterns: readonly string[]): Binding[] {
  const implicit = { exchange: host.fullExchange(DEFAULT_EXCHANGE), key: host.localName(destination) }
  return [{ ...implicit, type: 'queue', destination }, ...topicBindings(destination, patterns)]
}

function typeOf(kind: string): DestinationType {
  if (kind !== 'q' && kind !== 'e') throw missing()
  return kind === 'q' ? 'queue' : 'exchange'
}
