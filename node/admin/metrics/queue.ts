/**
 * The queue metrics. The queues with the most messages have their own series. The others are summed in one series,
 * since each series costs memory on the node and in Prometheus.
 */
import type { Registry } from 'prom-client'
import { systemClock } from '../../base/clock.ts'
import { inSlices, nextTurn } from '../../base/time-slice.ts'
import type { QueueMetrics, StateMetrics } from '../source.ts'
import { addCounters, addGauge, addGauges, OTHERS, type Sample } from './series.ts'

/** How many queues, and how many streams, get their own series unless the option `queueSeriesMax` is set. */
export const QUEUE_SERIES_MAX = 1_000

const helps = {
  ready: 'Messages ready for delivery',
  unsettled: 'Messages in flight: delivered and not yet settled',
  delayed: 'Delayed messages',
  blocked: 'Parents in flows that wait for their children',
  consumers: 'Consumers of the queue',
} as const
type Sum = Record<keyof typeof helps, number>

const gaugesOf = {
  messages_ready: 'ready',
  messages_unsettled: 'unsettled',
  messages_unacked: 'unsettled',
  messages_delayed: 'delayed',
  messages_blocked: 'blocked',
  consumers: 'consumers',
} as const

/**
 * Maps the name of each per-queue counter to its field in the queue's stats and its help text. Unlike gauges, counters
 * have no series that sums up the queues without their own series. That sum would decrease when a queue gets its own
 * series, and Prometheus would treat the decrease as a counter reset.
 */
const countersOf = {
  messages_published: ['published', 'Messages enqueued'],
  messages_delivered: ['delivered', 'Deliveries, including redeliveries'],
  messages_redelivered: ['redelivered', 'Deliveries of a message after its first one'],
  messages_settled: ['settled', 'Messages that left the queue permanently'],
  dead_lettered: ['deadLettered', 'Messages that left the queue as dead letters'],
} as const

interface QueueReading {
  readonly queue: QueueMetrics
  /**
   * A copy of the queue's counts, taken when they were added to the total. The series for all other queues is computed
   * by subtracting such counts from the total, so both must be from the same moment.
   */
  readonly stats: Sum
}

interface Survey {
  readonly deepest: readonly QueueReading[]
  readonly count: number
  readonly paused: number
  readonly deadLetters: number
  readonly sum: Sum
}

export async function addQueues(registry: Registry, state: StateMetrics, seriesMax: number): Promise<void> {
  const { deepest, count, paused, deadLetters, sum } = await survey(state.queues, seriesMax)
  const rest = count - deepest.length
  const samples = (value: (reading: QueueReading) => number): Sample[] =>
    deepest.map((reading) => [{ queue: reading.queue.name }, value(reading)])
  for (const [name, field] of Object.entries(gaugesOf)) {
    const shown = samples(({ stats }) => stats[field])
    const left = shown.reduce((left, [, value]) => left - value, sum[field])
    addGauges(registry, `meshmq_queue_${name}`, helps[field], rest > 0 ? [...shown, [OTHERS, left]] : shown)
    // Yield, since adding a thousand series takes about a millisecond.
    await nextTurn(systemClock)
  }
  const receives = samples(({ queue }) => state.receivesOf?.(queue.name) ?? 0)
  addGauges(registry, 'meshmq_queue_receives', 'Receives and blocked pops that wait or hold messages', receives)
  const isPaused = samples(({ queue }) => Number(queue.isPaused))
  addGauges(registry, 'meshmq_queue_paused', '1 while delivery from the queue is paused', isPaused)
  for (const [name, [field, help]] of Object.entries(countersOf)) {
    const counts = samples(({ queue }) => queue[field])
    addCounters(registry, `meshmq_queue_${name}_total`, help, counts)
    await nextTurn(systemClock)
  }
  const queues = deepest.map(({ queue }) => queue)
  await addAges(registry, state, queues)
  addGauge(registry, 'meshmq_dead_letters', 'Dead letters, in all queues', deadLetters)
  addGauge(registry, 'meshmq_queues', 'Queues of the cluster', count)
  addGauge(registry, 'meshmq_queues_paused', 'Queues whose delivery is paused', paused)
  addGauge(registry, 'meshmq_queues_without_series', 'Queues without series of their own', rest)
  addGauge(registry, 'meshmq_messages_ready', `${helps.ready}, in all queues`, sum.ready)
  addGauge(registry, 'meshmq_messages_unsettled', `${helps.unsettled}, in all queues`, sum.unsettled)
  addGauge(registry, 'meshmq_messages_delayed', `${helps.delayed}, in all queues`, sum.delayed)
}

async function addAges(registry: Registry, state: StateMetrics, queues: readonly QueueMetrics[]): Promise<void> {
  const ages = await state.agesOf(queues)
  const samples = queues.flatMap(({ name }, i): Sample[] => {
    const ageMs = ages[i]
    return ageMs === undefined ? [] : [[{ queue: name }, ageMs / 1_000]]
  })
  const help = 'Age of the oldest ready message'
  addGauges(registry, 'meshmq_queue_oldest_message_age_seconds', help, samples)
}

/**
 * Scans all queues in time slices, and returns their totals and the `seriesMax` queues with the most messages. It holds
 * at most about twice that many in memory.
 */
async function survey(queues: Iterable<QueueMetrics>, seriesMax: number): Promise<Survey> {
  const deepest: QueueReading[] = []
  const cut = () => {
    deepest.sort((a, b) => depthOf(b) - depthOf(a) || (a.queue.name < b.queue.name ? -1 : 1))
    deepest.length = Math.min(deepest.length, seriesMax)
  }
  const sum: Sum = { ready: 0, unsettled: 0, delayed: 0, blocked: 0, consumers: 0 }
  let count = 0
  let paused = 0
  let deadLetters = 0
  await inSlices(systemClock, queues, (queue) => {
    const { ready, unsettled, delayed, blocked = 0, consumers } = queue
    count += 1
    if (queue.isPaused) paused += 1
    deadLetters += queue.deadLetters
    sum.ready += ready
    sum.unsettled += unsettled
    sum.delayed += delayed
    sum.blocked += blocked
    sum.consumers += consumers
    if (deepest.push({ queue, stats: { ready, unsettled, delayed, blocked, consumers } }) > 2 * seriesMax) cut()
  })
  cut()
  return { deepest, count, paused, deadLetters, sum }
}

function depthOf({ stats: { ready, unsettled, delayed, blocked } }: QueueReading): number {
  return ready + unsettled + delayed + blocked
}
