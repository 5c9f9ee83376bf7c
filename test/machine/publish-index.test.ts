/** The index of publishes stays within its bounds, and what it answers stays true. */
import { expect, it } from 'vitest'
import { PublishIndex, ROWS_MAX, SESSION_ROWS_MAX } from '../../node/machine/base/publish-index.ts'
import { Machine } from '../../node/machine/index.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { Random } from '../support/random.ts'
import { bytesOf, restoredFrom } from './support/checkpoints.ts'

const QUIET = 1

/** One quiet session publishes now and then. Returns the session, sequence number and log index of each publish. */
function fill(publishes: PublishIndex, count: number, otherAt: (index: number) => number) {
  const sequences = new Map<number, number>()
  let largest = 0
  const all = Array.from({ length: count }, (_, i) => {
    const session = i % 10_000 === 0 ? QUIET : 2 + otherAt(i)
    const sequence = (sequences.get(session) ?? 0) + 1
    sequences.set(session, sequence + 2)
    publishes.add(session, sequence, i + 1)
    largest = Math.max(largest, publishes.size)
    return { session, sequence, index: i + 1 }
  })
  expect(largest).toBeLessThanOrEqual(ROWS_MAX)
  return all
}

const random = new Random(1)

it.each([
  ['one busy session', () => 0, () => true],
  ['500 busy sessions', () => random.uint32() % 500, () => true],
  ['sessions that publish once and end', (i: number) => i, (session: number) => session === QUIET],
])('keeps the exact entries of a quiet session beside %s', (_, otherAt, has) => {
  const publishes = new PublishIndex({ has })
  const all = fill(publishes, 2 * ROWS_MAX, otherAt)
  const wrong = all.filter(({ session, sequence, index }) => {
    const span = publishes.find(session, sequence + 2)
    if (span === undefined) return has(session) || index > all.length - 1_000
    return session === QUIET ? span.from !== index || span.to !== index : index < span.from || index > span.to
  })
  expect(wrong).toEqual([])
})

it("narrows a busy session's old messages down to a small part of the log", () => {
  const publishes = new PublishIndex({ has: () => true })
  const all = fill(publishes, 50 * SESSION_ROWS_MAX, () => 0)
  const widths = all.map(({ session, sequence }) => publishes.find(session, sequence)!).map(({ from, to }) => to - from)
  expect(widths.reduce((a, b) => Math.max(a, b))).toBeLessThan(all.length / 200)
  expect(new Set(widths.slice(-SESSION_ROWS_MAX / 2))).toEqual(new Set([0]))
})

it('stays within its bound with more live sessions than it has room for', () => {
  const publishes = new PublishIndex({ has: () => true })
  const { session, sequence, index } = fill(publishes, ROWS_MAX / 2, (i) => i).at(-1)!
  expect(publishes.find(session, sequence)).toMatchObject({ from: index, to: index })
})

it('is the same after a checkpoint of several chunks', () => {
  const machine = new Machine()
  machine.raise(MACHINE_VERSION)
  const indexOf = (of: Machine) => of.inspect(({ publishes }) => publishes)
  for (let i = 1; i < ROWS_MAX - 1_000; i++) indexOf(machine).append(1 + (i % 3), 1_000 * i, 9 * i, 9 * i + (i % 5))
  indexOf(machine).noteBackfill(2)
  const chunks = bytesOf(machine.checkpoint())
  expect(chunks.length).toBeGreaterThan(1)
  const restored = indexOf(restoredFrom(chunks))
  expect(JSON.stringify([...restored.bySession])).toBe(JSON.stringify([...indexOf(machine).bySession]))
  expect(restored.size).toBe(indexOf(machine).size)
})
