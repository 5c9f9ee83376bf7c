/** Finds the ids of sealed messages that a transaction needs, and that its sender has not told. */
import { readId } from '../../../wire/keyspace/entry-id.ts'
import type { Operation, Transaction } from '../../../wire/keyspace/operations.ts'
import type { Need } from '../../../wire/keyspace/results.ts'
import type { State, Stream } from '../state/state.ts'
import { Entries } from './entries.ts'
import { kindOf } from './keys.ts'

export function needsOf(state: State, { operations, sealed = [] }: Transaction): Need[] {
  const needs: Need[] = []
  if (state.streamTotals.segments === 0) return needs
  const streams = new Map<Stream, Entries>()
  /** The next offsets of the groups that earlier operations move. */
  const positions = new Map<string, number | undefined>()
  /** The numbers of the needs by stream and offset. The takes that stop at one offset need their ids together. */
  const numbers = new Map<string, number>()
  for (const operation of operations) {
    const { name } = operation
    const stream = state.streams.get(name)
    if (stream === undefined || stream.partitions[0]!.segments.length === 0 || kindOf(state, name) !== 'stream')
      continue
    const entries = streams.get(stream) ?? new Entries(stream, sealed)
    streams.set(stream, entries)
    const find = (id: bigint) => {
      const offset = entries.find(id)
      if (offset === undefined) needs.push({ name, streamId: stream.id, id })
      return offset
    }
    for (const id of idsOf(operation)) find(id)
    const { first, stable, tail } = entries.partition
    if (operation.type === 'createGroup' || operation.type === 'moveGroup') {
      const isIgnored = operation.type === 'createGroup' && stream.readerGroups.has(operation.group)
      const offset = operation.after === undefined ? undefined : find(readId(operation.after) + 1n)
      if (!isIgnored) positions.set(`${name} ${operation.group}`, offset)
    } else if (operation.type === 'take') {
      const [key, group] = [`${name} ${operation.group}`, stream.readerGroups.get(operation.group)]
      const start = positions.has(key) ? positions.get(key) : group && (group.offset ?? find(group.lastId + 1n))
      if (start === undefined || start >= tail.first) continue
      const { next, lacksIds } = entries.walk(Math.max(first, start), stable, operation.max, { needsIds: true })
      if (lacksIds) {
        const number = numbers.get(`${name} ${next}`) ?? needs.length
        const before = needs[number]
        const count = operation.max + (before !== undefined && 'count' in before ? before.count : 0)
        needs[number] = { name, streamId: stream.id, offset: next, count }
        numbers.set(`${name} ${next}`, number)
      }
      positions.set(key, next)
    }
  }
  return needs
}

/** The ids whose offsets the operation looks up. A message has an id if the next id has a higher offset. */
function idsOf(operation: Operation): bigint[] {
  const withNext = (ids: readonly string[]) => ids.map(readId).flatMap((id) => [id, id + 1n])
  switch (operation.type) {
    case 'range':
      return operation.rest === undefined ? [readId(operation.from), readId(operation.to) + 1n] : []
    case 'trim':
      return operation.id === undefined ? [] : [readId(operation.id)]
    case 'erase':
      return withNext(operation.ids)
    case 'claim': {
      const { isForced, ids, after } = operation
      return [...(isForced ? withNext(ids) : []), ...(after === undefined ? [] : [readId(after) + 1n])]
    }
    default:
      return []
  }
}
