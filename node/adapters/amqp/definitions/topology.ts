/**
 * Translates the exchanges, queues, streams and bindings of a virtual host. They get the same settings as if an AMQP
 * client had declared them, so applications can redeclare them without an error.
 */

import { isDeepStrictEqual } from 'node:util'
import type { Definitions } from '../../../../client/index.ts'
import { limits } from '../../../../wire/limits.ts'
import { INCOMPARABLE, valueText } from '../../../../wire/message/header-text.ts'
import {
  builtInExchanges,
  type ExchangeSource,
  isWeight,
  matchModes,
  RESERVED_EXCHANGES,
  WEIGHT_MAX,
} from '../../../../wire/model/exchange.ts'
import { exchangeNameProblem, queueNameProblem, routingKeyProblem, VALUE_STORE } from '../../../../wire/model/names.ts'
import {
  type AmqpDeclaration,
  type QueueSettingName,
  type QueueSettings,
  queueSettingProblem,
} from '../../../../wire/model/queue-settings.ts'
import { nameConflictText, VALUE_STORE_IS_RESERVED } from '../../shared/names.ts'
import { AmqpError } from '../codec/errors.ts'
import type { Table } from '../codec/types.ts'
import { readExchange } from '../mapping/exchange-arguments.ts'
import { readDeclaration, unknownArguments } from '../mapping/queue-arguments.ts'
import { isStream, retentionOf } from '../mapping/stream-arguments.ts'
import { sourceOf } from '../methods/bindings.ts'
import type { FileHost } from './file.ts'
import type { Host } from './host.ts'

type FileQueue = FileHost['queues'][number]
type Exchange = NonNullable<Definitions['exchanges']>[number]
type Stream = Omit<NonNullable<Definitions['streams']>[number], 'stream' | 'boundTo'>

/**
 * The cluster's queues, streams and exchanges during an import, with the bindings that the definitions file adds. All
 * are identified by their full names.
 */
export class Topology {
  readonly queues = new Map<string, QueueSettings>()
  readonly streams = new Map<string, Stream>()
  /** The streams that the cluster does not have yet. */
  readonly newStreams = new Set<string>()
  readonly exchanges = new Map<string, Omit<Exchange, 'exchange' | 'boundTo'>>()
  /** The queues, streams and exchanges to import, with their bindings. */
  readonly imported = {
    queue: new Map<string, ExchangeSource[]>(),
    stream: new Map<string, ExchangeSource[]>(),
    exchange: new Map<string, ExchangeSource[]>(),
  }

  constructor({ queues = [], streams = [], exchanges = [] }: Definitions) {
    for (const { stream, retention, amqp } of streams) this.streams.set(stream, { retention, ...(amqp && { amqp }) })
    for (const { queue, durable = true, settings } of queues) this.queues.set(queue, { durable, ...settings })
    for (const { exchange, boundTo: _, ...settings } of exchanges) this.exchanges.set(exchange, settings)
  }

  /** An existing queue or exchange keeps its settings, as in RabbitMQ. */
  add(host: Host): void {
    const { exchanges, queues, bindings } = host.file
    for (const name of Object.keys(builtInExchanges)) {
      this.exchanges.set(host.namespace.fullName(name), { kind: builtInExchanges[name]! })
    }
    for (const each of exchanges) reporting(host, 'exchange', each.name, () => this.#addExchange(host, each))
    for (const each of queues) reporting(host, 'queue', each.name, () => this.#addQueue(host, each))
    for (const each of bindings) {
      const name = `${each.source} -> ${each.destination}${each.routing_key && ` (${each.routing_key})`}`
      reporting(host, 'binding', name, () => this.#addBinding(host, each))
    }
  }

  #addExchange(host: Host, exchange: FileHost['exchanges'][number]): string | undefined {
    const { name, auto_delete: autoDelete } = exchange
    if (name === '' || Object.hasOwn(builtInExchanges, name)) return undefined
    const full = host.namespace.fullName(name)
    const problem = reservedProblem(name) ?? exchangeNameProblem(full)
    if (problem !== undefined) return problem
    // `x-delayed-exchange` is LavinMQ's name for the type `x-delayed-message`.
    const type = exchange.type === 'x-delayed-exchange' ? 'x-delayed-message' : exchange.type
    const { alternate, ...others } = readExchange(host.namespace, name, { ...exchange, type, autoDelete })
    if (others.hashHeader === '') return "'hash-header' is empty"
    const badAlternate = alternate === undefined ? undefined : exchangeNameProblem(alternate)
    if (badAlternate !== undefined) host.omit('exchange', name, `'alternate-exchange' is left out: ${badAlternate}`)
    const settings = alternate === undefined || badAlternate !== undefined ? others : { ...others, alternate }
    const existing = this.exchanges.get(full)
    if (existing === undefined) this.exchanges.set(full, settings)
    this.#bindingsOf('exchange', full)
    const usual = { durable: true, autoDelete: false, internal: false, delayed: false }
    return existing && !isDeepStrictEqual({ ...usual, ...existing }, { ...usual, ...settings }) ? DIFFERS : undefined
  }

  #addQueue(host: Host, queue: FileQueue): string | undefined {
    const { defaultQueueType } = host.file.metadata
    const full = host.namespace.fullName(queue.name)
    const canBeDefault = queue.durable && !queue.auto_delete && ['quorum', 'stream'].includes(defaultQueueType ?? '')
    const given = [queue.arguments['x-queue-type'], queue.type?.replace(/^rabbit_(.*)_queue$/, '$1')]
    const type =
      given.find((each) => each != null && each !== 'undefined') ?? (canBeDefault ? defaultQueueType : undefined)
    const { 'x-queue-type': _, ...others } = queue.arguments
    const declared = settingsOf(host, {
      ...queue,
      arguments: type === undefined ? others : { ...others, 'x-queue-type': type },
    })
    const hasDefaultType = (type === 'quorum' || type === 'stream') && type === defaultQueueType
    const settings = { ...declared, amqp: { ...declared.amqp, ...(hasDefaultType && { hasDefaultType }) } }
    const problems = Object.entries(settings).map(([name, value]) =>
      queueSettingProblem(name as QueueSettingName, value),
    )
    const problem = reservedProblem(queue.name) ?? queueNameProblem(full) ?? problems.find(Boolean)
    if (problem !== undefined) return problem
    if (full === VALUE_STORE) return VALUE_STORE_IS_RESERVED
    for (const name of unknownArguments(others)) host.omit('queue', queue.name, `the argument '${name}' has no effect`)
    if (isStream(settings.amqp) || this.streams.has(full)) return this.#addStream(full, settings.amqp)
    const existing = this.queues.get(full)
    if (existing === undefined) this.queues.set(full, settings)
    this.#bindingsOf('queue', full)
    return existing && !isDeepStrictEqual(existing.amqp, settings.amqp) ? DIFFERS : undefined
  }

  #addStream(name: string, amqp: AmqpDeclaration): string | undefined {
    if (this.queues.has(name)) return nameConflictText('queue', name)
    const existing = this.streams.get(name)
    if (existing === undefined) {
      this.streams.set(name, { retention: definedRetention(amqp), amqp })
      this.newStreams.add(name)
    }
    this.#bindingsOf('stream', name)
    if (!isStream(amqp)) return nameConflictText('stream', name)
    return existing && !isDeepStrictEqual(existing.amqp, amqp) ? DIFFERS : undefined
  }

  #addBinding({ namespace }: Host, binding: FileHost['bindings'][number]): string | undefined {
    const { source, destination, destination_type: type } = binding
    const isHashed = this.exchanges.get(namespace.fullName(source))?.kind === 'consistent-hash'
    // The key of a binding to a consistent-hash exchange is its weight, which RabbitMQ also accepts with a leading `+`.
    const key = isHashed ? binding.routing_key.replace(/^\+/, '') : binding.routing_key
    // The default exchange already routes to each queue by its name, and accepts no other binding.
    if (source === '')
      return type === 'queue' && key === destination ? undefined : 'the default exchange has no bindings'
    const from = sourceOf(namespace, source, key, binding.arguments)
    const to = namespace.fullName(destination)
    if (!this.exchanges.has(from.exchange)) return `there is no exchange '${source}'`
    const kind = type === 'queue' && this.streams.has(to) ? 'stream' : type
    if (!this[`${kind}s`].has(to)) return `there is no ${type} '${destination}'`
    if ((from.arguments?.length ?? 0) > limits.bindingArgumentCharsMax) return 'its arguments are too long'
    const problem =
      routingKeyProblem(from.key) ??
      conditionProblem(this.exchanges.get(from.exchange)!.kind, { ...binding, routing_key: key })
    if (problem === undefined) this.#bindingsOf(kind, to).push(from)
    return problem
  }

  #bindingsOf(type: keyof Topology['imported'], name: string): ExchangeSource[] {
    return this.imported[type].getOrInsert(name, [])
  }
}

const DIFFERS = 'it exists already with other settings, and keeps them'

function definedRetention(table: Table): Stream['retention'] {
  const limits = retentionOf(table)
  return Object.keys(limits).length === 0 ? 'forever' : limits
}

/** The settings that a declaration over AMQP gives the queue. Throws AmqpError. */
function settingsOf(host: Host, queue: Omit<FileQueue, 'vhost'>): QueueSettings {
  const { name, durable, auto_delete: autoDelete } = queue
  const method = { queue: name, durable, autoDelete, exclusive: false, passive: false, noWait: false }
  const { exclusive: _, ...settings } = readDeclaration(host.namespace, name, { ...method, arguments: queue.arguments })
  return settings
}

/** Returns why the cluster would reject the binding's key or arguments for this kind of exchange. */
function conditionProblem(
  kind: Exchange['kind'],
  { routing_key: key, arguments: table }: FileHost['bindings'][number],
): string | undefined {
  if (Object.values(table).some((value) => valueText(value) === INCOMPARABLE))
    return 'an argument is too long to be compared'
  const { 'x-match': mode = 'all' } = table
  if (kind === 'headers' && !matchModes.includes(mode)) return `'x-match' is none of ${matchModes.join(', ')}`
  return kind === 'consistent-hash' && !isWeight(key) ? `its key is not a weight from 1 to ${WEIGHT_MAX}` : undefined
}

function reservedProblem(name: string): string | undefined {
  return name.startsWith(RESERVED_EXCHANGES) ? `names that begin with '${RESERVED_EXCHANGES}' are reserved` : undefined
}

/** If `add` returns a problem or throws AmqpError, the item is reported as omitted. */
function reporting(host: Host, kind: string, name: string, add: () => string | undefined): void {
  try {
    const problem = add()
    if (problem !== undefined) host.omit(kind, name, problem)
  } catch (error) {
    if (!(error instanceof AmqpError)) throw error
    host.omit(kind, name, error.message)
  }
}
