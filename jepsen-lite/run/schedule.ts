/**
 * Plans the faults of a run. The seed alone decides, before the start, so that a run can be repeated. Faults come in
 * episodes. In an episode, several faults of different nemeses may overlap. Between episodes there are quiet periods in
 * which the cluster must recover. A quiet period at the start shows that the cluster works at all, and one at the end
 * that it has recovered before the heal.
 */
import type { Fault, Nemesis } from '../nemesis.ts'
import type { Random } from '../random.ts'
import type { PlannedFault } from './result.ts'

export interface ScheduledFault extends PlannedFault {
  readonly fault: Fault
}

/** The part of the run without faults at the start and at the end. QUIET_EDGE_MS_MAX limits each, in milliseconds. */
const QUIET_SHARE = 0.12
const QUIET_EDGE_MS_MAX = 5_000
/**
 * The planned quiet period between two episodes (groups of overlapping faults). It lasts longer if the cluster has not
 * recovered by then.
 */
const QUIET_MS_MIN = 700
const QUIET_MS_MAX = 4_000
/** The probability of adding another overlapping fault to an episode. It is drawn again after each added fault. */
const OVERLAP_CHANCE = 0.4
const OVERLAP_MAX = 4
/** A fault is left out if the end of the run would cut it shorter than this. */
const SHORTEST_MS = 500

export function planSchedule(
  random: Random,
  nemeses: readonly Nemesis[],
  nodes: readonly string[],
  durationMs: number,
): ScheduledFault[] {
  if (nemeses.length === 0) return []
  const edgeMs = Math.min(durationMs * QUIET_SHARE, QUIET_EDGE_MS_MAX)
  const endMs = durationMs - edgeMs
  const rotation = new ShuffledRoundRobin(nemeses, random.fork('turns'))
  const rng = random.fork('episodes')
  const planned: ScheduledFault[] = []
  let atMs = edgeMs
  while (atMs < endMs - SHORTEST_MS) {
    let episodeEndMs = atMs
    let beginMs = atMs
    const inEpisode = new Set<Nemesis>()
    for (const nemesis of rotation.take(sizeOf(rng, nemeses.length))) {
      // An episode uses a nemesis only once: two overlapping faults of one nemesis would just be a longer one.
      if (inEpisode.has(nemesis)) continue
      inEpisode.add(nemesis)
      if (beginMs >= endMs - SHORTEST_MS) break
      const fault = nemesis.draw(random.fork(`fault/${planned.length}`), nodes)
      const holdMs = Math.min(fault.holdMs, Math.floor(endMs - beginMs))
      const at = Math.round(beginMs)
      planned.push({ number: planned.length, atMs: at, holdMs, nemesis: nemesis.name, name: fault.name, fault })
      episodeEndMs = Math.max(episodeEndMs, beginMs + holdMs)
      // The next fault begins at a random time during this one, perhaps at once.
      beginMs += rng.next() * holdMs
    }
    atMs = episodeEndMs + rng.between(QUIET_MS_MIN, QUIET_MS_MAX)
  }
  return planned
}

/** Groups the faults whose planned times overlap. */
export function episodesOf(schedule: readonly ScheduledFault[]): ScheduledFault[][] {
  const episodes: ScheduledFault[][] = []
  let endMs = Number.NEGATIVE_INFINITY
  for (const fault of schedule) {
    if (fault.atMs > endMs) episodes.push([])
    episodes.at(-1)!.push(fault)
    endMs = Math.max(endMs, fault.atMs + fault.holdMs)
  }
  return episodes
}

function sizeOf(rng: Random, nemeses: number): number {
  let size = 1
  while (size < Math.min(nemeses, OVERLAP_MAX) && rng.chance(OVERLAP_CHANCE)) size++
  return size
}

/**
 * Returns the nemeses in random order. Each comes once before any is repeated, so a long enough run uses all of them.
 */
class ShuffledRoundRobin {
  readonly #nemeses: readonly Nemesis[]
  readonly #random: Random
  #left: Nemesis[] = []

  constructor(nemeses: readonly Nemesis[], random: Random) {
    this.#nemeses = nemeses
    this.#random = random
  }

  take(count: number): Nemesis[] {
    const taken: Nemesis[] = []
    while (taken.length < count) {
      if (this.#left.length === 0) this.#left = this.#random.shuffle(this.#nemeses)
      taken.push(this.#left.pop() as Nemesis)
    }
    return taken
  }
}
