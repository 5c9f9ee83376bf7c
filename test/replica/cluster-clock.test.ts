import { expect, it } from 'vitest'
import { ClusterClock } from '../../node/replica/cluster-clock.ts'

const YEAR_MS = 365 * 24 * 3_600_000
const TRUE_MS = 1_700_000_000_000

/** The clock of a node with these other voters. `errors` are how far the clocks are ahead, this node's first. */
function scene(...errors: (number | undefined)[]) {
  const state = { nowMs: 5_000, errors, isVoter: true }
  const others = errors.slice(1).map((_, i) => `n${i + 1}`)
  const trueMs = () => TRUE_MS + state.nowMs
  const cluster = new ClusterClock({
    clock: { now: () => state.nowMs },
    wallNow: () => trueMs() + state.errors[0]!,
    isVoter: () => state.isVoter,
    others: () => others,
    offsetOf: (member) => {
      const error = state.errors[Number(member.slice(1))]
      return error === undefined ? undefined : TRUE_MS + error
    },
  })
  cluster.refresh()
  return { state, cluster, errorMs: () => cluster.now() - trueMs() }
}

it('A single wrong clock of three does not count, whichever it is', () => {
  for (const wrong of [YEAR_MS, -YEAR_MS]) {
    expect(scene(wrong, 0, 3).errorMs()).toBe(wrong > 0 ? 3 : 0)
    expect(scene(0, wrong, 3).errorMs()).toBe(wrong > 0 ? 3 : 0)
  }
})

it("A learner's wrong clock does not count beside a single voter", () => {
  const { state, errorMs } = scene(-YEAR_MS, 0)
  state.isVoter = false
  expect(errorMs()).toBe(0)
})

it('A jump of the own clock changes nothing, before the others have sent their time again', () => {
  const { state, errorMs } = scene(0, 0, 0)
  state.errors[0] = YEAR_MS
  state.nowMs += 100
  expect(errorMs()).toBe(0)
  state.errors[0] = 0
  expect(errorMs()).toBe(0)
})

it('The clock of a member that cannot be reached continues', () => {
  const { state, cluster, errorMs } = scene(0, 0, 0)
  state.errors = [YEAR_MS, 0, undefined]
  state.nowMs += 60_000
  cluster.refresh()
  expect(errorMs()).toBe(0)
})

it('Of two clocks the earlier one counts, and a node that is alone has its own', () => {
  expect(scene(YEAR_MS, 0).errorMs()).toBe(0)
  expect(scene(0, YEAR_MS).errorMs()).toBe(0)
  expect(scene(YEAR_MS).errorMs()).toBe(YEAR_MS)
})

it('The time is the earlier median of up to seven clocks, wherever the own one lies among them', () => {
  for (let count = 1; count <= 6; count++) {
    const others = [40, 10, 60, 30, 20, 50].slice(0, count)
    const medianOf = (errors: number[]) => errors.toSorted((a, b) => a - b)[(errors.length - 1) >> 1]
    for (let own = 5; own < 70; own += 10) {
      const { state, errorMs } = scene(own, ...others)
      expect(errorMs()).toBe(medianOf([own, ...others]))
      state.isVoter = false
      expect(errorMs()).toBe(medianOf(others))
    }
  }
})

it('The bounds need the clocks of a majority, and one wrong clock moves only the harmless one', () => {
  const errorsOf = (...errors: (number | undefined)[]) => {
    const { state, cluster } = scene(...errors)
    const bounds = cluster.bounds()
    return bounds && [bounds.earliestMs, bounds.latestMs].map((ms) => ms - TRUE_MS - state.nowMs)
  }
  expect(errorsOf(YEAR_MS, undefined, undefined)).toBeUndefined()
  expect(errorsOf(YEAR_MS, 0, undefined)).toEqual([0, YEAR_MS])
  expect(errorsOf(-YEAR_MS, 0, undefined)).toEqual([-YEAR_MS, 0])
  expect(errorsOf(YEAR_MS, 0, 3)).toEqual([3, 3])
  expect(errorsOf(YEAR_MS)).toEqual([YEAR_MS, YEAR_MS])
})
