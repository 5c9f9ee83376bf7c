/**
 * The table of exchanges, with their outgoing bindings. Each exchange finds the bindings that match a message, by the
 * rule of its kind. routing/exchanges.ts follows a message through several exchanges.
 *
 * `Q` is the type of a queue or stream.
 */

import { NO_HEADERS } from '../../../wire/message/header-text.ts'
import {
  builtInExchanges,
  type ExchangeKind,
  type ExchangeSettings,
  SUBSCRIPTION_KEY_CHARS,
} from '../../../wire/model/exchange.ts'
import type { VirtualHostMetadata } from '../../../wire/model/management/metadata.ts'
import type { ProtocolSettings } from '../../../wire/model/queue-settings.ts'
import { DEFAULT_EXCHANGE_NAME, Namespace } from '../../../wire/model/virtual-host.ts'
import { Tally, UserTally } from '../base/tally.ts'
import { hashOf, type Share, winnerOf } from '../matchers/consistent-hash.ts'
import { HeaderMatcher, type Headers } from '../matchers/header-matcher.ts'
import { TopicCache } from '../matchers/topic-cache.ts'
import { TopicTrie } from '../matchers/topic-trie.ts'
import type { AppliedPolicies } from './policies/applied.ts'

interface Named {
  readonly name: string
  readonly creator?: string
}

/**
 * The search for a reachable exchange that reads headers gives up after this many exchanges and bindings, and then
 * assumes that there is one.
 */
const SEARCH_VISITS_MAX = 10_000

/**
 * A placeholder target for bindings whose queue does not exist at present. Such bindings are suspended: they route
 * nothing until a queue with that name is created.
 */
export class AbsentQueue {
  readonly name: string
  readonly isAbsent = true

  constructor(name: string) {
    this.name = name
  }
}

type Target<Q extends Named> = Q | Exchange<Q> | AbsentQueue

export interface Binding<Q extends Named> {
  readonly from: Exchange<Q>
  readonly to: Target<Q>
  /** The routing key, or a pattern of them. */
  readonly key: string
  readonly arguments: string
}

interface Match<Q extends Named> {
  readonly bindings: Iterable<Binding<Q>>
  readonly cost: number
}

/** The exchanges that can receive records of the streams that a user is denied. */
export interface DeniedReach {
  /** Maps an exchange's name to the streams whose records can reach it. Lists only streams that the user is denied. */
  readonly streams: ReadonlyMap<string, readonly string[]>
  /**
   * The work units of the search. They are charged on a cache hit too, since replicas have different caches but must
   * count the same work.
   */
  readonly work: number
}

export class Exchange<Q extends Named> {
  readonly name: string
  readonly kind: ExchangeKind
  readonly durable: boolean
  readonly autoDelete: boolean
  readonly internal: boolean
  /** The name of the declared alternate exchange, which need not exist. Empty if there is none. */
  readonly alternate: string
  /** RabbitMQ's policies that apply to the exchange. Undefined for most exchanges. */
  policies: AppliedPolicies | undefined
  /** The header that a consistent-hash exchange hashes instead of the routing key. Empty if there is none. */
  readonly hashHeader: string
  readonly delayed: boolean
  readonly deduplicates: boolean
  /**
   * Settings that an adapter stores with the exchange and that the machine does not interpret, and how many bytes they
   * count toward `limits.protocolBytesMax`. Only `Exchanges.setProtocol` changes them.
   */
  protocol: ProtocolSettings | undefined = undefined
  protocolBytes = 0
  /** True for a predefined exchange such as `amq.topic`, which exists for as long as its virtual host does. */
  readonly isBuiltIn: boolean
  /** The user who declared the exchange. Empty if it was declared without a user, or before machine version 6. */
  readonly creator: string
  /** The bindings that lead from this exchange, in the order in which they were made. */
  readonly bindings = new Set<Binding<Q>>()
  readonly toExchanges = new Set<Binding<Q>>()
  /** Used only by direct exchanges. */
  readonly #byKey = new Map<string, Set<Binding<Q>>>()
  /** Used only by topic exchanges. */
  readonly #trie = new TopicTrie<Binding<Q>>()
  /** The matcher for the arguments of each binding. Only headers exchanges have it. */
  readonly #matchers = new Map<Binding<Q>, HeaderMatcher>()
  /** The weight and hash seed of each binding. Only consistent-hash exchanges use them. */
  readonly #shares = new Map<Binding<Q>, Share>()
  #listed: readonly Binding<Q>[] | undefined

  constructor(name: string, settings: ExchangeSettings & { readonly creator?: string }, isBuiltIn = false) {
    this.creator = settings.creator ?? ''
    this.name = name
    this.kind = settings.kind
    this.durable = settings.durable ?? true
    this.autoDelete = settings.autoDelete ?? false
    this.internal = settings.internal ?? false
    this.alternate = settings.alternate ?? ''
    this.hashHeader = settings.hashHeader ?? ''
    this.delayed = settings.delayed ?? false
    this.deduplicates = settings.deduplicates ?? false
    this.isBuiltIn = isBuiltIn
  }

  /** The array stays the same object until the bindings change, so a reader can cache what it derives from them. */
  get listed(): readonly Binding<Q>[] {
    this.#listed ??= [...this.bindings]
    return this.#listed
  }

  /** The name of the alternate exchange: the declared one, or else that of a policy. Empty if there is none. */
  get effectiveAlternate(): string {
    return this.alternate || (this.policies?.policy?.targets.alternate ?? '')
  }

  get readsHeaders(): boolean {
    return this.kind === 'headers' || this.hashHeader !== ''
  }

  get needsHeaders(): boolean {
    return this.readsHeaders && this.bindings.size > 0
  }

  /**
   * Whether a binding with this key is an adapter's subscription, such as an SNS subscription. Neither stored bindings
   * nor exported definitions have a flag for that. So a subscription is recognized by its key, a hexadecimal id of
   * fixed length.
   */
  isSubscriptionKey(key: string): boolean {
    const isOfAdapter = this.protocol !== undefined && this.kind === 'direct' && !this.autoDelete
    return isOfAdapter && key.length === SUBSCRIPTION_KEY_CHARS && /^[\da-f]+$/.test(key)
  }

  /**
   * Returns the bindings that match a message with one of the routing keys and with these headers. A binding may be
   * listed twice.
   */
  match(keys: readonly string[], headers: Headers): Match<Q> {
    if (this.kind === 'fanout') return { bindings: this.bindings, cost: this.bindings.size }
    if (this.kind === 'headers') return this.#matchHeaders(headers)
    if (this.kind === 'consistent-hash') return this.#matchHash(keys, headers)
    const found: Binding<Q>[] = []
    const visits = this.#trie.visits
    for (const key of keys) {
      const matches = this.kind === 'direct' ? this.#byKey.get(key) : this.#trie.match(key)
      for (const binding of matches ?? []) found.push(binding)
    }
    return { bindings: found, cost: keys.length + this.#trie.visits - visits + found.length }
  }

  withKey(key: string): ReadonlySet<Binding<Q>> | undefined {
    return this.kind === 'direct' ? (this.#byKey.get(key) ?? new Set()) : undefined
  }

  add(binding: Binding<Q>): void {
    this.bindings.add(binding)
    if (binding.to instanceof Exchange) this.toExchanges.add(binding)
    this.#listed = undefined
    const { key } = binding
    if (this.kind === 'direct') this.#byKey.getOrInsertComputed(key, () => new Set()).add(binding)
    if (this.kind === 'topic') this.#trie.add(key, binding)
    if (this.kind === 'headers') this.#matchers.set(binding, new HeaderMatcher(binding.arguments))
    if (this.kind === 'consistent-hash')
      this.#shares.set(binding, { seed: hashOf(binding.to.name), weight: Number(key) })
  }

  remove(binding: Binding<Q>): void {
    this.bindings.delete(binding)
    this.toExchanges.delete(binding)
    this.#listed = undefined
    const { key } = binding
    this.#matchers.delete(binding)
    this.#shares.delete(binding)
    if (this.kind === 'topic') this.#trie.remove(key, binding)
    const alike = this.#byKey.get(key)
    alike?.delete(binding)
    if (alike?.size === 0) this.#byKey.delete(key)
  }

  /**
   * Picks the binding of a consistent-hash exchange by the routing keys, or by the header `hashHeader` if that is set.
   * Messages without that header all get the same binding.
   */
  #matchHash(keys: readonly string[], headers: Headers): Match<Q> {
    const value = this.hashHeader === '' ? keys.join('\0') : String(headers.values.get(this.hashHeader) ?? '')
    const winner = winnerOf(this.#shares, value)
    return { bindings: winner === undefined ? [] : [winner], cost: keys.length + this.#shares.size }
  }

  #matchHeaders(headers: Headers): Match<Q> {
    const bindings: Binding<Q>[] = []
    let cost = 0
    for (const [binding, matcher] of this.#matchers) {
      cost += matcher.cost
      if (matcher.matches(headers)) bindings.push(binding)
    }
    return { bindings, cost }
  }
}

export class Exchanges<Q extends Named> {
  /** The prefixes of the virtual hosts other than `/`, in the order in which they were added. */
  readonly virtualHosts = new Set<string>()
  /** The metadata of virtual hosts, including `/`, by name. A host without metadata is not listed. */
  readonly virtualHostMetadata = new Map<string, VirtualHostMetadata>()
  /** The exchanges that are not built in, in no particular order. */
  readonly declared = new Set<Exchange<Q>>()
  /** For each header name, the number of consistent-hash exchanges that route by that header. */
  readonly hashedHeaders = new Tally()
  /** The numbers of exchanges and of bindings that count toward each user's quotas. */
  readonly byCreator = new UserTally()
  readonly bindingsByOwner = new UserTally()
  /** How many bytes the adapters' settings of all exchanges count toward `limits.protocolBytesMax`. */
  protocolBytes = 0
  readonly protocolBytesByCreator = new UserTally()
  /**
   * Caches which exchanges can receive records of the streams that a user is denied. Cleared when streams or the routes
   * between exchanges change.
   */
  readonly deniedReach = new TopicCache<DeniedReach>()
  readonly #byName = new Map<string, Exchange<Q>>()
  /** The bindings that lead to each target, by `identityOf`. A target without bindings has no entry. */
  readonly #leadingTo = new Map<Target<Q>, Map<string, Binding<Q>>>()
  readonly #absentQueues = new Map<string, AbsentQueue>()
  #bindings = 0
  /**
   * Counts the uses of routing by headers. Each declared exchange that routes by headers counts once. So does each
   * binding from a declared or built-in exchange of that kind.
   */
  #headersUses = 0

  constructor() {
    for (const [name, kind] of Object.entries(builtInExchanges)) this.add(new Exchange(name, { kind }, true))
  }

  addVirtualHost(prefix: string): void {
    this.virtualHosts.add(prefix)
    for (const [name, kind] of Object.entries(builtInExchanges))
      this.add(new Exchange(`${prefix}.${name}`, { kind }, true))
  }

  removeVirtualHost(prefix: string): void {
    for (const name of Object.keys(builtInExchanges)) this.delete(this.get(`${prefix}.${name}`)!)
    this.virtualHosts.delete(prefix)
  }

  /** The virtual host, other than `/`, whose default exchange has this full name. Default exchanges are not stored. */
  hostOfDefault(name: string): Namespace | undefined {
    if (this.virtualHosts.size === 0 || !name.endsWith(DEFAULT_EXCHANGE_NAME)) return undefined
    const host = Namespace.of(name, this.virtualHosts)
    return host.defaultExchange === name ? host : undefined
  }

  get size(): number {
    return this.#byName.size
  }

  get bindings(): number {
    return this.#bindings
  }

  /**
   * Whether any exchange that reads headers is in use: it was declared by a client, or is built in and has a binding.
   */
  get useHeaders(): boolean {
    return this.#headersUses > 0
  }

  /**
   * Whether a message to the named exchange may reach an exchange that reads headers. Also true if the search exceeds
   * `SEARCH_VISITS_MAX`.
   */
  mayReachHeaders(name: string): boolean {
    if (!this.useHeaders) return false
    let visits = 0
    // The set is a worklist: the loop also visits the exchanges that it adds.
    const reached = new Set([this.get(name)])
    for (const each of reached) {
      if (each === undefined) continue
      visits += 1 + each.bindings.size
      if (each.readsHeaders || visits > SEARCH_VISITS_MAX) return true
      for (const { to } of each.bindings) if (to instanceof Exchange) reached.add(to)
      reached.add(this.get(each.effectiveAlternate))
    }
    return false
  }

  /** Iterates over the exchanges in the order of their creation. */
  [Symbol.iterator](): IterableIterator<Exchange<Q>> {
    return this.#byName.values()
  }

  get(name: string): Exchange<Q> | undefined {
    return this.#byName.get(name)
  }

  add(exchange: Exchange<Q>): void {
    this.#byName.set(exchange.name, exchange)
    this.#count(exchange, 1)
  }

  /**
   * Replaces the exchange of the same name, which must have no bindings yet. It keeps its place in the creation order.
   */
  replace(exchange: Exchange<Q>): void {
    this.#count(this.get(exchange.name)!, -1)
    this.add(exchange)
  }

  setProtocol(exchange: Exchange<Q>, protocol: ProtocolSettings | undefined, countedBytes: number): void {
    this.protocolBytes += countedBytes - exchange.protocolBytes
    this.protocolBytesByCreator.add(exchange.creator, countedBytes - exchange.protocolBytes)
    exchange.protocol = protocol
    exchange.protocolBytes = countedBytes
  }

  /** The bindings that lead to the queue or exchange, in the order in which they were made. */
  leadingTo(target: Target<Q>): Iterable<Binding<Q>> {
    return this.#leadingTo.get(target)?.values() ?? []
  }

  countTo(target: Target<Q>): number {
    return this.#leadingTo.get(target)?.size ?? 0
  }

  /**
   * Returns a placeholder for a queue that does not exist, to serve as the target of bindings. A new placeholder is
   * stored only when it gets its first binding.
   */
  absentQueue(name: string): AbsentQueue {
    return this.#absentQueues.get(name) ?? new AbsentQueue(name)
  }

  get absentQueues(): Iterable<AbsentQueue> {
    return this.#absentQueues.values()
  }

  /** Gives the binding another target. That target must not have an equal binding already. */
  redirect(binding: Binding<Q>, to: Target<Q>): void {
    this.#remove(binding)
    this.bind({ ...binding, to })
  }

  has(binding: Binding<Q>): boolean {
    return this.#leadingTo.get(binding.to)?.has(identityOf(binding)) === true
  }

  /** Adds a binding that is not there yet. */
  bind(binding: Binding<Q>): void {
    this.#leadingTo.getOrInsertComputed(binding.to, () => new Map()).set(identityOf(binding), binding)
    binding.from.add(binding)
    if (binding.to instanceof Exchange) this.deniedReach.clear()
    if (binding.to instanceof AbsentQueue) this.#absentQueues.set(binding.to.name, binding.to)
    this.#bindings++
    this.bindingsByOwner.add(ownerOf(binding), 1)
    if (binding.from.readsHeaders) this.#headersUses++
  }

  /** Removes the binding, if it exists. An auto-delete exchange is deleted with its last binding. */
  unbind(binding: Binding<Q>): void {
    if (this.#remove(binding)) this.delete(binding.from)
  }

  /**
   * Deletes the exchange, its incoming and outgoing bindings, and auto-delete exchanges that lose their last binding.
   */
  delete(exchange: Exchange<Q>): void {
    // A chain of exchanges may be long, so this uses a worklist instead of recursion.
    const gone = [exchange]
    for (const each of gone) {
      if (this.#byName.get(each.name) !== each) continue
      this.#byName.delete(each.name)
      this.#count(each, -1)
      for (const binding of each.bindings) this.#remove(binding)
      for (const binding of this.leadingTo(each)) if (this.#remove(binding)) gone.push(binding.from)
    }
  }

  forget(queue: Q): void {
    for (const binding of this.leadingTo(queue)) this.unbind(binding)
  }

  #count(exchange: Exchange<Q>, change: 1 | -1): void {
    this.deniedReach.clear()
    if (exchange.isBuiltIn) return
    if (change > 0) this.declared.add(exchange)
    else this.declared.delete(exchange)
    if (exchange.readsHeaders) this.#headersUses += change
    this.byCreator.add(exchange.creator, change)
    this.hashedHeaders.add(exchange.hashHeader, change)
    this.protocolBytes += change * exchange.protocolBytes
    this.protocolBytesByCreator.add(exchange.creator, change * exchange.protocolBytes)
  }

  /** Removes the binding. Returns true if its source is an auto-delete exchange that must be deleted now. */
  #remove(binding: Binding<Q>): boolean {
    const known = this.#leadingTo.get(binding.to)
    const identity = identityOf(binding)
    const found = known?.get(identity)
    if (known === undefined || found === undefined) return false
    known.delete(identity)
    if (known.size === 0) this.#leadingTo.delete(binding.to)
    if (known.size === 0 && binding.to instanceof AbsentQueue) this.#absentQueues.delete(binding.to.name)
    found.from.remove(found)
    if (found.to instanceof Exchange) this.deniedReach.clear()
    this.#bindings--
    this.bindingsByOwner.add(ownerOf(found), -1)
    if (found.from.readsHeaders) this.#headersUses--
    return found.from.autoDelete && found.from.bindings.size === 0
  }
}

/** The user toward whose quota the binding counts: the creator of its target, or else that of its source. */
export function ownerOf<Q extends Named>({ from, to }: Binding<Q>): string {
  return (to as Named).creator || from.creator
}

/** Identifies the binding among those with the same target. Neither names nor keys contain NUL. */
function identityOf<Q extends Named>({ from, key, arguments: values }: Binding<Q>): string {
  return `${from.name}\0${key}\0${values === NO_HEADERS ? '' : values}`
}
