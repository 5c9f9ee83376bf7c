/** Compares the keys of streams and the values of stores with those of the model. */
import type { Machine } from '../../../node/machine/index.ts'
import { expectEqual, expectFields } from '../../support/equal.ts'
import { sumOf } from '../model/capacity.ts'
import type { ModelState, ModelStream } from '../model/state.ts'
import { keyIn, lastsOf } from '../model/stream-keys.ts'

export function compareKeys(machine: Machine, stream: ModelStream): void {
  const { name, partitions, maxKeys } = stream
  const { messages, first, sealed } = partitions[0]!
  const keys = messages.map(({ envelope }) => keyIn(stream, envelope))
  const lasts = lastsOf(stream)
  expectFields(machine.streams.info(name)!, { maxKeys })
  for (const key of new Set(keys)) {
    if (key !== undefined) expectEqual(machine.streams.lastOffsetOf(name, key), lasts.get(key)?.offset)
  }
  for (let offset = Math.max(first, sealed); stream.maxBytes === 0 && offset < keys.length; offset++) {
    const run = machine.streams.locationOf(name, offset)!
    if (!('envelope' in run) || keys[offset] === undefined) continue
    const previous = offset > run.offset ? offset - 1 : (run.previous ?? -1)
    // A link to a message that is gone may be there or not.
    expectEqual(Math.max(previous, first - 1), Math.max(keys.slice(0, offset).lastIndexOf(keys[offset]), first - 1))
  }
}

/** The index of the entry varies the readers. */
export function compareStore(machine: Machine, { index: turn }: ModelState, stream: ModelStream): void {
  const { name, maxBytes } = stream
  const { messages } = stream.partitions[0]!
  const values = [...lastsOf(stream)]
  const bytes = sumOf(values.map(([, value]) => value.bytes))
  expectEqual({ isOver: values.length > stream.maxKeys || bytes > maxBytes }, { isOver: false })
  expectFields(machine.streams.info(name)!, { keys: values.length, maxBytes })
  expectFields(machine.streams.info(name)!.partitions[0]!, { count: values.length, bytes })
  const store = machine.streams.storeOf(name)!
  expectEqual(store.keys('', 0), { keys: values.map(([key]) => key) })
  for (const [key, value] of values) {
    const row = store.get(key)!
    // After an outage, the model's time of expiry may be before the machine's time began.
    const expected = { ...value, expiresMs: Math.max(0, value.expiresMs) }
    expectFields({ ...row, expiresMs: machine.inspect(({ downtime }) => downtime.expiryOf(row)) }, expected)
  }
  const placeOf = (offset: number) => {
    const { index, position, isTombstone } = messages[offset]!
    return isTombstone ? [offset, 0, 0] : [offset, index, position]
  }
  const snapshot = readStore(machine, name, 0, messages.length, 1 + (turn % 3))
  expectEqual(
    snapshot,
    values.map(([, { offset }]) => placeOf(offset)),
  )

  // A reader that continues gets the last message or the tombstone of each key, unless it is told that it cannot.
  const from = 1 + (turn % (messages.length + 1))
  const keys = messages.map(({ envelope, isNeedless }) => !isNeedless && keyIn(stream, envelope))
  const lasts = [...keys.keys()].filter(
    (offset) => offset >= from && keys[offset] !== false && keys.lastIndexOf(keys[offset]!) === offset,
  )
  const read = readStore(machine, name, from, 0, Infinity)
  if (read === undefined)
    return expectEqual(
      messages.slice(from).some(({ isTombstone }) => isTombstone),
      true,
    )
  expectEqual(
    read,
    read.map(([offset]) => placeOf(offset!)),
  )
  expectEqual(
    read.filter(([offset]) => lasts.includes(offset!)),
    lasts.map(placeOf),
  )
}

/** Undefined: the store has forgotten tombstones that the reader needs. */
export function readStore(machine: Machine, name: string, from: number, snapshotAt: number, countMax: number) {
  const { identity } = machine.streams.info(name)!
  const read: [offset: number, index: number, position: number][] = []
  for (let offset = from; ;) {
    const { ranges, searched } = machine.streams.planRead(
      name,
      { identity, offsets: [offset], snapshotAt: [snapshotAt], waitMs: 0 },
      Infinity,
      countMax,
    )!
    if (searched === undefined) return undefined
    for (const run of ranges) read.push([run.offset, run.index, run.position])
    if (searched.isAtEnd) return read
    offset = searched.end
  }
}
