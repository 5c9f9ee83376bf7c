/**
 * Finds the ids of sealed entries that a transaction needs and its sender has not provided. Sealed entries are in
 * segments on disk, which the machine never reads (ADR 42).
 */

import { limits } from '../../../../wire/limits.ts'
import { readId } from '../../../../wire/redis/entry-id.ts'
import type { Operation, OperationType, RedisTransaction, SealedIds } from '../../../../wire/redis/operations.ts'
import type { Need } from '../../../../wire/redis/results.ts'
import type { State, Stream } from '../../state/state.ts'
import { ByteBudget, Entries } from '../commands/entries.ts'
import { objectKindOf } from '../commands/keys.ts'
import { trimmedPart } from '../commands/streams.ts'
import { groupsOf } from '../state/redis.ts'

/** The operations that need the gap index of a formerly compacted stream. It lists the offsets without a message. */
const USES_GAP_INDEX = new Set<OperationType>(['describe', 'inspect', 'range', 'take', 'claim', 'trim', 'erase'])

export function needsOf(state: State, { operations, sealed = [] }: RedisTransaction): Need[] {
  if (state.streamTotals.segments === 0) return []
  const streams = new Map<Stream, StreamNeeds>()
  for (const operation of operations) {
    const { name } = operation
    const stream = state.streams.get(name)
    if (stream === undefined || stream.partitions[0]!.segments.length === 0 || objectKindOf(state, name) !== 'stream')
      continue
    if (stream.partitions[0]!.unindexed !== undefined && USES_GAP_INDEX.has(operation.type))
      return [{ name, streamId: stream.id, gapIndex: true }]
    if (!streams.has(stream)) streams.set(stream, new StreamNeeds(state, stream, sealed))
    streams.get(stream)!.add(operation)
  }
  return [...streams.values()].flatMap((each) => each.all())
}

/**
 * Simulates a transaction's operations on one stream, to predict which entries in segment files they will look up or
 * read. The sender must provide the ids of these entries.
 */
class StreamNeeds {
  readonly #state: State
  readonly #stream: Stream
  readonly #entries: Entries
  readonly #ids = new Set<bigint>()
  /**
   * The entry ids that XREADGROUP still needs the sending node to read from segment files. Maps a start offset to the
   * number of ids. If several reads need ids from the same offset, their numbers are added.
   */
  readonly #counts = new Map<number, number>()
  /** For each Redis group that an earlier operation of the transaction creates or destroys, whether it exists then. */
  readonly #exists = new Map<string, boolean>()
  /**
   * The predicted read offset of each Redis group that the transaction has moved so far. Undefined if the group is
   * deleted or at the end of the stream, or if the offset depends on an entry id that the sender has not supplied.
   */
  readonly #positions = new Map<string, number | undefined>()
  /**
   * For each Redis group, the predicted offset after the transaction's last XREADGROUP. The prediction assumes that
   * every XADD succeeds and trims the stream as requested.
   */
  readonly #likelyEnds = new Map<string, number>()
  /**
   * The stream's first offset after the trims that were simulated so far. An XADD's trim is skipped if the XADD fails,
   * so `certain` ignores these trims, and `likely` includes them.
   */
  #first: readonly [certain: number, likely: number]
  #deletedEntries = 0
  #appended = 0
  /**
   * The number of entries that the transaction appended before its last XTRIM MAXLEN. Each appended entry may make the
   * trim remove one more old entry. A later read then starts further on, and needs one more entry id.
   */
  #displaced = 0
  #extraLeft = 4 * limits.batchMessagesMax

  constructor(state: State, stream: Stream, sealed: readonly SealedIds[]) {
    this.#state = state
    this.#stream = stream
    this.#entries = new Entries(stream, sealed)
    const { first } = this.#entries.partition
    this.#first = [first, first]
  }

  all(): Need[] {
    const { name, id: streamId } = this.#stream
    const ids = this.#ids.size === 0 ? [] : [{ name, streamId, ids: [...this.#ids] }]
    return [...ids, ...[...this.#counts].map(([offset, count]) => ({ name, streamId, offset, count }))]
  }

  add(operation: Operation): void {
    const isKnown = idsOf(operation).map((id) => this.#find(id) !== undefined)
    switch (operation.type) {
      case 'append':
        this.#appended += operation.count
        break
      case 'erase':
        this.#deletedEntries += operation.ids.length
        break
      case 'trim':
        if (isKnown.every(Boolean)) this.#xtrim(operation)
        break
      case 'createGroup':
      case 'moveGroup': {
        const { type, group, after } = operation
        const offset = after === undefined ? undefined : this.#find(readId(after) + 1n)
        const exists = this.#exists.get(group) ?? this.#stream.redisGroups.has(group)
        if (exists !== (type === 'moveGroup')) break
        this.#exists.set(group, true)
        this.#positions.set(group, offset)
        this.#likelyEnds.delete(group)
        break
      }
      case 'deleteGroup':
        this.#exists.set(operation.group, false)
        this.#positions.set(operation.group, undefined)
        break
      case 'claim': {
        const { group, after } = operation
        const start = after === undefined ? undefined : this.#positionOf(group)
        if (start !== undefined) this.#positions.set(group, Math.max(start, this.#find(readId(after!) + 1n) ?? start))
        break
      }
      case 'take':
        this.#xreadgroup(operation)
    }
  }

  #find(id: bigint): number | undefined {
    const offset = this.#entries.find(id)
    if (offset === undefined) this.#ids.add(id)
    return offset
  }

  #positionOf(name: string): number | undefined {
    if (this.#positions.has(name)) return this.#positions.get(name)
    const group = groupsOf(this.#stream).get(name)
    return group && (group.offset ?? this.#find(group.lastId + 1n))
  }

  #xtrim(operation: Operation<'trim'>): void {
    const [certain, likely] = this.#first
    const after = (first: number) => trimmedPart(this.#state, this.#entries, operation, first, this.#deletedEntries).end
    this.#first = [operation.isChained ? certain : after(certain), after(likely)]
    if (operation.length !== undefined) this.#displaced = this.#appended
  }

  #xreadgroup({ group, max }: Operation<'take'>): void {
    const position = this.#positionOf(group)
    if (position === undefined) return
    const [certain = 0, likely = 0] = this.#first.map((first) => Math.max(first, position))
    const likelyStart = Math.max(likely, this.#likelyEnds.get(group) ?? 0)
    this.#positions.set(group, this.#walk(certain, max))
    if (likelyStart > certain) this.#likelyEnds.set(group, this.#walk(likelyStart, max))
  }

  /**
   * Simulates a read of `max` stream entries, and returns the offset after them. Records which entry ids the sending
   * node must still read from segment files. It asks for spare ids if earlier operations may have removed entries.
   */
  #walk(start: number, max: number): number {
    const entries = this.#entries
    const { stable, tail } = entries.partition
    if (start >= tail.first) return start
    // Ask for two extra ids for each entry that an earlier XDEL of this transaction deletes. A trim by length may stop
    // one entry later than predicted, and XREADGROUP may have to read one entry further to skip the deleted one.
    const extra = 2 * this.#deletedEntries + this.#displaced
    const walk = entries.walk(start, stable, max, { needsIds: true })
    // Scan some entries beyond `max`, in case earlier operations removed entries. All reads share one limit on these
    // extra entries, because the transaction's work estimate does not include them.
    const more = Math.min(extra, this.#extraLeft)
    this.#extraLeft -= more
    const options = { needsIds: true, budget: new ByteBudget(Number.POSITIVE_INFINITY) }
    const { next, needsIds } = walk.needsIds || more === 0 ? walk : entries.walk(start, stable, max + more, options)
    if (needsIds) this.#counts.set(next, (this.#counts.get(next) ?? 0) + max + more)
    return walk.next
  }
}

/**
 * Returns the ids whose offsets the operation looks up. To tell whether an entry with some id exists, an operation also
 * looks up the next id and compares the two offsets.
 */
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
