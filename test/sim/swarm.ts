/**
 * The parameters that a seed draws for its run (swarm testing). Each seed enables only a few kinds of fault, with rates
 * of their own: runs with all faults at once keep visiting the same states, while rare combinations of a few faults
 * reach unusual ones.
 *
 * Later draws decide only when a fault occurs and which node it hits.
 */
import type { DiskLatency } from '../simulation/disk.ts'
import { drawFaults, type Fault } from '../simulation/fault.ts'
import type { Random } from '../support/random.ts'
import type { Conditions } from './network.ts'

/** Faults that begin at random times and last for a while. */
export const faultKinds = [
  'isolateOne',
  'isolateLeader',
  'halves',
  'oneWay',
  'mute',
  'deafen',
  'bridge',
  'reset',
  'storm',
  'crashOne',
  'crashLeader',
  'crashMany',
  'crashAll',
  'pauseOne',
  'pauseLeader',
  'stopOne',
  'slowDisk',
  'diskError',
  'falseRefusal',
  'wipeOne',
] as const
export type FaultKind = (typeof faultKinds)[number]

/** Chances that a node is crashed, or isolated for a while, at each critical moment. */
export interface CriticalFaults {
  /** Right after it has sent a vote. */
  readonly sentVote: number
  /** While a write to the disk is in flight. */
  readonly writing: number
  /** Right after it was elected: its first entry is written and sent, and has not arrived yet. */
  readonly elected: number
  /** A leader, right after the first commit of its term. */
  readonly firstCommit: number
  /** A leader, right after any other commit. */
  readonly committed: number
  /** Chance that the node is isolated rather than crashed. */
  readonly cutOff: number
  readonly cutOffMs: number
}

/** The checks that can follow the fault phase (final-check.ts). */
export const finalCheckKinds = ['none', 'rejoin', 'deafFollower', 'isolatedLeader', 'deadLeader', 'lostTerm'] as const
export type FinalCheckKind = (typeof finalCheckKinds)[number]

export interface Swarm {
  readonly nodes: number
  /** False: faults begin while the cluster is still bootstrapping. */
  readonly bootstrapsFirst: boolean
  /** The duration of the fault phase. */
  readonly faultMs: number
  readonly conditions: Conditions
  readonly disk: DiskLatency
  readonly faults: readonly Fault<FaultKind>[]
  readonly criticalFaults: CriticalFaults
  /** Downtime of a crashed process. */
  readonly downMs: readonly [low: number, high: number]
  readonly proposalsPerSecond: number
  /** The most proposals in one burst. */
  readonly burstMax: number
  readonly commandBytesMax: number
  readonly readsPerSecond: number
  /** Small limits make appends, windows, caches and segments fill up often. */
  readonly appendBytesMax: number
  readonly inflightBytesMax: number
  readonly cacheBytesMax: number
  readonly segmentBytes: number
  readonly clockSkew: number
  /** Mean interval between two checkpoints of a member, each followed by log compaction; 0: no checkpoints. */
  readonly checkpointEveryMs: number
  readonly finalCheck: FinalCheckKind
  /** Some entries block each member that applies them, and the run ends with a check of long-entries.ts instead. */
  readonly hasLongEntries: boolean
}

export function drawSwarm(random: Random): Swarm {
  const nodes = random.chance(0.04) ? 1 : random.pick([3, 3, 5])
  return {
    nodes,
    bootstrapsFirst: random.chance(0.9),
    faultMs: random.between(15_000, 22_000),
    conditions: drawConditions(random),
    disk: drawDisk(random),
    faults: drawFaults(random, faultKinds, { most: 3, leaderChance: 0.7, everyMs: [600, 1500, 4000] }),
    criticalFaults: drawCriticalFaults(random),
    downMs: random.pick([[1, 30] as const, [20, 400] as const, [200, 3000] as const]),
    proposalsPerSecond: random.pick([2, 5, 15]),
    burstMax: random.pick([1, 2, 8]),
    commandBytesMax: random.pick([8, 64, 600]),
    readsPerSecond: random.pick([0, 2, 10]),
    appendBytesMax: random.pick([1, 150, 1000, 256 * 1024]),
    inflightBytesMax: random.pick([200, 2000, 4 * 1024 * 1024]),
    cacheBytesMax: random.pick([500, 5000, 64 * 1024 * 1024]),
    segmentBytes: random.pick([8, 16, 64, 256]) * 1024,
    clockSkew: random.pick([0, 0.001, 0.05]),
    checkpointEveryMs: random.pick([0, 300, 1500, 6000]),
    finalCheck: nodes === 1 ? 'none' : random.pick(finalCheckKinds),
    hasLongEntries: random.fraction() >= 0.8,
  }
}

function drawConditions(random: Random): Conditions {
  const low = random.pick([0.05, 0.3, 2])
  return {
    delayMs: [low, low * random.pick([1.5, 5, 20])],
    spikeChance: random.pick([0, 0, 0.01, 0.1]),
    spikeMs: random.pick([20, 300, 3000]),
    dropChance: random.pick([0, 0, 0.01, 0.05, 0.2]),
    duplicateChance: random.pick([0, 0, 0.02, 0.2]),
    ordered: random.chance(0.5),
  }
}

function drawDisk(random: Random): DiskLatency {
  const low = random.pick([0.05, 0.3, 2])
  return {
    syncMs: [low, low * random.pick([2, 10])],
    stallChance: random.pick([0, 0, 0.01, 0.05]),
    stallMs: random.pick([50, 500]),
  }
}

function drawCriticalFaults(random: Random): CriticalFaults {
  const rarely = () => random.pick([0, 0.05, 0.3])
  return {
    sentVote: rarely(),
    writing: random.pick([0, 0, 0.002, 0.02]),
    elected: rarely(),
    firstCommit: rarely(),
    committed: random.pick([0, 0, 0, 0.002, 0.02]),
    cutOff: random.pick([0, 0.5, 0.5, 1]),
    cutOffMs: random.pick([30, 700, 2500]),
  }
}
