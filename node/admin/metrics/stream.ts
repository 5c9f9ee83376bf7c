/**
 * The stream metrics. As with queues, the streams with the most messages have their own series, and the others are
 * summed in one.
 */
import type { Registry } from 'prom-client'
import { limits } from '../../../wire/limits.ts'
import { systemClock } from '../../base/clock.ts'
import { nextTurn, runInSlices } from '../../base/time-slice.ts'
import type { ConsumerGroupMetrics, GroupMetrics, StorageMetrics, StreamMetrics, StreamsMetrics } from '../source.ts'
import { addCounter, addCounters, addGauge, addGauges, OTHERS, type Sample } from './series.ts'

type AnyGroup = GroupMetrics | ConsumerGroupMetrics
type Field = Exclude<keyof StreamMetrics, 'name' | 'keys' | 'usage'>

const gaugesOf: Readonly<Record<string, readonly [Field, string]>> = {
  messages: ['messages', 'Messages that the stream keeps'],
  bytes: ['bytes', 'Size of the messages that the stream keeps'],
  messages_delayed: ['delayed', 'Delayed messages, which have no offset yet'],
}

export async function addStreams(registry: Registry, metrics: StreamsMetrics, seriesMax: number): Promise<void> {
  const { delayedBatches, waitingDeadLetters, segments, segmentBytes } = metrics
  const all = await runInSlices(systemClock, metrics.all)
  const sorted = all.toSorted((a, b) => b.messages - a.messages || (a.name < b.name ? -1 : 1))
  const rest = sorted.slice(seriesMax)
  const samples = (field: Field) =>
    sorted.slice(0, seriesMax).map((each): Sample => [{ stream: each.name }, each[field]])
  for (const [name, [field, help]] of Object.entries(gaugesOf)) {
    const others: Sample[] = rest.length === 0 ? [] : [[OTHERS, rest.reduce((sum, each) => sum + each[field], 0)]]
    addGauges(registry, `meshmq_stream_${name}`, help, [...samples(field), ...others])
    // Yield, since adding a thousand series takes about a millisecond.
    await nextTurn(systemClock)
  }
  // Unlike the gauges, this counter has no series for the sum of the streams without their own series. That sum would
  // decrease when a stream gets its own series, which Prometheus treats as a reset.
  addCounters(registry, 'meshmq_stream_messages_appended_total', 'Messages that got an offset', samples('appended'))
  addGauge(registry, 'meshmq_streams', 'Streams of the cluster', all.length)
  addGauge(registry, 'meshmq_streams_without_series', 'Streams without series of their own', rest.length)
  addGauge(registry, 'meshmq_stream_segments', 'Segment files of all streams', segments)
  addGauge(registry, 'meshmq_stream_segment_bytes', 'Size of the segment files of all streams', segmentBytes)
  addGauge(registry, 'meshmq_stream_delayed_batches', 'Batches of delayed messages, in all streams', delayedBatches)
  addGauge(registry, 'meshmq_stream_dead_letters_waiting', 'Dead letters on their way to streams', waitingDeadLetters)
  const limit = 'Batches at which delayed publishes to streams fail'
  addGauge(registry, 'meshmq_stream_delayed_batches_limit', limit, limits.delayedBatchesMax)
  const groups = await runInSlices(systemClock, metrics.groups)
  const consumerGroups = await runInSlices(systemClock, metrics.consumerGroups)
  const shown = furthestBehind(consumerGroups, seriesMax, ({ lag, uncommitted }) => lag + uncommitted)
  await addGroups(registry, furthestBehind(groups, seriesMax), shown)
  await nextTurn(systemClock)
  addMissed(registry, groups, consumerGroups, seriesMax)
  addKeys(registry, all, seriesMax)
}

/** Adds the gauges of key count and limit usage, for the stores and keyed streams that are closest to their limits. */
function addKeys(registry: Registry, all: readonly StreamMetrics[], seriesMax: number): void {
  const keyed = all.filter(({ usage }) => usage !== undefined)
  const fullest = keyed.sort((a, b) => b.usage! - a.usage! || (a.name < b.name ? -1 : 1)).slice(0, seriesMax)
  const samples = (field: 'keys' | 'usage') => fullest.map((each): Sample => [{ stream: each.name }, each[field]!])
  addGauges(registry, 'meshmq_stream_keys', 'Keys of the store or stream', samples('keys'))
  addGauges(registry, 'meshmq_stream_limit_usage_ratio', 'Share of maxKeys or maxBytes that is used', samples('usage'))
}

function furthestBehind<T extends AnyGroup>(all: readonly T[], seriesMax: number, by = (group: T) => group.lag): T[] {
  return all.toSorted((a, b) => by(b) - by(a) || (a.name < b.name ? -1 : 1)).slice(0, seriesMax)
}

function samplesOf<T extends AnyGroup>(groups: readonly T[], value: (group: T) => number): Sample[] {
  return groups.map((each) => [
    { stream: each.stream, ['blocked' in each ? 'queue' : 'consumer_group']: each.name },
    value(each),
  ])
}

/**
 * Adds the counter of messages that stream groups have missed. Only the groups that are furthest behind get a series,
 * and here they are ranked by lag plus missed messages. A group's lag drops when it misses messages, so a ranking by
 * lag alone would hide the affected groups.
 */
function addMissed(
  registry: Registry,
  groups: readonly AnyGroup[],
  consumerGroups: readonly AnyGroup[],
  seriesMax: number,
): void {
  const shown = [groups, consumerGroups].flatMap((all) =>
    furthestBehind(all, seriesMax, (each) => each.lag + each.missed),
  )
  const samples = samplesOf(shown, ({ missed }) => missed)
  addCounters(registry, 'meshmq_group_missed_total', 'Messages that were gone before the group took them', samples)
}

async function addGroups(
  registry: Registry,
  shown: readonly GroupMetrics[],
  consumerGroups: readonly ConsumerGroupMetrics[],
): Promise<void> {
  const known = [...shown, ...consumerGroups.filter(({ hasOffsets }) => hasOffsets)]
  const lags = (field: 'lag' | 'lagSeconds') => samplesOf(known, (each) => each[field])
  const blocked = samplesOf(shown, (each) => each.blocked)
  addGauges(registry, 'meshmq_group_lag_messages', 'Messages that the group has still to deliver', lags('lag'))
  await nextTurn(systemClock)
  addGauges(registry, 'meshmq_group_lag_seconds', 'Age of the oldest of them', lags('lagSeconds'))
  addGauges(registry, 'meshmq_group_blocked', '1 while all that a full group holds waits', blocked)
  await nextTurn(systemClock)
  // Only Kafka and Redis groups get these metrics. The SDK's groups are queues, so the queue metrics cover them.
  const samples = (field: 'read' | 'unsettled' | 'members' | 'uncommitted') =>
    samplesOf(consumerGroups, (each) => each[field])
  addCounters(registry, 'meshmq_group_read_total', 'Messages that the consumer group has read', samples('read'))
  addGauges(
    registry,
    'meshmq_group_messages_unsettled',
    'Entries that were read and not acknowledged',
    samples('unsettled'),
  )
  addGauges(registry, 'meshmq_group_members', 'Members of the consumer group', samples('members'))
  const uncommitted = 'Messages in partitions without a commit, by which the lag may be higher'
  addGauges(registry, 'meshmq_group_uncommitted_messages', uncommitted, samples('uncommitted'))
}

export function addStreamPages(registry: Registry, { missing, lost, repaired }: StorageMetrics['streamPages']): void {
  addGauge(registry, 'meshmq_stream_segments_incomplete', 'Segments with pages that this node still lacks', missing)
  addGauge(registry, 'meshmq_stream_segments_with_loss', 'Segments with pages that no member has', lost)
  addCounter(registry, 'meshmq_stream_pages_repaired_total', 'Pages that this node restored from a peer', repaired)
}
