/**
 * Read-only access to the Redis keys, for the node that serves Redis clients. Do not keep the view beyond the next log
 * entry.
 */

import type { MessageHandle } from '../../../wire/model/queued-message.ts'
import { type ListEnd, type RedisTransaction, VALUE_STORE } from '../../../wire/redis/operations.ts'
import type { KeyDescription, Need, PipelineResult } from '../../../wire/redis/results.ts'
import { ROWS_PER_SLICE } from '../queries/queued-messages.ts'
import { isStored } from '../routing/streams.ts'
import type { State } from '../state/state.ts'
import type { Partition } from '../stream/partition.ts'
import { needsOf } from './checks/needs.ts'
import { entriesToLoad, type Redelivered } from './checks/redeliveries.ts'
import { nextPopped } from './checks/taken-elements.ts'
import { describe, kindOf, listLength, visibleKindOf } from './commands/keys.ts'
import { poppable } from './commands/lists.ts'
import type { Now } from './commands/polls.ts'
import { othersOf } from './commands/streams.ts'
import { keyExpiresMs, objectAt, storeOf, valueAt } from './rules/key-names.ts'
import { groupsOf } from './state/redis.ts'
import { changeNothing, readTransactions } from './transactions.ts'

type RedisPartition = Readonly<Pick<Partition, 'segments' | 'unindexed' | 'indexedEnd' | 'countFrom' | 'offsetLeaving'>>

export class RedisView {
  readonly #state: State

  constructor(state: State) {
    this.#state = state
  }

  /**
   * Runs reads and empty polls for the session `id`, or returns undefined if that session has ended. `wallMs` is the
   * current time, which is needed because machine time stands still between log entries.
   */
  read(id: number, transactions: readonly RedisTransaction[], wallMs: number): PipelineResult | undefined {
    const state = this.#state
    const session = state.sessions.get(id)
    if (session === undefined) return undefined
    const now = this.#now(wallMs)
    const result = readTransactions(state, session, now, transactions)
    // Whether the key's TTL may have ended by now. Wall times are whole milliseconds, so up to one more millisecond may
    // have passed.
    const isDue = ({ name }: { readonly name: string }) =>
      Math.min(valueAt(state, name)?.expiresMs ?? Infinity, keyExpiresMs(objectAt(state, name))) <= now.nowMs + 1
    const mayBeExpired = transactions.some(
      ({ operations, conditions }) => operations.some(isDue) || conditions?.some(isDue),
    )
    return mayBeExpired ? { ...result, needsLog: true } : result
  }

  /** Whether the transactions have only reads and empty polls, as far as this replica knows. */
  changeNothing(transactions: readonly RedisTransaction[], wallMs: number): boolean {
    return changeNothing(this.#state, this.#now(wallMs), transactions)
  }

  #now(clockMs: number): Now {
    const { timeMs, wallMs } = this.#state
    return { nowMs: timeMs + Math.max(0, clockMs - wallMs), clockMs }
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

  /** Returns the stream's partition, or undefined if the stream with this id has been deleted. */
  partitionOf(name: string, streamId: number): RedisPartition | undefined {
    const stream = this.#state.streams.get(name)
    return stream?.id === streamId ? stream.partitions[0] : undefined
  }

  poppable(name: string): number {
    return kindOf(this.#state, name) === 'list' ? poppable(this.#state, this.#state.queues.get(name)!) : 0
  }

  /** How many offsets of the stream a Redis group has yet to read. Undefined if there is no such group. */
  unread(name: string, groupName: string): number | undefined {
    const stream = kindOf(this.#state, name) === 'stream' ? this.#state.streams.get(name) : undefined
    const group = stream && groupsOf(stream).get(groupName)
    if (group === undefined) return undefined
    const { first, stable, highestId } = stream!.partitions[0]!
    return group.offset === undefined
      ? Number(highestId > group.lastId)
      : Math.max(0, stable - Math.max(first, group.offset))
  }

  /** An upper bound of the number of keys. */
  get size(): number {
    const { queues, streams } = this.#state
    return queues.size + streams.size + (storeOf(this.#state)?.compacted?.values ?? 0)
  }

  /**
   * Collects the names that pass the test, among all values, streams and non-empty lists. The generator yields after
   * each time slice.
   */
  *names(test: (name: string) => boolean): Generator<undefined, string[]> {
    const state = this.#state
    const names = new Set<string>()
    let scanned = 0
    for (const all of [state.queues.keys(), state.streams.keys(), storeOf(state)?.compacted?.rows.from(0) ?? []]) {
      for (const each of all) {
        const name = typeof each === 'string' ? each : each.key
        if (test(name)) names.add(name)
        if (++scanned % ROWS_PER_SLICE === 0) yield
      }
    }
    return [...names].filter((name) => {
      const kind = visibleKindOf(state, name)
      return kind === 'list' ? listLength(state.queues.get(name)!) > 0 : kind === 'value' || kind === 'stream'
    })
  }
}
