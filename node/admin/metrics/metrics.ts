/**
 * The node's metrics in Prometheus' text format. Each scrape reads the node's counts into a new registry, so a deleted
 * queue leaves no series behind. Only the histograms and the event-loop monitor persist between scrapes.
 *
 * There is no process-wide state, since two nodes may share a process. A scrape runs in time slices, so that a node
 * with very many queues keeps serving clients meanwhile.
 */

import { Histogram, Registry } from 'prom-client'
import { deathReasons } from '../../../wire/frames/deliver.ts'
import type { LimitUsage } from '../../../wire/model/cluster-limits.ts'
import { type MemoryStatus, memoryLevels } from '../../../wire/model/management/memory.ts'
import { userNameOf } from '../../../wire/model/permissions/principal.ts'
import type { CustomerUsage, QuotaInUse } from '../../../wire/model/quotas.ts'
import { systemClock } from '../../base/clock.ts'
import { snakeCase } from '../../base/option-names.ts'
import { nextTurn } from '../../base/time-slice.ts'
import type { Totals } from '../../machine/index.ts'
import { LoopStall } from '../loop-stall.ts'
import type {
  BroadcastMetrics,
  MetricsSnapshot,
  RaftMetrics,
  ScheduleMetrics,
  StorageMetrics,
  TrafficMetrics,
} from '../source.ts'
import { addBucket } from './bucket.ts'
import { addBullmq } from './bullmq.ts'
import { addLinks } from './link.ts'
import { addLoopDelays, addProcess, type DescriptorStats, LoopUtilization } from './process.ts'
import { addQueues, QUEUE_SERIES_MAX } from './queue.ts'
import { addFailingScripts, addRedisUsage } from './redis.ts'
import { addRequests } from './request.ts'
import { addResults } from './result.ts'
import { addCounter, addCounters, addGauge, addGauges, type Sample } from './series.ts'
import { addStreamPages, addStreams } from './stream.ts'

/** Histogram buckets for log syncs, in seconds. They range from a fast NVMe drive to a failing one. */
const syncBuckets = [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5]
/** In seconds. The buckets range from a cluster on one machine to a publish that waits for an election. */
const publishBuckets = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10]
/** The time until an acknowledgement, in seconds. The buckets range from trivial handlers to jobs that take hours. */
const deliveryBuckets = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10, 30, 60, 300, 900, 3_600]

/**
 * The error codes that have a series in `meshmq_messages_refused_total` even at 0, so that Prometheus sees the first
 * rejection as an increase.
 */
const usualRejections = [
  'DiskFull',
  'Forbidden',
  'LimitExceeded',
  'NotFound',
  'PayloadTooLarge',
  'QueueFull',
  'Unroutable',
  'Validation',
]

export interface NodeMetricsOptions {
  readonly descriptors?: DescriptorStats
  /** How many queues, and how many streams, get their own series. Those with the most messages are chosen. */
  readonly queueSeriesMax?: number
}

export class NodeMetrics {
  readonly contentType = Registry.PROMETHEUS_CONTENT_TYPE
  readonly #options: NodeMetricsOptions
  readonly #registry = new Registry()
  readonly #syncs = this.#histogram('wal_sync', 'Time of one durable write of the log', syncBuckets)
  readonly #publishes = this.#histogram(
    'publish',
    'Time from a publish to its confirmation, observed once per batch',
    publishBuckets,
  )
  readonly #deliveries = this.#histogram(
    'delivery',
    'Time from a delivery to its acknowledgement, observed once per batch',
    deliveryBuckets,
  )
  readonly #stall = new LoopStall()
  readonly #utilization = new LoopUtilization()

  constructor(options: NodeMetricsOptions = {}) {
    this.#options = options
  }

  #histogram(what: string, help: string, buckets: number[]): Histogram {
    return new Histogram({ name: `meshmq_${what}_duration_seconds`, help, buckets, registers: [this.#registry] })
  }

  /** Monitors the event loop until `stop`. */
  start(): void {
    this.#stall.start()
  }

  stop(): void {
    this.#stall.stop()
  }

  observeSync(seconds: number): void {
    this.#syncs.observe(seconds)
  }

  published(seconds: number): void {
    this.#publishes.observe(seconds)
  }

  acknowledged(seconds: number): void {
    this.#deliveries.observe(seconds)
  }

  /** Returns all metrics of the node in Prometheus' text format, for one request to /metrics. */
  async render(snapshot: MetricsSnapshot): Promise<string> {
    const { descriptors, queueSeriesMax = QUEUE_SERIES_MAX } = this.#options
    const { raft, storage, state, traffic, connections, failedLogins, warnings } = snapshot
    const { adapters = {}, clockAheadMs, certificateEnds } = snapshot
    const scrape = new Registry()
    addRaft(scrape, raft)
    addStorage(scrape, storage)
    if (state !== undefined) {
      addTotals(scrape, state.totals)
      if (state.schedules !== undefined) addSchedules(scrape, state.schedules)
      if (state.results !== undefined) addResults(scrape, state.results)
      if (state.limits !== undefined) addLimits(scrape, state.limits)
      if (state.quotas !== undefined) addQuotas(scrape, state.quotas)
      if (state.largestCustomers !== undefined) addShares(scrape, state.largestCustomers)
      if (state.redis !== undefined) addRedisUsage(scrape, state.redis, queueSeriesMax)
      addFailingScripts(scrape, state.failingScripts ?? [])
      if (state.lastBackupMs !== undefined) {
        const help = 'When the last successful backup of the cluster ended, in seconds since 1970'
        addGauge(scrape, 'meshmq_last_backup_timestamp_seconds', help, state.lastBackupMs / 1_000)
      }
      await addQueues(scrape, state, queueSeriesMax)
      if (state.bullmqQueues !== undefined) await addBullmq(scrape, await state.bullmqQueues(), queueSeriesMax)
      if (state.streams !== undefined) await addStreams(scrape, state.streams, queueSeriesMax)
      if (state.links !== undefined) await addLinks(scrape, state.links)
    }
    addTraffic(scrape, traffic)
    if (snapshot.bucket !== undefined) addBucket(scrape, snapshot.bucket)
    if (snapshot.broadcasts !== undefined) addBroadcasts(scrape, snapshot.broadcasts)
    if (snapshot.requests !== undefined) addRequests(scrape, await snapshot.requests())
    if (snapshot.memory !== undefined) addMemory(scrape, snapshot.memory)
    addGauge(scrape, 'meshmq_warnings', 'Warnings in the response of /readyz', warnings)
    addGauge(scrape, 'meshmq_connections', 'Client connections on this node', connections)
    addCounter(scrape, 'meshmq_failed_logins_total', 'Rejected logins of clients and HTTP requests', failedLogins)
    const issuers = (snapshot.issuers ?? []).map(
      ({ name, isFailing }) => [{ issuer: name }, Number(isFailing)] as const,
    )
    addGauges(scrape, 'meshmq_issuer_failing', "1 if a provider's keys cannot be fetched or used", issuers)
    for (const [name, adapter] of Object.entries(adapters)) {
      addGauge(
        scrape,
        `meshmq_${snakeCase(name)}_connections`,
        `Connections on the ${name} port of this node`,
        adapter.connections,
      )
    }
    if (clockAheadMs !== undefined) {
      const help = "How far this machine's clock is ahead of the other members' clocks"
      addGauge(scrape, 'meshmq_clock_ahead_seconds', help, clockAheadMs / 1_000)
    }
    if (certificateEnds !== undefined) {
      const help = 'When the certificate of this node or one of its CAs expires, in seconds since 1970'
      addGauge(scrape, 'meshmq_certificate_expiration_timestamp_seconds', help, certificateEnds.getTime() / 1_000)
    }
    await addProcess(scrape, descriptors)
    this.#utilization.addTo(scrape, raft[0]?.isLeader ? 'leader' : raft[0]?.isVoter ? 'follower' : 'learner')
    addLoopDelays(scrape, await this.#stall.take())
    return (await textOf(scrape)) + (await textOf(this.#registry))
  }
}

/** Yields between metrics, because a metric with a thousand series takes about a millisecond to render. */
async function textOf(registry: Registry): Promise<string> {
  let text = ''
  for (const { name } of registry.getMetricsAsArray()) {
    text += `${await registry.getSingleMetricAsString(name)}\n`
    await nextTurn(systemClock)
  }
  return text
}

function addTotals(registry: Registry, totals: Readonly<Totals>): void {
  const counter = (name: string, help: string, value: number) =>
    addCounter(registry, `meshmq_messages_${name}_total`, help, value)
  counter('published', 'Messages that the cluster accepted', totals.published)
  counter('routed', 'Message copies routed to queues', totals.routedCopies)
  counter('unroutable', 'Published messages that matched no binding', totals.unroutable)
  counter('unroutable_dropped', 'Messages accepted and dropped because they matched no binding', totals.unroutable)
  counter('delivered', 'Deliveries to consumers, including redeliveries', totals.delivered)
  counter('redelivered', 'Deliveries of a message after its first one', totals.redelivered)
  counter('acknowledged', 'Deliveries that were acknowledged', totals.acked)
  counter('released', 'Deliveries returned to their queues by a nack', totals.released)
  counter('rejected', 'Deliveries that were rejected without redelivery', totals.rejected)
  counter('failed', 'Deliveries that failed through a nack or a consumer timeout', totals.failed)
  counter('failed_often', 'Messages that failed 20 times in a queue without maxAttempts', totals.failedOften)
  counter('duplicate', 'Messages dropped by deduplication', totals.duplicates)
  counter('redriven', 'Dead letters that were redriven', totals.redriven)
  counter('moved', 'Messages that operators moved to another queue', totals.moved)
}

function addLimits(registry: Registry, limits: readonly LimitUsage[]): void {
  const samples = (field: 'limit' | 'used') => limits.map((each): Sample => [{ limit: each.name }, each[field]])
  addGauges(registry, 'meshmq_limit', 'Limits of the cluster that operators can set', samples('limit'))
  addGauges(registry, 'meshmq_limit_used', 'Present use of each limit, in the unit of the limit', samples('used'))
}

function addQuotas(registry: Registry, quotas: readonly QuotaInUse[]): void {
  const samples = (field: 'limit' | 'used') =>
    quotas.map((each): Sample => [{ user: each.user, quota: each.quota }, each[field]])
  addGauges(registry, 'meshmq_user_quota', 'Quotas that are set for users', samples('limit'))
  addGauges(registry, 'meshmq_user_quota_used', 'Present use of each quota that is set', samples('used'))
}

function addShares(registry: Registry, customers: readonly Required<CustomerUsage>[]): void {
  const samples = (field: 'share' | 'used') =>
    customers.map((each): Sample => [{ user: userNameOf(each.principal), quota: each.quota }, each[field]])
  addGauges(registry, 'meshmq_user_share', 'Share of the customer that has most of a quota', samples('share'))
  addGauges(registry, 'meshmq_user_share_used', 'Present use of the customer that has most of a quota', samples('used'))
}

function addSchedules(registry: Registry, { count, paused, problems }: ScheduleMetrics): void {
  addGauge(registry, 'meshmq_schedules', 'Schedules of the cluster', count)
  addGauge(registry, 'meshmq_schedules_paused', 'Schedules that somebody has paused', paused)
  addGauges(
    registry,
    'meshmq_schedules_with_problem',
    'Schedules that cannot run as they should, by problem',
    [...new Set(problems)].map((problem): Sample => [{ problem }, problems.filter((each) => each === problem).length]),
  )
}

function addTraffic(registry: Registry, traffic: TrafficMetrics): void {
  const { received, confirmed, refused, deadLettered, customers, clients, sendBudget } = traffic
  const counter = (name: string, help: string, value: number) =>
    addCounter(registry, `meshmq_messages_${name}_total`, help, value)
  counter('received', 'Messages that clients of this node published since its start', received)
  counter('confirmed', 'Messages that the cluster accepted from clients of this node', confirmed)
  counter('unroutable_returned', 'Messages rejected because they matched no binding', refused.get('Unroutable') ?? 0)
  const codes = [...new Set([...usualRejections, ...refused.keys()])].sort()
  addCounters(
    registry,
    'meshmq_messages_refused_total',
    'Messages from clients of this node that were rejected, by error code',
    codes.map((code) => [{ code }, refused.get(code) ?? 0]),
  )
  addCounters(
    registry,
    'meshmq_messages_dead_lettered_total',
    'Messages that became dead letters in the cluster since this node started',
    deathReasons.map((reason) => [{ reason }, deadLettered.get(reason) ?? 0]),
  )
  addCounter(
    registry,
    'meshmq_customer_dead_letters_deleted_total',
    'Dead letters that were deleted since this node started, because their customer had too many',
    customers.deadLettersDeleted,
  )
  addCounter(
    registry,
    'meshmq_customer_sessions_ended_total',
    "Sessions that were ended since this node started, because their stalled private queues filled a publisher's quota",
    customers.slowConsumersEnded,
  )
  addGauges(
    registry,
    'meshmq_client_connections',
    'Client connections on this node, by state',
    Object.entries(clients).map(([state, count]) => [{ state }, count]),
  )
  addCounters(
    registry,
    'meshmq_user_throttled_seconds_total',
    "Seconds in which a quota on rates has slowed or refused a user's identities at this node",
    Array.from(traffic.throttledSeconds ?? [], ([user, seconds]) => [{ user }, seconds]),
  )
  addGauge(registry, 'meshmq_unsent_bytes', 'Bytes that clients of this node have not read yet', sendBudget.bytes)
  addGauge(
    registry,
    'meshmq_unsent_budget_bytes',
    'Unsent bytes from which slow clients must wait',
    sendBudget.bytesMax,
  )
  const help = 'Listeners that were disconnected because the budget for unsent bytes was full'
  addCounter(registry, 'meshmq_listeners_dropped_total', help, sendBudget.dropped)
}

function addBroadcasts(registry: Registry, { sent, delivered, missed, listeners, patterns }: BroadcastMetrics): void {
  const counter = (name: string, help: string, value: number) =>
    addCounter(registry, `meshmq_broadcasts_${name}_total`, help, value)
  counter('sent', 'Broadcasts that clients of this node sent', sent)
  counter('delivered', 'Broadcasts passed to listeners on this node, once per listener', delivered)
  counter('missed', 'Broadcasts that listeners on this node may have missed, once per listener', missed)
  addGauge(registry, 'meshmq_broadcast_listeners', 'Listeners for broadcasts on this node', listeners)
  addGauge(registry, 'meshmq_broadcast_patterns', 'Different patterns of the listeners on this node', patterns)
}

function addRaft(registry: Registry, groups: readonly RaftMetrics[]): void {
  const samples = (value: (group: RaftMetrics) => number | undefined): Sample[] =>
    groups.flatMap((group): Sample[] => {
      const sample = value(group)
      return sample === undefined ? [] : [[raftLabels(group), sample]]
    })
  const gauge = (name: string, help: string, value: (group: RaftMetrics) => number | undefined) =>
    addGauges(registry, `meshmq_raft_${name}`, help, samples(value))
  gauge('term', "Raft's current term", (group) => group.term)
  gauge('commit_index', 'Last log index known to be committed', (group) => group.commitIndex)
  gauge('applied_index', 'Last log index applied to the state', (group) => group.appliedIndex)
  gauge('is_leader', '1 on the leader', (group) => Number(group.isLeader))
  gauge('is_voter', '1 while this node counts in elections and commits', (group) => Number(group.isVoter))
  gauge('spare_voters', 'How many more voters may fail, as this node sees them', (group) => group.spareVoters)
  gauge('first_index', 'First log index that is retained', (group) => group.firstIndex)
  gauge('checkpoint_index', 'Log index of the newest checkpoint', (group) => group.checkpointIndex)
  gauge('in_doubt', '1 while this node may have lost Raft state and is excluded from quorums', (group) =>
    Number(group.doubt !== 0),
  )
  addGauges(
    registry,
    'meshmq_raft_peer_lag_entries',
    "Entries of the leader's log that a peer is not known to hold; only on the leader",
    groups.flatMap((group) =>
      group.peers.map(({ id, lagEntries }): Sample => [{ ...raftLabels(group), peer: id }, lagEntries]),
    ),
  )
  const elections = 'Elections that this node started'
  addCounters(
    registry,
    'meshmq_raft_elections_total',
    elections,
    samples(({ electionsTotal }) => electionsTotal),
  )
}

function addStorage(registry: Registry, storage: StorageMetrics): void {
  const { diskFreeBytes } = storage
  addGauge(registry, 'meshmq_wal_segments', 'Segment files of the log', storage.segments)
  addGauge(registry, 'meshmq_checkpoint_bytes', 'Size of the newest checkpoint', storage.checkpointBytes)
  addCounter(registry, 'meshmq_checkpoints_total', 'Checkpoints that this node made', storage.checkpointsTotal)
  addCounter(registry, 'meshmq_installs_total', "Leaders' checkpoints that this node installed", storage.installsTotal)
  addGauge(registry, 'meshmq_bodies_missing', 'Log entries whose message bodies are missing', storage.missingBodies)
  const repaired = 'Missing log entries that this node restored from a peer'
  addCounter(registry, 'meshmq_bodies_repaired_total', repaired, storage.repairedBodiesTotal)
  addStreamPages(registry, storage.streamPages)
  const { passes, uncleanable } = storage.cleaner
  addCounter(registry, 'meshmq_cleaner_passes_total', 'Passes over compacted partitions that this node led', passes)
  addGauge(
    registry,
    'meshmq_cleaner_uncleanable_partitions',
    'Compacted partitions whose last pass failed',
    uncleanable,
  )
  if (storage.journal !== undefined) addJournal(registry, storage.journal)
  addGauge(registry, 'meshmq_disk_full', '1 while publishes are refused for lack of space', Number(storage.diskFull))
  if (diskFreeBytes !== undefined) addGauge(registry, 'meshmq_disk_free_bytes', 'Free space of the disk', diskFreeBytes)
}

function addJournal(registry: Registry, journal: NonNullable<StorageMetrics['journal']>): void {
  addGauge(registry, 'meshmq_journal_bytes', "Disk space of this node's journal", journal.bytes)
  addGauge(registry, 'meshmq_journal_age_seconds', 'How far back the journal reaches', journal.ageMs / 1_000)
  const lost = 'Blocks of the journal that were lost to a slow, failing or damaged disk'
  addCounter(registry, 'meshmq_journal_blocks_lost_total', lost, journal.lostBlocksTotal)
  const skipped = 'Messages that the journal finds only by their message ids'
  addCounter(registry, 'meshmq_journal_ids_skipped_total', skipped, journal.skippedIdsTotal)
}

function addMemory(registry: Registry, { alarm, liveBytes, limitBytes }: MemoryStatus): void {
  const help = "The level of the cluster's memory alarm: 0 none, 1 high, 2 critical"
  addGauge(registry, 'meshmq_memory_alarm', help, memoryLevels.indexOf(alarm))
  if (liveBytes === undefined || limitBytes === undefined) return
  addGauge(registry, 'meshmq_heap_live_bytes', 'Size of the heap after the last full garbage collection', liveBytes)
  addGauge(registry, 'meshmq_heap_limit_bytes', 'Size that the heap may reach', limitBytes)
}

function raftLabels({ group, incarnation }: RaftMetrics): { group: string; incarnation: string } {
  return { group: String(group), incarnation: String(incarnation) }
}
