/**
 * The message rates of the last minutes. The node samples the machine's counters every few seconds and keeps the
 * differences. Sampling stops while the node is idle.
 */
import type { Clock } from '../../../raft/index.ts'
import type { HistoryRow, QueueRates } from '../../../wire/frames/queries.ts'
import { inSlices, runInTimeSlices } from '../../base/time-slice.ts'
import type { Machine, QueueView } from '../../machine/index.ts'
import type { Replica } from '../../replica/replica.ts'
import type { Traffic } from '../traffic.ts'
import { Progress } from './health/progress.ts'
import {
  addDepths,
  type Counters,
  type Depths,
  depthsOf,
  keepRow,
  noDepths,
  perSecond,
  ratesBetween,
  SAMPLE_MS,
} from './history-rows.ts'
import { QueueHistories } from './queue-histories.ts'

export interface RateHistoryOptions {
  readonly clock: Clock
  readonly wallNow: () => number
  readonly replica: Pick<Replica, 'machine' | 'registered'>
  readonly traffic: Pick<Traffic, 'deadLettered'>
  readonly connections: () => number
}

/** One reading of the message counters and queue depths. Rates are computed from two consecutive readings. */
interface Sample {
  readonly atMs: number
  readonly appliedIndex: number
  readonly totals: Counters
  readonly waiting: Depths
  /** The ids of all queues, in the order in which the machine lists them. */
  readonly ids: readonly number[]
  /**
   * Five counters for each queue in `ids`, in this order: published, delivered, settled, ended deliveries, and failed
   * deliveries.
   */
  readonly counters: readonly number[]
}

const COUNTERS = 5

export class RateHistory {
  readonly progress: Progress
  readonly #options: RateHistoryOptions
  readonly #rows: HistoryRow[] = []
  readonly #queues = new QueueHistories()
  #cancel = () => {}
  #last: Sample | undefined
  /** The rates by queue id, without the queues that had no traffic. Undefined until there are two samples. */
  #rates: ReadonlyMap<number, QueueRates> | undefined
  #isSampling = false
  /** Whether entries were applied since `progress` last sampled the backlogs of queues and groups. */
  #isProgressStale = false
  #isIdle = false
  #isStopped = false

  constructor(options: RateHistoryOptions) {
    this.#options = options
    this.progress = new Progress(options.clock)
    this.#sampleIn(SAMPLE_MS)
  }

  /** The message rates and queue depths of the whole cluster, one row for each sampling interval, oldest first. */
  get rows(): readonly HistoryRow[] {
    const last = this.#last
    if (last === undefined || !this.#isIdle) return this.#rows
    // Paused sampling normally resumes when a log entry produces an effect. Some entries change the state without an
    // effect, for example when a delay ends. So also resume here if any entry was applied since the last sample.
    if (last.appliedIndex !== this.#options.replica.machine.appliedIndex) {
      this.wake()
      return this.#rows
    }
    return [...this.#rows, this.#rowOf(last, { ...last, atMs: this.#options.clock.now() })]
  }

  /** Returns the rates and depths of one queue, one row for each sampling interval, oldest first. */
  rowsOf(queue: QueueView): readonly HistoryRow[] {
    const { clock, replica, wallNow } = this.#options
    if (this.#last?.appliedIndex !== replica.machine.appliedIndex) this.wake()
    return this.#queues.rowsOf(queue, this.#isIdle, clock.now(), wallNow())
  }

  /** Returns the rates of a queue in messages per second, or undefined until there are two samples. */
  ratesOf(queue: number): QueueRates | undefined {
    return this.#rates === undefined ? undefined : (this.#rates.get(queue) ?? zeroRates)
  }

  /** Resumes the sampling of message rates if it has paused because no entries were applied. */
  wake(): void {
    if (!this.#isIdle) return
    this.#isIdle = false
    const last = this.#last
    if (last !== undefined) {
      // Record zero rates for the time in which sampling was paused.
      this.#last = { ...last, atMs: this.#options.clock.now() }
      this.#keep(last, this.#last)
    }
    this.#sampleIn(SAMPLE_MS)
  }

  stop(): void {
    this.#cancel()
    this.#cancel = () => {}
    this.#isStopped = true
  }

  #sampleIn(ms: number): void {
    this.#cancel()
    if (!this.#isStopped) this.#cancel = this.#options.clock.setTimer(ms, () => void this.#sample())
  }

  async #sample(): Promise<void> {
    const { clock, replica } = this.#options
    this.#sampleIn(SAMPLE_MS)
    // Take no sample while the node catches up after its start, since replayed messages would distort the rates.
    if (this.#isSampling || !replica.registered) return
    this.#isSampling = true
    const { machine } = replica
    const last = this.#last
    const atMs = clock.now()
    const isSame = last !== undefined && last.appliedIndex === machine.appliedIndex
    if (isSame) {
      this.#last = { ...last, atMs }
      this.#rates = new Map()
      this.#isIdle = !this.#isProgressStale
      if (this.#isIdle) this.#cancel()
    } else {
      this.#isProgressStale = true
      const { sample, rates } = await takeSample(machine, this.#options, last, this.progress)
      this.#last = sample
      this.#rates = rates
    }
    if (last !== undefined) this.#keep(last, this.#last, machine)
    if (!isSame) await inSlices(clock, machine.queues.all(), (queue) => this.#offer(queue))
    if (this.#isProgressStale && this.progress.isDue) {
      this.#isProgressStale = false
      await runInTimeSlices(clock, this.progress.sample(machine, this.#options.wallNow()))
    }
    this.#isSampling = false
  }

  #offer(queue: QueueView): void {
    this.#queues.offer(queue, this.#rates?.has(queue.id) ?? false, this.#options.clock.now())
  }

  /** `machine` is undefined if the node was idle between the two samples. */
  #keep(before: Sample, after: Sample, machine?: Machine): void {
    const row = this.#rowOf(before, after)
    keepRow(this.#rows, row)
    this.#queues.record(machine, this.#options.clock.now(), row.atMs)
  }

  #rowOf(before: Sample, { atMs, totals, waiting }: Sample): HistoryRow {
    return {
      atMs: this.#options.wallNow(),
      ...ratesBetween(before.totals, totals, atMs - before.atMs),
      ...waiting,
      connections: this.#options.connections(),
    }
  }
}

const zeroRates: QueueRates = { published: 0, delivered: 0, settled: 0 }

async function takeSample(
  machine: Machine,
  { clock, traffic }: RateHistoryOptions,
  last: Sample | undefined,
  progress: Progress,
) {
  const atMs = clock.now()
  const { appliedIndex } = machine
  const totals = countersOf(machine, traffic)
  const seconds = last === undefined ? 0 : (atMs - last.atMs) / 1000
  const rates = last === undefined ? undefined : new Map<number, QueueRates>()
  const ids: number[] = []
  const counters: number[] = []
  const waiting = noDepths()
  let row = 0
  await inSlices(clock, machine.queues.all(), (queue) => {
    const { id, published, delivered, settled, failedDeliveries } = queue
    const ended = delivered - queue.unsettled
    ids.push(id)
    counters.push(published, delivered, settled, ended, failedDeliveries)
    addDepths(waiting, queue)
    if (last === undefined) return
    // Find this queue in the previous sample by scanning forward. Both samples list the queues in the same order,
    // except for deleted queues and for new ones at the end.
    while (row < last.ids.length && last.ids[row] !== id) row++
    const [wasPublished = 0, wasDelivered = 0, wasSettled = 0, wasEnded = 0, wasFailed = 0] = last.counters.slice(
      COUNTERS * row,
      COUNTERS * (row + 1),
    )
    if (ended > wasEnded) progress.countDeliveries(id, ended - wasEnded, Math.max(0, failedDeliveries - wasFailed))
    if (row === last.ids.length) return
    if (published === wasPublished && delivered === wasDelivered && settled === wasSettled) return
    rates?.set(id, {
      published: perSecond(published - wasPublished, seconds),
      delivered: perSecond(delivered - wasDelivered, seconds),
      settled: perSecond(settled - wasSettled, seconds),
    })
  })
  return { sample: { atMs, appliedIndex, totals, waiting: depthsOf(waiting), ids, counters }, rates }
}

/** `traffic` counts the dead letters, because the machine's totals do not distinguish them from other messages. */
function countersOf({ totals }: Machine, traffic: RateHistoryOptions['traffic']): Counters {
  const { published, delivered, acked, rejected } = totals
  const deadLettered = [...traffic.deadLettered.values()].reduce((sum, count) => sum + count, 0)
  return { published, delivered, settled: acked + rejected, deadLettered }
}
