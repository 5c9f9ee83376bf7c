/**
 * The message rates of the last minutes. The node samples the machine's counters every few seconds and keeps the
 * differences. Sampling stops while the node is idle.
 */
import type { Clock } from '../../../raft/index.ts'
import type { HistoryRow, QueueRates } from '../../../wire/frames/session.ts'
import { inSlices } from '../../base/time-slice.ts'
import type { Group } from '../../group/group.ts'
import type { Machine } from '../../machine/index.ts'

/** Sampling interval, milliseconds. */
const LOOK_MS = 5_000
/** A quarter of an hour. */
const ROWS_MAX = 180

export interface ActivityOptions {
  readonly clock: Clock
  readonly wallNow: () => number
  readonly group: Pick<Group, 'machine' | 'registered'>
  /** Sockets of clients on this node. */
  readonly connections: () => number
}

type Counters = Pick<HistoryRow, 'published' | 'delivered' | 'settled' | 'deadLettered'>

/** One sample of the counters. */
interface Look {
  readonly atMs: number
  readonly appliedIndex: number
  readonly totals: Counters
  readonly waiting: Pick<HistoryRow, 'ready' | 'unsettled' | 'delayed'>
  /** The ids of all queues, in the order in which the machine lists them. */
  readonly ids: readonly number[]
  /** Three counters for each queue. */
  readonly counters: readonly number[]
}

export class Activity {
  readonly #options: ActivityOptions
  readonly #rows: HistoryRow[] = []
  #cancel = () => {}
  #last: Look | undefined
  /** Omits queues without traffic. Undefined until there are two samples. */
  #rates: ReadonlyMap<number, QueueRates> | undefined
  #isLooking = false
  #isResting = false
  #isStopped = false

  constructor(options: ActivityOptions) {
    this.#options = options
    this.#lookIn(LOOK_MS)
  }

  /** Oldest first. */
  get rows(): readonly HistoryRow[] {
    const last = this.#last
    if (last === undefined || !this.#isResting) return this.#rows
    // Some entries have no effect that would wake the sampler, for example when a delay ends.
    if (last.appliedIndex !== this.#options.group.machine.appliedIndex) {
      this.stir()
      return this.#rows
    }
    return [...this.#rows, this.#rowOf(last, { ...last, atMs: this.#options.clock.now() })]
  }

  /** Messages per second. Undefined if this is not known yet. */
  ratesOf(queue: number): QueueRates | undefined {
    return this.#rates === undefined ? undefined : (this.#rates.get(queue) ?? atRest)
  }

  /** Resumes sampling. Called when the machine has applied an entry. */
  stir(): void {
    if (!this.#isResting) return
    this.#isResting = false
    const last = this.#last
    if (last !== undefined) {
      // Record the idle period up to now.
      this.#last = { ...last, atMs: this.#options.clock.now() }
      this.#keep(last, this.#last)
    }
    this.#lookIn(LOOK_MS)
  }

  stop(): void {
    this.#cancel()
    this.#cancel = () => {}
    this.#isStopped = true
  }

  #lookIn(ms: number): void {
    this.#cancel()
    if (!this.#isStopped) this.#cancel = this.#options.clock.setTimer(ms, () => void this.#look())
  }

  async #look(): Promise<void> {
    const { clock, group } = this.#options
    this.#lookIn(LOOK_MS)
    // While the node catches up, replayed messages would distort the rates.
    if (this.#isLooking || !group.registered) return
    this.#isLooking = true
    const { machine } = group
    const last = this.#last
    const atMs = clock.now()
    const isSame = last !== undefined && last.appliedIndex === machine.appliedIndex
    if (isSame) {
      this.#last = { ...last, atMs }
      this.#rates = new Map()
      this.#isResting = true
      this.#cancel()
    } else {
      const { look, rates } = await lookAt(machine, clock, last)
      this.#last = look
      this.#rates = rates
    }
    if (last !== undefined) this.#keep(last, this.#last)
    this.#isLooking = false
  }

  #keep(before: Look, after: Look): void {
    this.#rows.push(this.#rowOf(before, after))
    if (this.#rows.length > ROWS_MAX) this.#rows.shift()
  }

  #rowOf(before: Look, { atMs, totals, waiting }: Look): HistoryRow {
    const seconds = (atMs - before.atMs) / 1000
    return {
      atMs: this.#options.wallNow(),
      published: perSecond(totals.published - before.totals.published, seconds),
      delivered: perSecond(totals.delivered - before.totals.delivered, seconds),
      settled: perSecond(totals.settled - before.totals.settled, seconds),
      deadLettered: perSecond(totals.deadLettered - before.totals.deadLettered, seconds),
      ...waiting,
      connections: this.#options.connections(),
    }
  }
}

const atRest: QueueRates = { published: 0, delivered: 0, settled: 0 }

async function lookAt(machine: Machine, clock: Clock, last: Look | undefined) {
  const atMs = clock.now()
  const { appliedIndex } = machine
  const totals = countersOf(machine)
  const seconds = last === undefined ? 0 : (atMs - last.atMs) / 1000
  const rates = last === undefined ? undefined : new Map<number, QueueRates>()
  const ids: number[] = []
  const counters: number[] = []
  const waiting = { ready: 0, unsettled: 0, delayed: 0 }
  let row = 0
  await inSlices(clock, machine.glances(), (queue) => {
    const { id, published, delivered, settled } = queue
    ids.push(id)
    counters.push(published, delivered, settled)
    waiting.ready += queue.ready
    waiting.unsettled += queue.unsettled
    waiting.delayed += queue.delayed
    if (last === undefined) return
    // Both lists have the same order, except for deleted queues and for new ones at the end.
    while (row < last.ids.length && last.ids[row] !== id) row++
    if (row === last.ids.length) return
    const [wasPublished, wasDelivered, wasSettled] = last.counters.slice(3 * row, 3 * row + 3) as [
      number,
      number,
      number,
    ]
    if (published === wasPublished && delivered === wasDelivered && settled === wasSettled) return
    rates?.set(id, {
      published: perSecond(published - wasPublished, seconds),
      delivered: perSecond(delivered - wasDelivered, seconds),
      settled: perSecond(settled - wasSettled, seconds),
    })
  })
  return { look: { atMs, appliedIndex, totals, waiting, ids, counters }, rates }
}

function countersOf({ totals }: Machine): Counters {
  const { published, delivered, acked, rejected, joined, redriven, moved } = totals
  return { published, delivered, settled: acked + rejected, deadLettered: joined - redriven - moved }
}

/** The counters of a queue are reset if it is deleted and declared again. */
function perSecond(count: number, seconds: number): number {
  return seconds > 0 ? Math.max(0, Math.round((10 * count) / seconds) / 10) : 0
}
