/** Faults of a run: which kinds there are, how often each begins, and how long it lasts. */
import type { Random } from '../support/random.ts'

/** Most bugs show during elections, and these faults cause elections. */
const leaderFaults = ['isolateLeader', 'crashLeader', 'pauseLeader'] as const

export interface Fault<Kind extends string> {
  readonly kind: Kind
  /** Mean interval between two such faults. */
  readonly everyMs: number
  /** Mean duration of one fault. */
  readonly lastsMs: number
}

export interface Rates {
  /** The most kinds of fault in one run, not counting one leader fault. */
  readonly most: number
  /** Chance that a leader fault is added to the other faults. */
  readonly leaderChance: number
  readonly everyMs: readonly number[]
}

/** Draws a few faults with rates of their own. */
export function drawFaults<Kind extends string>(
  random: Random,
  kinds: readonly (Kind | (typeof leaderFaults)[number])[],
  { most, leaderChance, everyMs }: Rates,
): Fault<Kind | (typeof leaderFaults)[number]>[] {
  const wanted = random.below(most + 1)
  const drawn = new Set(random.shuffled(kinds).slice(0, wanted))
  if (wanted === 0 || random.chance(leaderChance)) drawn.add(random.pick(leaderFaults))
  return [...drawn].map((kind) => {
    const pauseMs = random.pick(everyMs)
    // Shorter than the interval, so that the cluster makes progress between faults and has data to lose.
    return { kind, everyMs: pauseMs, lastsMs: pauseMs * random.pick([0.02, 0.2, 0.5, 0.8]) }
  })
}
