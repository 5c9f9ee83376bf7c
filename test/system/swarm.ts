/**
 * The parameters that a seed draws for its run: a few kinds of fault with rates of their own, and a workload (swarm
 * testing; see test/sim/swarm.ts).
 *
 * Later draws decide only when a fault occurs and which process it hits.
 */
import { type DiskLatency, fastDisk } from '../simulation/disk.ts'
import { drawFaults, type Fault } from '../simulation/fault.ts'
import type { Random } from '../support/random.ts'
import type { Conditions } from './network.ts'

/** Faults that begin at random times and last for a while. */
export const faultKinds = [
  'isolateOne',
  'isolateLeader',
  'halves',
  'oneWay',
  'breakPeers',
  'breakClient',
  'cutClient',
  'storm',
  'crashOne',
  'crashLeader',
  'crashAll',
  'powerLoss',
  'pauseOne',
  'pauseLeader',
  'stopOne',
  'rollingRestart',
  'slowDisk',
  'diskError',
  'wallJump',
  'wipeOne',
  'damageOne',
  'corruptLive',
  'fillDisk',
  'removeOne',
  'transfer',
  'crashClient',
  'pauseClient',
] as const
/** Members change by themselves only in a cluster that stores addresses, so these are drawn only without an upgrade. */
const memberFaultKinds = ['leaveOne', 'moveOne'] as const
export type FaultKind = (typeof faultKinds | typeof memberFaultKinds)[number]

/** Chances that a node is crashed or isolated at each critical moment. */
export interface CriticalFaults {
  readonly sentVote: number
  readonly writing: number
  readonly elected: number
  readonly acknowledged: number
  /** A leader that has just written a raise of the machine version to its log. */
  readonly raised: number
}

/**
 * The program of a node: the present one, the present one limited to the previous release's machine version, or that
 * release.
 */
export const releases = ['present', 'heldBack', 'released'] as const
export type Release = (typeof releases)[number]

/** How a cluster is upgraded from the previous release to the present one. */
export interface Upgrade {
  /** The first program of each node. */
  readonly first: readonly Release[]
  /** How long operators hold the cluster back, so that they can return to the old release. */
  readonly heldMs: number
  /** Mean interval between two changes of a node's program during that time. */
  readonly changeEveryMs: number
  /** Mean interval between two mistakes later on, each of which installs an old release. */
  readonly mistakeEveryMs: number
  /** When a new node joins; undefined: no node joins. */
  readonly joinsAfterMs: number | undefined
  /** True: an operator runs `cluster upgrade`. False: the cluster raises its version by itself after `raiseAfterMs`. */
  readonly byOperator: boolean
  readonly raiseAfterMs: number
}

/** The checks that can follow the fault phase (final-checks/). */
export const finalCheckKinds = [
  'calm',
  'rejoin',
  'deadLeader',
  'deadClients',
  'reconnect',
  'deadConsumers',
  'install',
] as const
export type FinalCheckKind = (typeof finalCheckKinds)[number]

export interface Work {
  readonly publishers: number
  readonly publishesPerSecond: number
  /** The most publishes in one burst. */
  readonly burstMax: number
  readonly bodyBytesMax: number
  readonly publishTimeoutMs: number
  /** The patterns of each queue that exists throughout the run. */
  readonly queues: readonly (readonly string[])[]
  readonly consumersPerQueue: number
  readonly prefetch: number
  readonly visibilityTimeoutMs: number
  readonly handleMsMax: number
  readonly nackChance: number
  readonly nackDelayMsMax: number
  readonly rejectChance: number
  /** Chance that a consumer settles a message only after its visibility timeout has requeued it. */
  readonly lateChance: number
  readonly exclusives: number
  readonly requesters: number
  readonly requestsPerSecond: number
  readonly admins: number
  /** Clients that poll a queue for messages. */
  readonly receiversPerQueue: number
  /** One client sets the visibility timeouts of queues, and consumers use these timeouts. */
  readonly hasTuner: boolean
}

export interface Swarm {
  readonly nodes: number
  /** False: faults begin while the cluster bootstraps and the queues are declared. */
  readonly bootstrapsFirst: boolean
  readonly faultMs: number
  readonly conditions: Conditions
  readonly disk: DiskLatency
  readonly faults: readonly Fault<FaultKind>[]
  readonly criticalFaults: CriticalFaults
  readonly downMs: readonly [low: number, high: number]
  readonly tickMs: number
  /** Undefined: the default. */
  readonly electionTimeoutMs?: number | undefined
  /** Undefined: the default. */
  readonly vanishedAfterMs?: number | undefined
  readonly nodeGraceMs: number
  readonly sessionLeaseMs: number
  readonly detachGraceMs: number
  readonly leaderlessCloseMs: number
  readonly cacheBytesMax: number
  readonly segmentBytes: number
  readonly checkpointBytes: number
  readonly trailingLogBytesMax: number
  readonly clockSkew: number
  readonly work: Work
  readonly finalCheck: FinalCheckKind
  /** Undefined: all nodes always run the present program. */
  readonly upgrade: Upgrade | undefined
}

/** Topics of all publishers. */
export const topics = ['a.x', 'a.y', 'b.x', 'c'] as const

/** The fraction of runs in which the cluster is upgraded. */
const upgradeChance = 0.4
/** The fraction of the other runs that has each kind of member fault. */
const memberFaultChance = 0.25
/** The fraction of the runs without member faults that get further damage. */
const damageChance = 0.3

/** The parameters that each final check needs. Without them it would take long, or prove nothing. */
const finalCheckSettings: Readonly<
  Record<FinalCheckKind, (swarm: Omit<Swarm, 'upgrade'>) => Partial<Omit<Swarm, 'upgrade'>>>
> = {
  calm: () => ({}),
  rejoin: () => ({}),
  deadLeader: () => ({}),
  deadClients: () => ({ sessionLeaseMs: 3_000 }),
  reconnect: () => ({ detachGraceMs: 1_000 }),
  deadConsumers: ({ work }) => ({
    sessionLeaseMs: 60_000,
    work: { ...work, visibilityTimeoutMs: 30_000, lateChance: 0 },
  }),
  install: ({ work }) => ({
    checkpointBytes: 4_096,
    trailingLogBytesMax: 0,
    leaderlessCloseMs: 5_000,
    work: { ...work, publishTimeoutMs: 30_000 },
  }),
}

export function drawSwarm(random: Random): Swarm {
  const drawn = drawAny(random)
  const swarm = { ...drawn, work: { ...drawn.work, receiversPerQueue: random.pick([0, 0, 1]) } }
  const upgrade = random.chance(upgradeChance) ? drawUpgrade(random, swarm) : undefined
  const hasTuner = random.chance(upgrade === undefined ? 0.1 : 0.7)
  const work = { ...swarm.work, hasTuner }
  const criticalFaults = { ...swarm.criticalFaults, raised: upgrade === undefined ? 0 : random.pick([0, 0.5, 1]) }
  const members = upgrade === undefined && swarm.faults.length > 0 && drawMemberFaults(random, swarm)
  return { ...swarm, ...finalCheckSettings[swarm.finalCheck]({ ...swarm, work }), upgrade, criticalFaults, ...members }
}

/**
 * Adds faults that are rare otherwise. The fault budget refuses most damage that is drawn beside other faults, and all of it
 * while a member changes. And a leader raises the machine version only while it reaches all members.
 */
export function withRareFaults(swarm: Swarm, random: Random): Swarm {
  const { faults } = swarm
  const hasMemberFault = faults.some(({ kind }) => memberFaultKinds.some((each) => each === kind))
  if (faults.length === 0 || hasMemberFault) return swarm
  const kinds = random.chance(damageChance) ? [random.pick(['damageOne', 'damageOne', 'corruptLive'] as const)] : []
  return {
    ...swarm,
    faults: [...faults, ...kinds.map((kind) => ({ kind, everyMs: 2_000, lastsMs: 0 }))],
    criticalFaults: { ...swarm.criticalFaults, raised: random.pick([0.5, 1, 1]) },
  }
}

function drawMemberFaults(
  random: Random,
  { faults }: Pick<Swarm, 'faults'>,
): Pick<Swarm, 'faults' | 'vanishedAfterMs'> {
  const kinds = memberFaultKinds.filter(() => random.chance(memberFaultChance))
  const drawn = kinds.map((kind) => ({ kind, everyMs: random.pick([1_500, 4_000]), lastsMs: 0 }))
  return { faults: [...faults, ...drawn], vanishedAfterMs: 3_000 }
}

function drawUpgrade(random: Random, { nodes, faultMs }: Pick<Swarm, 'nodes' | 'faultMs'>): Upgrade {
  const byOperator = random.chance(0.5)
  const first = Array.from({ length: nodes }, () => random.pick(releases))
  // At least one node holds the cluster back from the beginning.
  first[random.below(nodes)] = random.pick(['heldBack', 'released'])
  return {
    first,
    heldMs: random.chance(0.15) ? Number.POSITIVE_INFINITY : random.between(0, 0.6 * faultMs),
    changeEveryMs: random.pick([1_000, 3_000]),
    mistakeEveryMs: random.pick([3_000, 10_000]),
    joinsAfterMs: nodes > 1 && random.chance(0.3) ? random.between(0, faultMs) : undefined,
    byOperator,
    raiseAfterMs: byOperator ? 3_600_000 : random.pick([500, 2_000]),
  }
}

function drawAny(random: Random): Omit<Swarm, 'upgrade'> {
  const work = drawWork(random)
  const nodes = random.chance(0.03) ? 1 : random.pick([3, 3, 3, 5])
  // Some runs have no faults at all. The leader must then never change.
  const isFaultFree = random.chance(0.04)
  const noCriticalFaults: CriticalFaults = { sentVote: 0, writing: 0, elected: 0, acknowledged: 0, raised: 0 }
  return {
    nodes,
    bootstrapsFirst: random.chance(0.85) || isFaultFree,
    faultMs: random.between(6_000, 16_000),
    conditions: drawConditions(random),
    disk: drawDisk(random),
    faults: isFaultFree
      ? []
      : drawFaults(random, faultKinds, { most: 4, leaderChance: 0.5, everyMs: [800, 2_000, 5_000] }),
    criticalFaults: isFaultFree ? noCriticalFaults : drawCriticalFaults(random),
    downMs: random.pick([[5, 50] as const, [50, 600] as const, [500, 4000] as const]),
    tickMs: 50,
    nodeGraceMs: random.pick([500, 2_000, 10_000]),
    sessionLeaseMs: random.pick([3_000, 60_000, 60_000]),
    detachGraceMs: random.pick([0, 100, 1_000]),
    leaderlessCloseMs: random.pick([1_000, 5_000]),
    cacheBytesMax: random.pick([0, 2_000, 64 * 1024 * 1024]),
    // Where messages are large, an entry holds up to 256 KiB of frames. Some entries then need larger segments.
    segmentBytes: 96 * 1024,
    checkpointBytes: random.pick([4_096, 20_000, 100_000, 64 * 1024 * 1024]),
    trailingLogBytesMax: random.pick([0, 10_000, 256 * 1024 * 1024]),
    clockSkew: random.pick([0, 0.001, 0.05]),
    work,
    finalCheck: nodes === 1 ? 'calm' : random.pick(finalCheckKinds),
  }
}

function drawWork(random: Random): Work {
  const lateChance = random.pick([0, 0, 0.03])
  const allQueues = [['a.*'], ['#'], ['b.x', 'c'], ['a.x', 'b.*']] as const
  return {
    publishers: random.pick([1, 2, 3]),
    publishesPerSecond: random.pick([1, 3, 8]),
    burstMax: random.pick([1, 3, 12]),
    bodyBytesMax: random.pick([8, 200, 3_000]),
    publishTimeoutMs: random.pick([800, 5_000, 30_000]),
    queues: random.shuffled(allQueues).slice(0, random.pick([1, 2, 3])),
    consumersPerQueue: random.pick([1, 1, 2]),
    prefetch: random.pick([1, 5, 100]),
    visibilityTimeoutMs: random.pick(lateChance > 0 ? [700, 3_000] : [700, 3_000, 30_000]),
    handleMsMax: random.pick([0, 20, 400]),
    nackChance: random.pick([0, 0, 0.1]),
    nackDelayMsMax: random.pick([0, 300, 2_000]),
    rejectChance: random.pick([0, 0, 0.05]),
    lateChance,
    exclusives: random.pick([0, 0, 1]),
    requesters: random.pick([0, 0, 1, 2]),
    requestsPerSecond: random.pick([1, 5]),
    admins: random.pick([0, 0, 1]),
    receiversPerQueue: 0,
    hasTuner: false,
  }
}

function drawConditions(random: Random): Conditions {
  const low = random.pick([0.05, 0.3, 2])
  return {
    delayMs: [low, low * random.pick([1.5, 5, 20])],
    spikeChance: random.pick([0, 0, 0.005, 0.05]),
    spikeMs: random.pick([20, 300]),
  }
}

function drawDisk(random: Random): DiskLatency {
  if (random.chance(0.3)) return fastDisk
  const low = random.pick([0.05, 0.3, 2])
  return {
    syncMs: [low, low * random.pick([2, 10])],
    stallChance: random.pick([0, 0, 0.01]),
    stallMs: random.pick([50, 500]),
  }
}

function drawCriticalFaults(random: Random): CriticalFaults {
  const rarely = () => random.pick([0, 0, 0.05, 0.2])
  return {
    sentVote: rarely(),
    writing: random.pick([0, 0, 0.002, 0.01]),
    elected: rarely(),
    acknowledged: random.pick([0, 0, 0.002, 0.01]),
    raised: 0,
  }
}
