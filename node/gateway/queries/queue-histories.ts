/**
 * The rates and depths of single queues over the last minutes. Only a bounded number of queues has a history. Beyond
 * that number, queues that have traffic or that a client has asked about take precedence.
 */
import type { HistoryRow } from '../../../wire/frames/queries.ts'
import type { Machine, QueueView } from '../../machine/index.ts'
import { type Counters, type Depths, depthsOf, HISTORY_MS, keepRow, ratesBetween } from './history-rows.ts'

/** The most queues for which the node keeps a history of rates and depths. A full history takes about 20 KB. */
export const QUEUE_HISTORIES_MAX = 250

interface Sample {
  /** When the sample was taken, in milliseconds of the monotonic clock. */
  readonly atMs: number
  readonly counters: Counters
  readonly waiting: Depths
}

interface History {
  readonly name: string
  readonly rows: HistoryRow[]
  last: Sample
  /** When the queue last had traffic, or a client last queried its history. */
  usedMs: number
}

export class QueueHistories {
  /** The rate histories by queue id and not by name, so a queue that is deleted and declared again starts a new one. */
  readonly #histories = new Map<number, History>()
  /**
   * The ids of the queues whose histories may be evicted to make room for a queue with traffic. At the last sample,
   * these queues had had no traffic and no queries for `HISTORY_MS`.
   */
  #unused: number[] = []

  /** Called for every queue at each sample. A queue with traffic may evict an unused history to get its own. */
  offer(queue: QueueView, hasTraffic: boolean, nowMs: number): void {
    const known = this.#histories.get(queue.id)
    if (known !== undefined) {
      if (hasTraffic) known.usedMs = nowMs
      return
    }
    while (hasTraffic && this.#isFull && this.#unused.length > 0) {
      const id = this.#unused.pop()!
      if (isUnused(this.#histories.get(id), nowMs)) this.#histories.delete(id)
    }
    if (!this.#isFull) this.#start(queue, nowMs, hasTraffic ? nowMs : Number.NEGATIVE_INFINITY)
  }

  /** `machine` is undefined if the node was idle; the rates are then 0 and the depths unchanged. */
  record(machine: Machine | undefined, nowMs: number, wallMs: number): void {
    this.#unused = []
    for (const [id, history] of this.#histories) {
      const queue = machine?.queues.get(history.name)
      if (machine !== undefined && queue?.id !== id) {
        this.#histories.delete(id)
        continue
      }
      const sample = queue === undefined ? { ...history.last, atMs: nowMs } : sampleOf(queue, nowMs)
      keepRow(history.rows, rowOf(history.last, sample, wallMs))
      history.last = sample
      if (isUnused(history, nowMs)) this.#unused.push(id)
    }
  }

  /**
   * Returns a queue's past rates and depths, oldest first. If none were recorded, recording starts now, and may evict
   * the least recently used history. An idle node takes no samples, so a data point for the present is added.
   */
  rowsOf(queue: QueueView, isIdle: boolean, nowMs: number, wallMs: number): readonly HistoryRow[] {
    if (!this.#histories.has(queue.id) && this.#isFull) {
      const [oldest] = [...this.#histories].reduce((a, b) => (b[1].usedMs < a[1].usedMs ? b : a))
      this.#histories.delete(oldest)
    }
    const history = this.#histories.get(queue.id) ?? this.#start(queue, nowMs, nowMs)
    history.usedMs = nowMs
    const { rows, last } = history
    return isIdle || rows.length === 0 ? [...rows, rowOf(last, last, wallMs)] : rows
  }

  get #isFull(): boolean {
    return this.#histories.size >= QUEUE_HISTORIES_MAX
  }

  #start(queue: QueueView, nowMs: number, usedMs: number): History {
    const history = { name: queue.name, rows: [], last: sampleOf(queue, nowMs), usedMs }
    this.#histories.set(queue.id, history)
    return history
  }
}

function isUnused(history: History | undefined, nowMs: number): boolean {
  return history !== undefined && nowMs - history.usedMs > HISTORY_MS
}

function sampleOf(queue: QueueView, atMs: number): Sample {
  const { published, delivered, settled, deadLettered } = queue
  return { atMs, counters: { published, delivered, settled, deadLettered }, waiting: depthsOf(queue) }
}

function rowOf(before: Sample, after: Sample, wallMs: number): HistoryRow {
  const rates = ratesBetween(before.counters, after.counters, after.atMs - before.atMs)
  return { atMs: wallMs, ...rates, ...after.waiting, connections: 0 }
}
