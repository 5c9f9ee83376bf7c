/** Reads streams from a machine as a reader does, and compares them with those of the model. */
import { expect } from 'vitest'
import type { Machine } from '../../../node/machine/index.ts'
import { OLDEST_OFFSET, type StreamInfo } from '../../../wire/model/stream.ts'
import { expectEqual, expectFields } from '../../support/equal.ts'
import type { ModelPartition, ModelState, ModelStream } from '../model/state.ts'

export type ReadMessage = readonly [offset: number, index: number, position: number]

interface Reading {
  readonly offsets?: readonly number[]
  readonly ends?: readonly number[]
  readonly bytesMax?: number
  readonly countMax?: number
}

/** Returns the messages of each partition, read page by page. A gap is skipped. */
export function readAll(machine: Machine, name: string, reading: Reading = {}): ReadMessage[][] {
  const { identity, partitions } = machine.stream(name)!
  const { ends, bytesMax = Infinity, countMax = Infinity } = reading
  const read = partitions.map((): ReadMessage[] => [])
  for (let offsets = reading.offsets ?? partitions.map(() => OLDEST_OFFSET); ; ) {
    const { gap, runs, ...plan } = machine.planRead(
      name,
      { identity, offsets, ...(ends && { ends }), waitMs: 0 },
      bytesMax,
      countMax,
    )!
    if (gap === undefined && runs.length === 0) return read
    const next = [...plan.offsets]
    const pass = (partition: number, offset: number, count: number) => {
      expectEqual([offset, count > 0], [next[partition], true])
      next[partition] = offset + count
    }
    if (gap !== undefined) pass(...gap)
    for (const { partition, offset, count, index, position } of runs) {
      pass(partition, offset, count)
      for (let i = 0; i < count; i++) read[partition]!.push([offset + i, index, position + i])
    }
    offsets = next
  }
}

export function compareStreams(machine: Machine, model: ModelState): void {
  expectEqual(machine.streamCount, model.streams.length)
  for (const stream of model.streams) {
    const { name, retention, patterns, partitions, delayed } = stream
    const info = machine.stream(name)!
    expectFields(info, { retention, bindings: [...patterns].sort(), delayed: delayed.length })
    expectEqual(machine.streamBrief(name)!.amqp, stream.amqp)
    expectEqual(
      info.partitions.map(({ next }) => next),
      partitions.map(({ messages }) => messages.length),
    )
    for (const [number, partition] of partitions.entries()) followAge(partition, info.partitions[number]!.first)
    compareReads(machine, model, stream)
    compareTimes(machine, stream, info)
  }
}

/** Adopts the machine's choice of when a message that has reached its age is removed. */
function followAge(partition: ModelPartition, first: number): void {
  if (first < partition.first) expect(first).toBeGreaterThanOrEqual(partition.first)
  if (first > partition.firstMax) expect(first).toBeLessThanOrEqual(partition.firstMax)
  partition.first = first
}

/** The index of the entry varies the reader: where it begins and ends, and the size of its pages. */
function compareReads(machine: Machine, { index: turn }: ModelState, { name, partitions }: ModelStream): void {
  const offsets = partitions.map(({ messages }) => [OLDEST_OFFSET, 0, turn % (messages.length + 1)][turn % 3]!)
  const ends = partitions.map(({ messages }) => Math.max(0, messages.length - (turn % 4)))
  const hasEnds = turn % 5 < 2
  const expected = partitions.map(({ messages, first }, number) =>
    messages
      .map(({ index, position }, offset) => [offset, index, position])
      .slice(Math.max(first, offsets[number]!), hasEnds ? ends[number] : undefined),
  )
  expectEqual(readAll(machine, name, { offsets, ...(hasEnds && { ends }), countMax: 1 + (turn % 7) }), expected)
}

function compareTimes(machine: Machine, { name, partitions }: ModelStream, { oldestMs }: StreamInfo): void {
  const times = partitions.map(({ messages }) => messages.map(({ wallMs }) => wallMs))
  // After the wall clock has gone back, a time has no single offset.
  if (times.some((each) => each.some((ms, i) => ms < each[i - 1]!))) return
  const held = times.flatMap((each, number) => each.slice(partitions[number]!.first))
  expectEqual(oldestMs, held.length === 0 ? undefined : Math.min(...held))
  const atMs = held[held.length >> 1] ?? 0
  expectEqual(
    machine.stream(name, atMs)!.offsetsAtTime,
    times.map((each, number) => Math.max(partitions[number]!.first, each.filter((ms) => ms < atMs).length)),
  )
}

/** Expects that compaction would keep every message that a stream holds or will get. */
export function expectStreamReferences(machine: Machine, model: ModelState): void {
  const checkpoint = machine.checkpoint()
  for (const _ of checkpoint.chunks());
  const references = checkpoint.references()
  const needed = model.streams.flatMap(({ partitions, delayed }) => [
    ...partitions.flatMap(({ messages, first }) => messages.slice(first)),
    ...delayed.map(({ message }) => message),
  ])
  const lost = needed.filter(({ index, position }) => {
    return !references.messages(index).some(([at, count]) => position >= at && position < at + count)
  })
  expectEqual(lost, [])
}
