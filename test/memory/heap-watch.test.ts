import { expect, it } from 'vitest'
import { growthPercent } from '../../node/cli/process/heap-headroom.ts'
import { HeapWatch } from '../../node/memory/heap-watch.ts'
import { HandClock, silent } from '../checkpointing/support.ts'
import { MIB, TestHeap } from './test-heap.ts'

function watching(heap = new TestHeap(), budgetBytes = heap.limitBytes) {
  const [clock, errors] = [new HandClock(), [] as string[]]
  const logger = { ...silent, error: (text: string) => void errors.push(text) }
  const watch = new HeapWatch({ clock, logger, heap, budgetBytes })
  const state = { messages: 0 }
  watch.start({ queuedMessages: () => state.messages, onLevelChanged() {} })
  return { clock, errors, heap, state, watch }
}

it('A level begins above its watermark, and ends well below it', () => {
  const { heap, watch } = watching()
  const levels = [0.39, 0.41, 0.37, 0.61, 0.57, 0.54, 0.34, 0.39].map((live) => {
    heap.grow(live, { isFull: true })
    return watch.level
  })
  expect(levels).toEqual(['none', 'high', 'high', 'critical', 'critical', 'high', 'none', 'none'])
})

it('A spike leaves no alarm in a heap that is just below the watermark', () => {
  const { heap, watch } = watching()
  const levels = [0.38, 0.79, 0.38].map((live) => {
    heap.grow(live, { isFull: true })
    return watch.level
  })
  expect(levels).toEqual(['none', 'critical', 'none'])
})

it('Garbage raises no alarm, and causes a collection only when the heap may have passed a watermark', () => {
  const { heap, watch } = watching()
  heap.grow(0.1, { garbage: 0.29 })
  expect(heap.asked).toEqual([])
  heap.grow(0.38, { garbage: 0.3 })
  heap.grow(0.38, { garbage: 0.04 })
  expect([heap.asked, watch.level]).toEqual([['now'], 'none'])
  heap.grow(0.44)
  expect([heap.asked, watch.level]).toEqual([['now', 'now'], 'high'])
})

it('An idle node ends its alarm, and then collects no more', async () => {
  const { clock, heap, watch } = watching()
  heap.grow(0.5)
  Object.assign(heap, { live: 10 * MIB, garbage: 40 * MIB })
  await clock.advance(1_000)
  expect([watch.level, clock.timers]).toEqual(['none', 0])
})

it('A large heap is never collected in one pause', async () => {
  const { clock, heap, watch } = watching(new TestHeap(4096 * MIB))
  heap.grow(0.45)
  heap.grow(0.45, { isFull: true })
  await clock.advance(1_000)
  expect([heap.asked, watch.level]).toEqual([['soon', 'soon'], 'high'])
})

it('A node that starts with a full heap knows its level at once, however large the heap is', () => {
  const levels = [0.45, 0.1].map((live) => {
    const heap = new TestHeap(4096 * MIB)
    heap.grow(live, { garbage: 0.4 })
    return watching(heap).watch.level
  })
  expect(levels).toEqual(['high', 'none'])
})

it("V8 is told to collect soon after the heap has passed the alarm's watermark", () => {
  const next = (mib: number) => mib * (1 + growthPercent(mib * MIB, 4000 * MIB) / 100)
  for (const mib of [500, 800, 1200, 1590]) expect(next(mib)).toBeLessThan(0.47 * 4000)
  expect(growthPercent(300 * MIB, 4000 * MIB)).toBe(0)
})

it('Without a budget a node only warns, and leaves the collections to its host', async () => {
  const { clock, heap, watch } = watching(new TestHeap(), 0)
  heap.grow(0.7)
  heap.grow(0.7, { isFull: true })
  await clock.advance(5_000)
  expect([heap.asked, watch.raisesAlarm, watch.hasRoom(0), watch.hasRoom(9_999)]).toEqual([[], false, true, true])
  expect(watch.warnings()).toEqual([expect.stringMatching(/holds 70 of 100 MiB: set heapBudgetBytes/)])
})

it("A budget below the heap's limit moves the watermarks", () => {
  const { heap, watch } = watching(new TestHeap(), 50 * MIB)
  heap.grow(0.21)
  expect(watch.level).toBe('high')
})

it('Typed arrays count as far as queued messages explain them', () => {
  const { heap, state, watch } = watching()
  heap.arrays = 300 * MIB
  const levels = [1_000, 1_000_000].map((messages) => {
    state.messages = messages
    heap.grow(0.1, { isFull: true })
    return watch.level
  })
  expect(levels).toEqual(['none', 'high'])
})

it('A critical heap has room for only a few more connections', () => {
  const { heap, watch } = watching()
  heap.grow(0.65)
  expect([1_000, 1_049, 1_050].map((connections) => watch.hasRoom(connections))).toEqual([true, true, false])
  heap.grow(0.5, { isFull: true })
  expect(watch.hasRoom(1_050)).toBe(true)
})

it('A node that cannot hold the state names the heap that it needs', () => {
  const { errors, heap, watch } = watching()
  Object.assign(heap, { live: 70 * MIB, garbage: 20 * MIB })
  watch.checkRestoring(0.4)
  heap.live = 85 * MIB
  expect(() => watch.checkRestoring(0.5)).toThrow(/heap of 100 MiB: .*--max-old-space-size=512 /)
  heap.grow(0.85, { isFull: true })
  heap.grow(0.86, { isFull: true })
  expect(errors).toEqual([expect.stringContaining('--max-old-space-size=256 ')])
})

it("Resident memory near the container's limit only warns", () => {
  const { heap, watch } = watching()
  heap.container = 0.95
  expect([watch.level, watch.warnings()]).toEqual(['none', [expect.stringContaining('container')]])
})

it('After a restart, garbage neither raises the former level nor causes a long pause', () => {
  const { heap, watch } = watching(new TestHeap(1024 * MIB))
  heap.garbage = 0.62 * heap.limitBytes
  watch.resume('high')
  expect([watch.level, heap.asked]).toEqual(['high', ['soon']])
})

it('Expendable memory raises no alarm, and gets less room as the rest of the heap grows', () => {
  const { heap, watch } = watching()
  const rooms: number[] = []
  heap.grow(0.3, { isFull: true })
  watch.expendable = { bytes: 25 * MIB, shrink: () => void rooms.push(Math.round(watch.expendableBytesMax / MIB)) }
  const levels = [0.5, 0.55, 0.63, 0.9].map((live) => {
    heap.grow(live, { isFull: true })
    return watch.level
  })
  expect(levels).toEqual(['none', 'none', 'none', 'critical'])
  expect(rooms).toEqual([30, 30, 22, 2])
})
