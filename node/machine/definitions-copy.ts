/**
 * The state on which a dry run tries its commands: a cluster's definitions, without any message. A queue or stream is
 * copied with its bindings when a command first looks it up, so the copy costs what the commands touch. The counters
 * behind limits and quotas begin with their live values, and copying an object leaves them unchanged.
 *
 * Entries are applied to the live state meanwhile. Like any change after a dry run, they may make its result wrong.
 */
import { NO_HEADERS } from '../../wire/message/header-text.ts'
import { clusterLimits } from '../../wire/model/cluster-limits.ts'
import type { UserTally } from './base/tally.ts'
import { TopicTrie } from './matchers/topic-trie.ts'
import { createState } from './protocols.ts'
import { Exchange, ownerOf } from './state/exchanges.ts'
import {
  addStreamGroup,
  keepKeys,
  Queue,
  type QueueBinding,
  type QueueExchange,
  type Session,
  type State,
  Stream,
  type StreamGroup,
  setCompacted,
} from './state/state.ts'
import { Partition } from './stream/partition.ts'

/** Estimates of heap bytes. A binding has a node in a trie for each word that it does not share with another. */
const [BINDING_BYTES, EXCHANGE_BYTES, USER_BYTES] = [900, 1_500, 1_500]

/** Copies an entry when it is first looked up. `size` counts all entries, but iterating gives only the copied ones. */
class LazyMap<K, V> extends Map<K, V> {
  uncopied: number
  readonly #copy: (key: K) => V | undefined
  /** The keys that are not copied again, even after they have been deleted. */
  readonly #known = new Set<K>()

  constructor(size: number, copy: (key: K) => V | undefined) {
    super()
    this.uncopied = size
    this.#copy = copy
  }

  get held(): number {
    return super.size
  }

  override get size(): number {
    return super.size + this.uncopied
  }

  override get(key: K): V | undefined {
    if (!this.#known.has(key) && this.#copy(key) !== undefined) this.uncopied--
    return super.get(key)
  }

  override has(key: K): boolean {
    return this.get(key) !== undefined
  }

  override set(key: K, value: V): this {
    this.#known.add(key)
    return super.set(key, value)
  }
}

/** Its `size` includes the bindings that have not been copied. */
class PartialTrie<T> extends TopicTrie<T> {
  uncopied = 0

  override get size(): number {
    return super.size + this.uncopied
  }
}

/** The copy of an exchange. While some of its bindings are not copied, one placeholder keeps it from looking unused. */
interface ExchangeCopy {
  readonly placeholder: QueueBinding
  uncopied: number
}

export class DefinitionsCopy {
  readonly state = createState()
  readonly #live: State
  readonly #ownerFor: (owner: Session) => Session
  readonly #queues: LazyMap<string, Queue>
  readonly #groups: LazyMap<number, StreamGroup>
  /** Also counts the uncopied bindings from exchanges, since the two kinds share one limit. */
  readonly #bindings = new PartialTrie<Queue>()
  readonly #streamBindings = new PartialTrie<Stream>()
  readonly #exchanges = new Map<QueueExchange, ExchangeCopy>()
  #uncopiedPartitions: number

  /** `ownerFor` returns the session that stands for the owner of an exclusive queue. */
  constructor(live: State, ownerFor: (owner: Session) => Session) {
    this.#live = live
    this.#ownerFor = ownerFor
    this.#queues = new LazyMap(live.queues.size, (name) => this.#copyQueue(name))
    this.#groups = new LazyMap<number, StreamGroup>(live.groups.size, () => undefined)
    this.#bindings.uncopied = live.bindings.size + live.exchanges.bindings
    this.#streamBindings.uncopied = live.streamBindings.size
    this.#uncopiedPartitions = live.streamTotals.partitions
    const { machineVersion, appliedIndex, protectedPatterns, protocolBytes } = live
    const copy = Object.assign(this.state, { machineVersion, appliedIndex, protectedPatterns, protocolBytes })
    Object.assign(copy, {
      queues: this.#queues,
      streams: new LazyMap(live.streams.size, (name: string) => this.#copyStream(name)),
      groups: this.#groups,
      bindings: this.#bindings,
      streamBindings: this.#streamBindings,
    })
    copy.bucket.name = live.bucket.name
    copy.streamTotals.partitions = live.streamTotals.partitions
    Object.assign(copy.usage.cluster, live.usage.cluster)
    const totals = talliesOf(copy)
    for (const [i, tally] of talliesOf(live).entries()) totals[i]!.addAll(tally)
    copy.usage.allowances = live.usage.allowances
    for (const [name, value] of live.limits) copy.limits.set(name, value)
    copy.overrides.replaceAll([...live.overrides])
    for (const policy of live.policies.all()) copy.policies.set(policy)
    for (const schedule of live.schedules) copy.schedules.set(schedule)
  }

  /** An estimate of the heap that the copy takes now. */
  get bytes(): number {
    const { exchanges, users, streamTotals } = this.state
    const held = ({ size, uncopied }: PartialTrie<Queue> | PartialTrie<Stream>) => size - uncopied
    return (
      this.#queues.held * clusterLimits.queues.memoryEach +
      (streamTotals.partitions - this.#uncopiedPartitions) * clusterLimits.partitions.memoryEach +
      (held(this.#bindings) + held(this.#streamBindings) + exchanges.bindings) * BINDING_BYTES +
      exchanges.size * EXCHANGE_BYTES +
      users.size * USER_BYTES
    )
  }

  /** Copies the users, virtual hosts and exchanges, which commands search as a whole. Yields after each object. */
  *copyTables(): Generator<undefined> {
    const [{ users, exchanges }, { users: userCopies, exchanges: copies }] = [this.#live, this.state]
    for (const { name, password, tokens, accessKeys, trust, rights, denied, quotas, metadata } of [...users]) {
      const user = Object.assign(userCopies.add(name), { password, quotas })
      userCopies.setPermissions(user, rights, denied)
      userCopies.setMetadata(user, metadata)
      for (const [token, digest] of tokens) userCopies.setToken(user, token, digest)
      for (const id of accessKeys) userCopies.addAccessKey(user, id)
      for (const rule of trust.keys()) userCopies.addRule(user, rule)
      yield
    }
    const all = [...exchanges]
    for (const prefix of exchanges.virtualHosts) copies.addVirtualHost(prefix)
    for (const [name, metadata] of exchanges.virtualHostMetadata) copies.virtualHostMetadata.set(name, metadata)
    for (const each of all) {
      if (copies.get(each.name) === undefined) copies.add(new Exchange(each.name, each))
      const from = Object.assign(copies.get(each.name)!, { policies: each.policies })
      copies.setProtocol(from, each.protocol, each.protocolBytes)
      const placeholder = { from, to: copies.absentQueue(''), key: '1', arguments: NO_HEADERS }
      this.#exchanges.set(each, { placeholder, uncopied: each.bindings.size })
      if (each.bindings.size > 0) from.add(placeholder)
      yield
    }
    for (const each of [...all, ...exchanges.absentQueues]) {
      this.#copyBindings(each, each instanceof Exchange ? copies.get(each.name)! : copies.absentQueue(each.name))
      yield
    }
  }

  /** Copies these live objects, for a command that searches the queues or streams. Yields after each. */
  *include(objects: Iterable<Queue | Stream>): Generator<undefined> {
    const { queues, streams, deadLetterSources } = this.state
    for (const each of objects) {
      const copy = (each instanceof Queue ? queues : streams).get(each.name)
      const target = copy instanceof Queue && copy.settings.deadLetter
      if (typeof target === 'string') deadLetterSources.getOrInsertComputed(target, () => new Set()).add(copy as Queue)
      yield
    }
  }

  #copyQueue(name: string): Queue | undefined {
    const live = this.#live.queues.get(name)
    if (live === undefined) return undefined
    const { id, durable, owner, creator, defaults, policies, settings, deadLetterOf, deadLetterAuthor, group } = live
    const queue = new Queue(id, name, durable, owner && this.#ownerFor(owner))
    this.#queues.set(
      name,
      Object.assign(queue, { creator, defaults, policies, settings, deadLetterOf, deadLetterAuthor }),
    )
    for (const pattern of live.bindings) {
      queue.bindings.add(pattern)
      this.#bindings.add(pattern, queue)
      this.#bindings.uncopied--
    }
    this.#copyBindings(live, queue)
    // The copy of a stream adopts its groups.
    if (group !== undefined) this.state.streams.get(group.stream.name)
    return queue
  }

  #copyStream(name: string): Stream | undefined {
    const live = this.#live.streams.get(name)
    if (live === undefined) return undefined
    const { id, creator, retention, partitions, offload, deadLetterOf, delayed, maxKeys, maxBytes, usage } = live
    const stream = Object.assign(new Stream(id, name, creator, retention), { offload, deadLetterOf })
    this.state.streams.set(name, stream)
    stream.partitions.push(...partitions.map(() => new Partition()))
    this.#uncopiedPartitions -= partitions.length
    setCompacted(this.state, stream, live.kind === 'compacted')
    // A non-empty stream refuses to turn on key tracking. Use up one offset, so that the copy refuses too.
    if (partitions[0]!.next + delayed > 0) stream.partitions[0]!.takeOffset()
    if (maxKeys > 0) keepKeys(stream, maxKeys, maxBytes)
    Object.assign(stream.usage, usage, { delayed: undefined, delayedMessages: undefined })
    for (const [pattern, sinceMs] of live.bindings) {
      stream.bindings.set(pattern, sinceMs)
      this.#streamBindings.add(pattern, stream)
      this.#streamBindings.uncopied--
    }
    this.#copyBindings(live, stream)
    for (const group of live.groups) {
      const queue = this.#queues.get(group.queue.name)
      if (queue !== undefined) addStreamGroup(this.state, queue, stream).reader = group.reader
      this.#groups.uncopied--
    }
    return stream
  }

  /** Copies the bindings that lead from exchanges to the live object. */
  #copyBindings(live: QueueBinding['to'], to: QueueBinding['to']): void {
    const { exchanges, routes } = this.state
    for (const binding of this.#live.exchanges.leadingTo(live)) {
      const source = this.#exchanges.get(binding.from)
      if (source === undefined) continue
      const copy = { ...binding, from: source.placeholder.from, to }
      exchanges.bind(copy)
      exchanges.bindingsByOwner.add(ownerOf(copy), -1)
      this.#bindings.uncopied--
      if (--source.uncopied === 0) copy.from.remove(source.placeholder)
    }
    routes.clear()
  }
}

/** The counters by user to which queues, streams and their bindings add. */
function talliesOf({ users, usage, exchanges }: State): UserTally[] {
  const { keys, storeBytes, partitions, streamBindings, topicBindings } = usage
  const ofQueues = [users.queues, users.protocolBytes, topicBindings, exchanges.bindingsByOwner]
  return [...ofQueues, keys, storeBytes, partitions, streamBindings]
}
