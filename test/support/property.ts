/**
 * fast-check with a fixed seed. CI runs the same cases every day, so a property only fails because of a change. To look
 * for new cases, set MESHMQ_PROPERTY_SEED to `random` or a number. A property that fails reports its seed and its path.
 *
 * A test that takes its number of runs from `runs` does a tenth of them, unless MESHMQ_RUNS is `all`.
 */
import { randomInt } from 'node:crypto'
import process from 'node:process'
import * as fc from 'fast-check'

const FIXED_SEED = 7
const { MESHMQ_PROPERTY_SEED: wanted, MESHMQ_RUNS: share } = process.env

if (share !== undefined && share !== 'all') throw new Error(`MESHMQ_RUNS is \`all\` or not set, not: ${share}`)

/** For minimum coverage that is only reached over all runs. */
export const hasAllRuns = share === 'all'

/** How many runs or seeds a random test takes now, if it takes `all` of them in `npm run check:full`. At least one. */
export function runs(all: number): number {
  return Math.ceil(hasAllRuns ? all : all / 10)
}

/** Like `runs`, for a test of which each run takes about a second. It does a thirtieth of them. */
export function fewRuns(all: number): number {
  return Math.ceil(hasAllRuns ? all : all / 30)
}

/** An exhaustive test takes every position, or every eleventh, since a prime fits no alignment. */
export const STRIDE = hasAllRuns ? 1 : 11

/** The positions that an exhaustive test takes now, `to` exclusive. */
export function* sweep(from: number, to: number): Generator<number> {
  for (let at = from; at < to; at += STRIDE) yield at
}

/** A test that counts its own seeds adds this number to each, so that a search reaches new ones there too. */
export const SEED_OFFSET = 1_000 * (wanted === 'random' ? randomInt(1_000_000) : Number(wanted ?? 0) % 1_000_000)

if (wanted !== 'random') {
  const seed = wanted === undefined ? FIXED_SEED : Number(wanted)
  if (!Number.isInteger(seed)) throw new Error(`MESHMQ_PROPERTY_SEED is not an integer: ${wanted}`)
  fc.configureGlobal({ ...fc.readConfigureGlobal(), seed })
}

export { fc }
