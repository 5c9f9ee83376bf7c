/** The stream metrics. As with queues, those with the most messages have their own series, and the others share one. */
import type { Registry } from 'prom-client'
import { limits } from '../../wire/limits.ts'
import { systemClock } from '../base/clock.ts'
import { nextTurn } from '../base/time-slice.ts'
import { addCounter, addCounters, addGauge, addGauges, OTHERS, type Sample } from './series.ts'
import type { ConsumerGroupMetrics, GroupMetrics, StorageMetrics, StreamMetrics, StreamsMetrics } from './source.ts'

type Field = Exclude<keyof StreamMetrics, 'name' | 'keys' | 'usage'>

/** Metric name → field of the statistics, and help. */
const gaugesOf: Readonly<Record<string, readonly [Field, string]>> = {
  messages: ['messages', 'Messages that the stream keeps'],
  bytes: ['bytes', 'Size of the messages that the stream keeps'],
  messages_delayed: ['delayed', 'Delayed messages, which have no offset yet'],
}

export async function addStreams(
  registry: Registry,
  { all, groups, consumerGroups, delayedBatches, waitingDeadLetters, segments, segmentBytes }: StreamsMetrics,
  seriesMax: number,
): Promise<void> {
  const sorted = all.toSorted((a, b) => b.messages - a.messages || (a.name < b.name ? -1 : 1))
  const rest = sorted.slice(seriesMax)
  const samples = (field: Field) =>
    sorted.slice(0, seriesMax).map((each): Sample => [{ stream: each.name }, each[field]])
  for (const [name, [field, help]] of Object.entries(gaugesOf)) {
    const others: Sample[] = rest.length === 0 ? [] : [[OTHERS, rest.reduce((sum, each) => sum + each[field], 0)]]
    addGauges(registry, `meshmq_stream_${name}`, help, [...samples(field), ...others])
    // A thousand series take about a millisecond.
    await nextTurn(systemClock)
  }
  // A sum for the others would decrease when a stream gets its own series, which Prometheus treats as a reset.
  addCounters(registry, 'meshmq_stream_messages_appended_total', 'Messages that got an offset', samples('appended'))
  addGauge(registry, 'meshmq_streams', 'Streams of the cluster', all.length)
  addGauge(registry, 'meshmq_streams_without_series', 'Streams without series of their own', rest.length)
  addGauge(registry, 'meshmq_stream_segments', 'Segment files of all streams', segments)
  addGauge(registry, 'meshmq_stream_segment_bytes', 'Size of the segment files of all streams', segmentBytes)
  addGauge(registry, 'meshmq_stream_delayed_batches', 'Batches of delayed messages, in all streams', delayedBatches)
  addGauge(registry, 'meshmq_stream_dead_letters_waiting', 'Dead letters on their way to streams', waitingDeadLetters)
  const limit = 'Batches at which delayed publishes to streams fail'
  addGauge(registry, 'meshmq_stream_delayed_batches_limit', limit, limits.delayedBatchesMax)
  addGroups(registry, furthestBehind(groups, seriesMax), furthestBehind(consumerGroups, seriesMax))
  addKeys(registry, all, seriesMax)
}

/** Of the stores and the streams that keep keys, only the fullest have series. */
function addKeys(registry: Registry, all: readonly StreamMetrics[], seriesMax: number): void {
  const keyed = all.filter(({ usage }) => usage !== undefined)
  const fullest = keyed.sort((a, b) => b.usage! - a.usage! || (a.name < b.name ? -1 : 1)).slice(0, seriesMax)
  const samples = (field: 'keys' | 'usage') => fullest.map((each): Sample => [{ stream: each.name }, each[field]!])
  addGauges(registry, 'meshmq_stream_keys', 'Keys of the store or stream', samples('keys'))
  addGauges(registry, 'meshmq_stream_limit_usage_ratio', 'Share of maxKeys or maxBytes that is used', samples('usage'))
}

/** Only these groups have series. */
function furthestBehind<T extends ConsumerGroupMetrics>(all: readonly T[], seriesMax: number): T[] {
  return all.toSorted((a, b) => b.lag - a.lag || (a.name < b.name ? -1 : 1)).slice(0, seriesMax)
}

function addGroups(
  registry: Registry,
  shown: readonly GroupMetrics[],
  consumerGroups: readonly ConsumerGroupMetrics[],
): void {
  const samples = (field: Exclude<keyof GroupMetrics, 'name' | 'stream'>) =>
    shown.map((each): Sample => [{ stream: each.stream, queue: each.name }, each[field]])
  const lags = (field: 'lag' | 'lagSeconds') => [
    ...samples(field),
    ...consumerGroups.map((each): Sample => [{ stream: each.stream, consumer_group: each.name }, each[field]]),
  ]
  addGauges(registry, 'meshmq_group_lag_messages', 'Messages that the group has still to deliver', lags('lag'))
  addGauges(registry, 'meshmq_group_lag_seconds', 'Age of the oldest of them', lags('lagSeconds'))
  addGauges(registry, 'meshmq_group_blocked', '1 while all that a full group holds waits', samples('blocked'))
  addCounters(
    registry,
    'meshmq_group_missed_total',
    'Messages that were gone before the group took them',
    samples('missed'),
  )
}

export function addStreamPages(registry: Registry, { missing, lost, repaired }: StorageMetrics['streamPages']): void {
  addGauge(registry, 'meshmq_stream_segments_incomplete', 'Segments with pages that this node still lacks', missing)
  addGauge(registry, 'meshmq_stream_segments_with_loss', 'Segments with pages that no member has', lost)
  addCounter(registry, 'meshmq_stream_pages_repaired_total', 'Pages that this node restored from a peer', repaired)
}
