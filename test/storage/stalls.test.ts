// @needs large-state
// @isolated
/**
 * Checks that the tables of many entries never keep the event loop busy for long. They work page by page, with at
 * most a tight loop over a column, so no turn may call a function for each entry. V8 counts the calls exactly, so the
 * speed of the machine does not matter.
 */
import { Session } from 'node:inspector/promises'
import { expect, onTestFinished, test } from 'vitest'

const entries = 1_000_000
/** Code that walked all entries in one turn would make at least `entries` calls. */
const callsMax = entries / 20
const rowsPerSegment = 100_000

test('no turn of the event loop is long, whatever is done with a million entries', async () => {
  const session = new Session()
  session.connect()
  onTestFinished(() => session.disconnect())
  await session.post('Profiler.enable')
  await session.post('Profiler.startPreciseCoverage', { callCount: true })
  // V8 only counts the calls of code that it compiles from here on.
  const { IndexSet } = await import('../../node/machine/base/index-set.ts')
  const { HeldEntries } = await import('../../node/storage/group/held-entries.ts')
  const { RetainedTable } = await import('../../node/storage/group/retained-table.ts')
  const { LogIndexTable, PlacementBuilder } = await import('../../node/storage/log/log-index.ts')
  const { TermRanges } = await import('../../node/storage/log/term-ranges.ts')
  const { EntryType } = await import('../../raft/index.ts')

  /** How often the busiest function was called since the last call. */
  async function takeCalls(): Promise<number> {
    const { result } = await session.post('Profiler.takePreciseCoverage')
    const functions = result.filter(({ url }) => url.includes('/node/storage/')).flatMap((script) => script.functions)
    return Math.max(0, ...functions.flatMap(({ ranges }) => ranges.map(({ count }) => count)))
  }
  async function turn<T>(what: string, work: () => T): Promise<T> {
    await takeCalls()
    const result = work()
    expect(await takeCalls(), what).toBeLessThan(callsMax)
    return result
  }

  const kept = new RetainedTable()
  const live = new IndexSet()
  for (let i = 0; i < entries; i++) {
    kept.put(2 * i + 1, 1 + Math.floor(i / rowsPerSegment), 512 + (i % rowsPerSegment) * 300, 250)
    if (i % 3 === 0) live.add(2 * i + 1)
  }
  expect(await takeCalls(), 'the measure sees a walk over all entries').toBeGreaterThanOrEqual(entries)
  const first = 2 * entries + 1
  const index = new LogIndexTable(first)
  const fill = (count: number) => {
    for (let i = 0; i < count; i++) {
      index.push(100 + Math.floor(i / rowsPerSegment), 512 + (i % rowsPerSegment) * 300, 250)
    }
  }
  const terms = new TermRanges()
  terms.push(first, 1)
  fill(entries)
  const held = new HeldEntries(index, terms, kept)
  const late = { index: 2, term: 1, type: EntryType.command, data: new Uint8Array(1) }
  await turn('put out of order', () => held.put(late, 9, 9))
  await turn('read', () => held.collect(5, 1, new PlacementBuilder()))
  await turn('lowest segment', () => index.lowestSegmentFrom(first))
  const need = { live: [live], keepFrom: 1_000 }
  await turn('compact', () => held.compact(first + entries, first + entries - 1, need))
  while (await turn('compact a slice', () => held.compactSome(4 * 1024)));
  fill(entries)
  await turn('truncate', () => held.truncate(first + entries + 1))
  fill(entries - 1)
  await turn('reset', () => held.reset({ index: 10 * entries, term: 2 }, 10 * entries))
  expect(held.has(first + entries)).toBe(true)
  expect([held.has(1), held.has(3), held.has(first)]).toEqual([true, false, false])
})
