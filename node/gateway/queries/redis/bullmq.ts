/** Finds BullMQ's queues among the Redis keys, for the query `bullmqQueues`, the problems and the metrics. */

import type { QueryRequest } from '../../../../wire/frames/queries.ts'
import {
  backlogOf,
  failuresOf,
  type KeyReader,
  metaKeys,
  progressOf,
  readQueue,
  unattendedMsOf,
} from '../../../../wire/frameworks/bullmq.ts'
import type { BullmqQueue, BullmqQueuePage } from '../../../../wire/model/management/bullmq.ts'
import { searching } from '../../../../wire/model/management/search.ts'
import type { Machine } from '../../../machine/index.ts'
import { bytesOfName, databaseOf, validNameOf, withoutDatabase } from '../../../redis-keyspace/base/names.ts'
import { TopK } from '../top-k.ts'
import { displayText } from './text.ts'

/** Only the start of a field is decoded, since a field may have any size. */
const FIELD_BYTES_MAX = 4096

/** The class `Progress` implements it. */
interface Stalls {
  readonly watchedMs: number
  ofBacklog(name: string, hasBacklog: boolean, position: number | undefined): number | undefined
}

export class BullmqQueues {
  readonly #machine: Machine
  readonly #stalls: Stalls
  readonly #wallMs: number
  readonly #keys: KeyReader

  constructor(machine: Machine, stalls: Stalls, wallMs: number) {
    this.#machine = machine
    this.#stalls = stalls
    this.#wallMs = wallMs
    this.#keys = readerOf(machine, wallMs)
  }

  /** Calls `visit` for each queue, and thereby samples its progress. The rows have no `failures`. */
  *visitAll(visit: (row: BullmqQueue) => void): Generator<undefined, void> {
    for (const meta of yield* this.#machine.redis.keys.select(metaKeys)) yield void visit(this.#read(meta))
  }

  *page(
    { search = '', offset = 0 }: QueryRequest<'bullmqQueues'>,
    max: number,
    sees: (name: string) => boolean,
    mayRead: (name: string) => boolean,
  ): Generator<undefined, BullmqQueuePage> {
    const top = new TopK<string>(offset, max, (a, b) => metaKeys.queueOf(a) < metaKeys.queueOf(b))
    const fits = searching(search)
    for (const meta of yield* this.#machine.redis.keys.select(metaKeys)) {
      if (fits(metaKeys.queueOf(meta)) && sees(meta)) top.offer(meta)
      yield
    }
    const queues: BullmqQueue[] = []
    for (const meta of top.take()) yield void queues.push(this.withFailures(this.#read(meta), mayRead))
    return { total: top.total, queues }
  }

  withFailures(row: BullmqQueue, mayRead: (name: string) => boolean): BullmqQueue {
    return { ...row, failures: failuresOf(this.#keys, row.queue, mayRead) }
  }

  #read(meta: string): BullmqQueue {
    const [keys, wallMs] = [this.#keys, this.#wallMs]
    const row = readQueue(keys, metaKeys.queueOf(meta), wallMs)
    const observedMs = this.#stalls.ofBacklog(meta, backlogOf(row) > 0, progressOf(keys, row.queue))
    if (observedMs === undefined) return row
    // An idle node takes no samples, so it does not see the moment at which a delayed job becomes due.
    const unattendedMs = Math.min(unattendedMsOf(keys, row, wallMs), this.#stalls.watchedMs)
    return { ...row, stalledMs: Math.max(observedMs, unattendedMs) }
  }
}

export function readerOf(machine: Machine, wallMs: number): KeyReader {
  const sortedSet = (name: string) => {
    const value = machine.redis.keys.residentValueOf(name)
    return typeof value === 'object' && value.type === 'zset' ? value : undefined
  }
  return {
    lengthOf: (name) => machine.redis.keys.describe(name, wallMs)?.length ?? 0,
    revisionOf: (name) => machine.redis.keys.revisionOf(name),
    countBelow: (name, limit) => sortedSet(name)?.countBefore(({ score }) => score < limit) ?? 0,
    lowestScoreOf: (name) => sortedSet(name)?.first?.score,
    fieldOf(name, field) {
      const value = machine.redis.keys.residentValueOf(name)
      const content = typeof value === 'object' && value.type === 'hash' ? value.get(field) : undefined
      return content && displayText(content.slice(0, FIELD_BYTES_MAX))
    },
    highestKeysOf(name, count, prefix, skipped = 0) {
      const set = sortedSet(name)
      const end = Math.max(0, (set?.size ?? 0) - skipped)
      const members = set?.slice(Math.max(0, end - count), end).reverse() ?? []
      const start = bytesOfName(withoutDatabase(prefix))
      const keyOf = (member: string) => Buffer.concat([start, Buffer.from(member, 'latin1')])
      return members.flatMap((member) => validNameOf(keyOf(member.name), databaseOf(prefix)) ?? [])
    },
  }
}
