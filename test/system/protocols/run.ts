/**
 * One run of the whole-system simulator in which the nodes run their real adapters, and clients of Kafka, Redis, SQS, SNS
 * and the SDK use the same names. Upgrades have a bucket and a link in use.
 *
 * These runs have seeds of their own, so that a new operation here changes no recorded seed of the other runs.
 */
import { SimulatedBucket } from '../../bucket/simulated.ts'
import type { RunOptions, RunResult } from '../../simulation/result.ts'
import { Random } from '../../support/random.ts'
import { noFeatures } from '../features.ts'
import { type RunCounts, runSeed } from '../run.ts'
import { damageSegments } from '../segment-damage.ts'
import type { Swarm } from '../swarm.ts'
import { audit, streamReader } from './audit.ts'
import { tableWriter } from './compaction.ts'
import type { ProtocolCounts } from './coverage.ts'
import { flowWorker } from './flows.ts'
import { History } from './history.ts'
import { kafkaMember, kafkaProducer, kafkaTransactor } from './kafka.ts'
import { drawStalls, longScripter, stallTrial } from './long-scripts.ts'
import { nameSharer } from './new-names.ts'
import { checkClaim, linkRunner, offloadingWriter } from './offloading.ts'
import { simulatePlatform } from './platform.ts'
import { installationsWithAdapters } from './programs.ts'
import { purgeTrial } from './purge.ts'
import { redisExpirer, redisMember, redisScripter, redisWorker, redisWriter } from './redis.ts'
import { actorOf } from './role.ts'
import { deadLetterWriter, sdkWorker, sdkWriter } from './sdk.ts'
import { snsPublisher, sqsReceiver, sqsSender } from './sqs.ts'
import { batchSharer } from './stored-batches.ts'

const roles = {
  kafkaProducer,
  kafkaTransactor,
  kafkaMember,
  otherKafkaMember: kafkaMember,
  redisWriter,
  redisWorker,
  redisMember,
  redisExpirer,
  sqsSender,
  sqsReceiver,
  otherSqsReceiver: sqsReceiver,
  sdkWriter,
  sdkWorker,
  deadLetterWriter,
  nameSharer,
  streamReader,
  batchSharer,
}
/** Each run leaves some roles out, since the calls of one role can hide a bug from another. */
const ROLE_CHANCE = 0.7
/** One seed in this many may have a publisher of SNS. */
const SNS_SEEDS = 4
/** One seed in this many may have a compacted topic. */
const TABLE_SEEDS = 5
/** One seed in this many may have flows. */
const FLOW_SEEDS = 6
/** One seed in this many may have Redis scripts. */
const SCRIPT_SEEDS = 7
/** One seed in this many may have long scripts during the faults. */
const LONG_SCRIPT_SEEDS = 8
/** One seed in this many, beginning with seed 1, ends with a long script on the healed cluster. */
const STALL_TRIAL_SEEDS = 4
/** One seed in this many damages segment files, at these mean intervals. */
const DAMAGE_SEEDS = 3
const DAMAGE_EVERY_MS = 700

export async function runProtocolSeed(
  seed: number,
  options: RunOptions = {},
): Promise<RunResult<RunCounts & ProtocolCounts>> {
  const random = new Random(seed).fork().fork()
  const history = new History()
  const store = new SimulatedBucket()
  const result = await runSeed(seed, options, undefined, {
    installations: await installationsWithAdapters(store),
    features: noFeatures,
    adjust,
    setUp: (scheduler) => simulatePlatform(scheduler, random.fork()),
    disturb({ workload, shared, network, nodes }) {
      const isActive = () => {
        history.isUpgraded ||= shared.isUpgraded()
        return shared.isBusy
      }
      const damage = () => {
        if (!shared.isBusy) return
        if (damageSegments(nodes, random)) history.counts.damagedSegments++
        network.scheduler.after(random.exponential(DAMAGE_EVERY_MS), damage)
      }
      if (seed % DAMAGE_SEEDS === 0) network.scheduler.after(DAMAGE_EVERY_MS, damage)
      const rare = {
        ...(seed % SNS_SEEDS === 0 && { snsPublisher }),
        ...(seed % TABLE_SEEDS === 0 && { tableWriter }),
        ...(seed % FLOW_SEEDS === 0 && { flowWorker }),
        ...(seed % SCRIPT_SEEDS === 0 && { redisScripter }),
        ...(seed % LONG_SCRIPT_SEEDS === 0 && { longScripter }),
      }
      if (seed % LONG_SCRIPT_SEEDS === 0) drawStalls(nodes, random.fork(), 700)
      const isUpgrading = nodes.some((node) => node.release !== 'present')
      const bucketRoles = isUpgrading ? { offloadingWriter, linkRunner } : {}
      for (const [name, role] of Object.entries({ ...roles, ...rare, ...bucketRoles })) {
        if (!(name in bucketRoles) && !random.chance(ROLE_CHANCE)) continue
        const onFailure = ({ message }: Error) => {
          history.counts.failedCalls++
          network.trace.note('failed', name, message)
        }
        const everyMs = random.pick([300, 1_000])
        workload.startGuest(name, actorOf(role, history, { everyMs, isActive, servers: shared.servers, onFailure }))
      }
    },
    async check(cluster) {
      await checkClaim(store, history, cluster)
      await audit(history, cluster)
      if (!cluster.shared.isUpgraded()) return
      // In every other trial the leader is the fastest node, which is the hardest case for locks.
      if (seed % STALL_TRIAL_SEEDS === 1) await stallTrial(history, cluster, seed % (2 * STALL_TRIAL_SEEDS) === 1)
      await purgeTrial(cluster)
    },
  })
  history.counts.offloadedSegments = store.segmentKeys.length
  return { ...result, counts: { ...result.counts, ...history.counts } }
}

/** Keeps the faults, and reduces the usual workload to light traffic on a queue that gets none of the shared messages. */
function adjust({ work, ...swarm }: Swarm): Swarm {
  const light = { publishers: 1, publishesPerSecond: 1, queues: [['a.*']], exclusives: 0, requesters: 0, admins: 0 }
  return {
    ...swarm,
    work: { ...work, ...light, receiversPerQueue: 0, rejectChance: 0, hasTuner: false },
    finalCheck: 'calm',
  }
}
