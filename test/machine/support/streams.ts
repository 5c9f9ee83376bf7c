/** Reads streams from a machine as a reader does, and compares them with those of the model. */

import { expect } from 'vitest'
import { isInSpans, type Machine, type Seal } from '../../../node/machine/index.ts'
import { OLDEST_OFFSET, type StreamInfo } from '../../../wire/model/stream.ts'
import { expectEqual, expectFields } from '../../support/equal.ts'
import { retentionWithPolicies } from '../model/policies.ts'
import type { ModelPartition, ModelState, ModelStream } from '../model/state.ts'
import { isStore, lastsOf } from '../model/stream-keys.ts'
import { compareKeys, compareStore, readStore } from './stream-keys.ts'

export type ReadMessage = readonly [offset: number, index: number, position: number]

interface Reading {
  readonly offsets?: readonly number[]
  readonly ends?: readonly number[]
  readonly bytesMax?: number
  readonly countMax?: number
}

/** Returns the messages of each partition, read page by page. A gap is skipped. Sealed ones have no place in the log. */
export function readAll(machine: Machine, name: string, reading: Reading = {}): ReadMessage[][] {
  const { identity, partitions, maxBytes, isCompacted } = machine.streams.info(name)!
  if (isCompacted && machine.version < 6) return partitions.map((_, number) => readPartition(machine, name, number))
  if (maxBytes !== undefined) return [readStore(machine, name, 0, 0, Infinity)!]
  const { ends, bytesMax = Infinity, countMax = Infinity } = reading
  const read = partitions.map((): ReadMessage[] => [])
  for (let offsets = reading.offsets ?? partitions.map(() => OLDEST_OFFSET); ;) {
    const { gap, sealed, ranges, ...plan } = machine.streams.planRead(
      name,
      { identity, offsets, ...(ends && { ends }), waitMs: 0 },
      bytesMax,
      countMax,
    )!
    if ((gap ?? sealed) === undefined && ranges.length === 0) return read
    const next = [...plan.offsets]
    const pass = (partition: number, offset: number, count: number) => {
      expectEqual([offset, count > 0], [next[partition], true])
      next[partition] = offset + count
    }
    if (gap !== undefined) pass(...gap)
    if (sealed !== undefined) {
      const { partition, segment, offset, end } = sealed
      expectEqual([segment.first <= offset, end <= segment.next], [true, true])
      pass(partition, offset, end - offset)
      for (let each = offset; each < end; each++)
        if (!isInSpans(sealed.skipped, each)) read[partition]!.push([each, 0, 0])
    }
    for (const { partition, offset, count, index, position } of ranges) {
      if (count === 0) pass(partition, next[partition]!, offset - next[partition]!)
      else pass(partition, offset, count)
      for (let i = 0; i < count; i++) read[partition]!.push([offset + i, index, position + i])
    }
    offsets = next
  }
}

/** Reads a partition that has no segments, as an adapter does: the committed messages, or all. */
export function readPartition(machine: Machine, name: string, number: number, withAborted = false): ReadMessage[] {
  const view = machine.streams.partition(name, number)!
  const { first, stable, next } = view.offsets
  const end = withAborted ? next : stable
  const { ranges } = first < end ? view.plan(first, end, Infinity, Infinity, withAborted) : { ranges: [] }
  return ranges.flatMap(({ offset, count, index, position }) => {
    return Array.from({ length: count }, (_, i): ReadMessage => [offset + i, index, position + i])
  })
}

/** Expects that the seal has the next messages of its partition, and adopts it. */
export function followSeal(model: ModelState, { before, segment, ranges }: Seal): void {
  const [id, number] = segment.name.split('-').map(Number)
  const stream = [...model.streams, ...model.changedStreams].find((each) => each.id === id)!
  const partition = stream.partitions[number!]!
  expectEqual([ranges.first, ranges.next, segment.name], [before.next, segment.next, before.name])
  expect(ranges.first).toBeGreaterThanOrEqual(partition.sealed)
  if (ranges.first > partition.sealed) expect(ranges.first).toBeLessThanOrEqual(partition.firstMax)
  for (let i = 0; i < ranges.ranges; i++) {
    const { offset, count, index, position, bytes, envelope } = ranges.range(i)
    const messages = partition.messages.slice(offset, offset + count)
    const text = JSON.stringify([envelope.topic, envelope.exchange, envelope.key, envelope.priority])
    expectEqual(
      messages.map((each) => [each.index, each.position, each.envelope]),
      messages.map((_, k) => [index, position + k, text]),
    )
    expectEqual([messages.length, messages.reduce((sum, each) => sum + each.bytes, 0)], [count, bytes])
  }
  partition.sealed = ranges.next
}

export function compareStreams(machine: Machine, model: ModelState): void {
  expectEqual(machine.streams.count, model.streams.length)
  for (const stream of model.streams) {
    const { name, segmentBytes, patterns, partitions, delayed } = stream
    const retention = retentionWithPolicies(model, stream)
    const info = machine.streams.info(name)!
    expectFields(info, { retention, segmentBytes, bindings: [...patterns].sort(), delayed: delayed.length })
    expectEqual(machine.streams.counts(name)!.amqp, stream.amqp)
    expectEqual(machine.streams.deadLetters.of(stream.id)?.messages.length, stream.deadLetters)
    expectEqual(
      info.partitions.map(({ next }) => next),
      partitions.map(({ messages }) => messages.length),
    )
    if (stream.maxKeys > 0) compareKeys(machine, stream)
    if (isStore(stream)) {
      compareStore(machine, model, stream)
      continue
    }
    compareReads(machine, model, stream)
    compareTimes(machine, stream, info)
  }
}

/** Adopts the machine's choice of when a message that has reached its age is removed. */
export function followRetention(machine: Machine, model: ModelState): void {
  for (const { name, partitions } of model.streams.filter((each) => !isStore(each))) {
    const held = machine.streams.info(name)!.partitions
    for (const [number, partition] of partitions.entries()) followAge(partition, held[number]!.first)
  }
}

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
  const expected = partitions.map(({ messages, first, sealed }, number) =>
    messages
      .map(({ index, position }, offset) => (offset < sealed ? [offset, 0, 0] : [offset, index, position]))
      .slice(Math.max(first, offsets[number]!), hasEnds ? ends[number] : undefined),
  )
  expectEqual(readAll(machine, name, { offsets, ...(hasEnds && { ends }), countMax: 1 + (turn % 7) }), expected)
}

function compareTimes(machine: Machine, { name, partitions }: ModelStream, { oldestMs }: StreamInfo): void {
  const times = partitions.map(({ messages }) => messages.map(({ wallMs }) => wallMs))
  // After the wall clock has gone back, a time has no single offset.
  if (times.some((each) => each.some((ms, i) => ms < each[i - 1]!))) return
  const held = times.flatMap((each, number) => each.slice(partitions[number]!.first))
  const isSealed = partitions.some(({ first, sealed }) => first < sealed)
  if (isSealed) expect(oldestMs).toBeLessThanOrEqual(Math.min(...held))
  else expectEqual(oldestMs, held.length === 0 ? undefined : Math.min(...held))
  const atMs = held[held.length >> 1] ?? 0
  for (const [number, found] of machine.streams.findTime(name, atMs)!.entries()) {
    const expected = Math.max(partitions[number]!.first, times[number]!.filter((ms) => ms < atMs).length)
    if (typeof found === 'number') expectEqual(found, expected)
    else expectEqual([found.first <= expected, expected < found.next], [true, true])
  }
}

/** Expects that compaction would keep every message that a stream holds or will get. */
export function expectStreamReferences(machine: Machine, model: ModelState): void {
  const checkpoint = machine.checkpoint()
  for (const _ of checkpoint.chunks());
  const references = checkpoint.references()
  const needed = model.streams.flatMap((stream) => [
    ...stream.partitions.flatMap(({ messages, first, sealed }) => {
      if (!isStore(stream)) return messages.slice(Math.max(first, sealed))
      return [...lastsOf(stream).values()].map(({ offset }) => messages[offset]!)
    }),
    ...stream.delayed.map(({ message }) => message),
  ])
  const lost = needed.filter(({ index, position }) => {
    return !references.messages(index).some(([at, count]) => position >= at && position < at + count)
  })
  expectEqual(lost, [])
}
