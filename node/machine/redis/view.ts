/**
 * Read-only access to the Redis keys, for the node that serves Redis clients. Do not keep the view beyond the next log
 * entry.
 */

import { FrameKind, viewOf } from '../../../wire/frame.ts'
import { readPublishFrame } from '../../../wire/frames/publish.ts'
import type { LimitName } from '../../../wire/model/cluster-limits.ts'
import { DEFAULT_RESIDENT_PREFIXES } from '../../../wire/model/management/keyspace.ts'
import type { FailingScript } from '../../../wire/model/management/problems.ts'
import { Protocol } from '../../../wire/model/protocol-defaults.ts'
import type { MessageHandle } from '../../../wire/model/queued-message.ts'
import { type KeyForm, type ListEnd, type RedisTransaction, VALUE_STORE } from '../../../wire/redis/operations.ts'
import type { ConversionProgress, KeyDescription, LogRange, Need, PipelineResult } from '../../../wire/redis/results.ts'
import { Meter } from '../../redis-keyspace/base/meter.ts'
import { clusterLimit } from '../base/cluster-limits.ts'
import { oldestRanges } from '../queries/peek.ts'
import { isStored } from '../routing/streams.ts'
import type { State } from '../state/state.ts'
import type { Partition } from '../stream/partition.ts'
import { needsOf } from './checks/needs.ts'
import { hasDependents } from './checks/permissions.ts'
import { entriesToLoad, type Redelivered } from './checks/redeliveries.ts'
import { nextPopped } from './checks/taken-elements.ts'
import { transactionsOf } from './checks/validate.ts'
import { describe, kindOf, listLength } from './commands/keys.ts'
import { poppable } from './commands/lists.ts'
import type { Now } from './commands/polls.ts'
import { othersOf } from './commands/streams.ts'
import { residentBytes } from './directory.ts'
import { isRequeue, pushedJobIdOf } from './frameworks/index.ts'
import { KeyInspector } from './inspector.ts'
import { stallMsMaxOf } from './pipeline.ts'
import { budgetOf } from './resident/budgets.ts'
import { formOf, isFrozen } from './resident/forms.ts'
import { residentGroupAt } from './resident/groups.ts'
import { type KeyCount, type KeyPage, keyCounts, scanKeys } from './resident/key-scan.ts'
import type { DigestAt } from './resident/script-digest.ts'
import { residentOf } from './resident/state.ts'
import { isSpared, keyExpiresMs, objectAt, storeOf, valueAt } from './rules/key-names.ts'
import { groupsOf } from './state/redis.ts'
import { changeNothing, readTransactions } from './transactions.ts'

type RedisPartition = Readonly<Pick<Partition, 'segments' | 'unindexed' | 'indexedEnd' | 'countFrom' | 'offsetLeaving'>>

/** After a long script, a read goes through the log if the last entry is older than this. */
const STALL_MS_MIN = 100

export class RedisView {
  readonly #state: State

  constructor(state: State) {
    this.#state = state
  }

  get keys(): KeyInspector {
    return new KeyInspector(this.#state)
  }

  /**
   * Runs reads and empty polls for the session `id`, or returns undefined if that session has ended. `wallMs` is the
   * current time, which is needed because machine time stands still between log entries.
   */
  read(id: number, transactions: readonly RedisTransaction[], wallMs: number, seed = 0): PipelineResult | undefined {
    const state = this.#state
    const session = state.sessions.get(id)
    if (session === undefined) return undefined
    const now = this.#now(wallMs)
    const result = readTransactions(state, session, now, transactions, seed)
    const isDue = ({ name }: { readonly name: string }) => this.#isDue(name, now)
    const mayBeExpired = transactions.some(
      ({ operations, conditions }) => operations.some(isDue) || conditions?.some(isDue),
    )
    // The time since the last entry may include a stall, which only the leader can take out of machine time (ADR 67).
    const isAfterLongScript = state.rules.hasLongAttempts && residentOf(state).expensiveUntilMs > state.timeMs
    const mayHaveStalled = isAfterLongScript && now.nowMs - state.timeMs > STALL_MS_MIN
    return mayBeExpired || mayHaveStalled ? { ...result, needsLog: true } : result
  }

  firstDue(names: readonly string[], wallMs: number): string | undefined {
    const now = this.#now(wallMs)
    return names.find((name) => this.#isDue(name, now))
  }

  /** Whether the key's TTL may have ended. Wall times are whole milliseconds, so up to one more may have passed. */
  #isDue(name: string, { nowMs }: Now): boolean {
    const state = this.#state
    return (
      Math.min(state.downtime.expiryOf(valueAt(state, name)) ?? Infinity, keyExpiresMs(objectAt(state, name))) <=
      nowMs + 1
    )
  }

  /** Whether the transactions have only reads and empty polls, as far as this replica knows. */
  changeNothing(transactions: readonly RedisTransaction[], wallMs: number): boolean {
    return changeNothing(this.#state, this.#now(wallMs), transactions)
  }

  #now(clockMs: number): Now {
    const { timeMs, wallMs } = this.#state
    return { nowMs: timeMs + Math.max(0, clockMs - wallMs), clockMs }
  }

  /** Whether the frame is a pipeline in which a worker requeues unfinished jobs. */
  hasRequeue(frame: Uint8Array): boolean {
    const state = this.#state
    const read = frame[0] === FrameKind.pipeline ? readPublishFrame(frame, viewOf(frame), 0, frame.length) : undefined
    return (read && transactionsOf(state.rules, read))?.some((each) => isRequeue(state, each)) === true
  }

  jobIdOf(list: string, element: Uint8Array): string | undefined {
    return pushedJobIdOf(list, element)
  }

  nextPopped(name: string, end: ListEnd): MessageHandle | undefined {
    return nextPopped(this.#state, name, end)
  }

  /** Whether an XADD to the stream also reaches queues or other streams. */
  feedsOthers(name: string): boolean {
    return isStored(othersOf(this.#state, name))
  }

  describe(name: string): KeyDescription {
    return describe({ state: this.#state, nowMs: this.#state.timeMs }, name)
  }

  /** Whether Redis sees another protocol's queue or stream under this name. */
  isForeignKey(name: string): boolean {
    return isSpared(this.#state, name) && this.describe(name).kind !== 'none'
  }

  /**
   * If Redis cannot use the queue or stream of this name as a key, returns what it is, such as 'a compacted stream',
   * for an error message. Otherwise returns undefined.
   */
  whyUnusable(name: string): string | undefined {
    if (kindOf(this.#state, name) !== 'other') return undefined
    const stream = this.#state.streams.get(name)
    if (stream === undefined) {
      if (name === VALUE_STORE) return 'a store'
      return this.#state.queues.get(name)!.group === undefined ? 'an exclusive queue' : "the queue of a stream's group"
    }
    if (stream.kind === 'compacted') return 'a compacted stream'
    return stream.compacted === undefined
      ? `a stream with ${stream.partitions.length} partitions`
      : "a store or a stream with the retention 'latest'"
  }

  entriesToLoad(transaction: RedisTransaction, wallMs: number, extra = 0): Redelivered[] {
    return [...entriesToLoad(this.#state, this.#now(wallMs).nowMs, transaction, extra)]
  }

  needsOf(transaction: RedisTransaction): Need[] {
    return needsOf(this.#state, transaction)
  }

  partitionOf(name: string, streamId: number): RedisPartition | undefined {
    const stream = this.#state.streams.get(name)
    return stream?.id === streamId ? stream.partitions[0] : undefined
  }

  poppable(name: string, type: 'list' | 'zset' = 'list'): number {
    const value = valueAt(this.#state, name)?.value
    if (typeof value === 'object' && value.type === type) return value.size
    return type === 'list' && kindOf(this.#state, name) === 'list'
      ? poppable(this.#state, this.#state.queues.get(name)!)
      : 0
  }

  /** How many offsets of the stream a Redis group has yet to read. Undefined if there is no such group. */
  unread(name: string, groupName: string): number | undefined {
    const resident = residentGroupAt(this.#state, name, groupName)
    if (resident !== undefined) return resident.stream.countAfter(resident.group.lastId)
    const stream = kindOf(this.#state, name) === 'stream' ? this.#state.streams.get(name) : undefined
    const group = stream && groupsOf(stream).get(groupName)
    if (group === undefined) return undefined
    const { first, stable, highestId } = stream!.partitions[0]!
    return group.offset === undefined
      ? Number(highestId > group.lastId)
      : Math.max(0, stable - Math.max(first, group.offset))
  }

  get scriptDigest(): DigestAt {
    const { index, digest } = residentOf(this.#state).scriptDigest
    return { index, digest }
  }

  /** The digest of script results as of this log index. Undefined if the index is not applied yet, or too old. */
  scriptDigestAt(index: number): number | undefined {
    return index > this.#state.appliedIndex ? undefined : residentOf(this.#state).scriptDigest.at(index)
  }

  get residentPrefixes(): readonly string[] {
    return this.#state.residentPrefixes ?? DEFAULT_RESIDENT_PREFIXES
  }

  keyCounts(): KeyCount[] {
    return keyCounts(this.#state)
  }

  /** For each list whose queue has some: the number of messages that are no elements, since they are in flight or not due. */
  withheldMessages(): [name: string, count: number][] {
    return [...this.#state.queues.values()]
      .filter((queue) => queue.length > listLength(queue) && kindOf(this.#state, queue.name) === 'list')
      .map((queue) => [queue.name, queue.length - listLength(queue)])
  }

  get memoryBytes(): number {
    return residentBytes(this.#state)
  }

  get memoryBytesMax(): number {
    return clusterLimit(this.#state, 'redisMemory')
  }

  limitsUsedTo(share: number): LimitName[] {
    const store = storeOf(this.#state)
    if (store === undefined || !this.#state.rules.hasResidentKeys) return []
    const shares = [
      ['redisKeys', store.compacted!.values / store.maxKeys],
      ['redisBytes', store.compacted!.valueBytes / store.maxBytes],
      ['redisMemory', this.memoryBytes / this.memoryBytesMax],
    ] as const
    return shares.flatMap(([name, used]) => (used >= share ? name : []))
  }

  scan(database: number, cursor: number, count: number, withSpared = false, prefix = ''): KeyPage {
    return scanKeys(
      this.#state,
      database,
      cursor,
      count,
      new Meter(Number.POSITIVE_INFINITY),
      undefined,
      withSpared,
      prefix,
    )
  }

  /** Whether only Redis uses the key: it is a value, or a list or stream that Redis created and nothing relies on. */
  belongsToRedis(name: string): boolean {
    const { queues, streams } = this.#state
    const stream = streams.get(name)
    if (kindOf(this.#state, name) === 'value' || queues.get(name)?.isTransient) return true
    return stream?.defaults?.protocol === Protocol.redis && !hasDependents(this.#state, stream)
  }

  /** Whether operators know the entries of this stream by their Redis ids. */
  showsEntryIds(name: string): boolean {
    const stream = this.#state.streams.get(name)
    return stream !== undefined && (stream.defaults?.protocol === Protocol.redis || stream.redisGroups.size > 0)
  }

  formOf(name: string): KeyForm {
    return formOf(this.#state, name)
  }

  isFrozen(name: string, wallMs: number): boolean {
    return isFrozen(this.#state, name, this.#now(wallMs).nowMs)
  }

  /** The progress of the key's conversion. Undefined if none is running, or the key has changed since it began. */
  conversionOf(name: string): ConversionProgress | undefined {
    const conversion = residentOf(this.#state).conversions.get(name)
    if (conversion?.version !== this.describe(name).version) return undefined
    const { version, value } = conversion
    return { version, type: value.type, size: value.size, lastId: value.type === 'stream' ? value.lastId : 0n }
  }

  /** The position in the log of each element of a list that is a queue, from left to right. */
  elementsOf(name: string): LogRange[] {
    const queue = this.#state.queues.get(name)
    if (queue === undefined) return []
    const elements: LogRange[] = []
    for (const { index, position, count } of oldestRanges(queue, listLength(queue))) {
      for (let i = 0; i < count; i++) elements.push({ index, position: position + i, count: 1 })
    }
    return queue.pushedAt === 'left' ? elements.reverse() : elements
  }

  /** The limits of a long attempt, and the longest that it may stall a node. */
  get longAttemptLimits(): { totalUnits: number; bytes: number; stallMsMax: number } {
    const { totalUnits, bytes } = budgetOf(this.#state, 'long')
    return { totalUnits, bytes, stallMsMax: stallMsMaxOf(this.#state, 'long') }
  }

  failingScripts(wallMs: number): FailingScript[] {
    return residentOf(this.#state).failingScripts.list(wallMs)
  }

  /** The stored scripts, with the calls and the work that have gone through the log. */
  scriptCosts(): { sha: string; user: string; calls: number; units: number; bytes: number }[] {
    const { bySha } = residentOf(this.#state).scripts
    return Array.from(bySha.values(), ({ sha, user, calls, units, source }) => ({
      sha,
      user,
      calls,
      units,
      bytes: source.length,
    }))
  }
}
