/** The commands that change the consumer groups of resident streams (ADR 73). */

import { limits } from '../../../wire/limits.ts'
import { idText } from '../../../wire/redis/entry-id.ts'
import { entryId, findSubcommand } from '../base/arguments.ts'
import { groupExists } from '../base/errors.ts'
import { Abort, COMMAND_UNITS_MAX, ELEMENT_UNITS, STEP_UNITS } from '../base/meter.ts'
import { nameOfKey } from '../base/names.ts'
import { Aggregate, NO_ARRAY, OK, type Reply } from '../base/replies.ts'
import type { Keyspace, KeyspaceCommands } from '../keyspace.ts'
import type { StreamEntry } from '../values/stream.ts'
import { entriesReadAt, type PendingEntry, StreamGroup } from '../values/stream-group.ts'
import type { StreamValue } from '../values/value.ts'
import {
  groupReadId,
  LOOKS_PER_CLAIM,
  nextDeliveryCount,
  positionOptions,
  shareOf,
  xautoclaimOptions,
  xclaimOptions,
} from './group-options.ts'
import { noGroup, noKeyOrGroup, noStreamForGroup } from './group-replies.ts'
import { inFamily, READ, type Run, SEE, type Strings, writing } from './rows.ts'
import { streamsOf, xreadOptions } from './stream-options.ts'

/** The cost of copying a group for a change, and that of changing a pending entry, which is in two trees. */
const EDIT_UNITS = 6 * ELEMENT_UNITS
const PENDING_UNITS = 3 * ELEMENT_UNITS
/** The deletion of a consumer cannot be split, so it fits into every budget. The limit on pending entries bounds it. */
const DELETION_UNITS_MAX = 0.75 * COMMAND_UNITS_MAX
/** A read that finds nothing renews its consumer's idle time only after this long, so that most polls write nothing. */
const CONSUMER_IDLE_MS_MAX = 1_000

/** Ends the transaction in machine versions whose resident streams have no groups. */
export function requireGroups({ hasGroups }: Keyspace): void {
  if (hasGroups) return
  throw new Abort(
    'Unsupported',
    'consumer groups are not available in a script, or for a stream in memory, such as one that a script has used',
  )
}

export function withGroups(run: Run): Run {
  return (keyspace, args, isResp3) => {
    requireGroups(keyspace)
    // Each argument may be an id, which is slow to parse.
    keyspace.meter.charge(ELEMENT_UNITS * args.length)
    return run(keyspace, args, isResp3)
  }
}

export interface FoundGroup {
  readonly key: string
  readonly stream: StreamValue
  readonly group: StreamGroup
}

export function findGroup(keyspace: Keyspace, key: string, name: string, isRead = false): FoundGroup {
  const stream = keyspace.read(key, 'stream')
  const group = stream?.groups.get(name)
  if (group === undefined) throw noKeyOrGroup(key, name, isRead)
  return { key, stream: stream!, group }
}

/** Returns the stream for a change of one of its groups, and charges for that change. */
function streamToEdit(keyspace: Keyspace, key: string): StreamValue {
  const stream = keyspace.writeGroups(key)
  keyspace.meter.charge(EDIT_UNITS + ELEMENT_UNITS * stream.groups.usage.byCreator.size)
  return stream
}

/** Replaces the group with a changed copy. */
function edit<Result>(keyspace: Keyspace, { key, group }: FoundGroup, change: (copy: StreamGroup) => Result): Result {
  const [stream, copy] = [streamToEdit(keyspace, key), group.clone()]
  const result = change(copy)
  stream.groups = stream.groups.with(copy)
  return result
}

/** Call it before the first `count` entries of the stream are trimmed. */
export function countMissed(keyspace: Keyspace, key: string, stream: StreamValue, count: number): void {
  keyspace.meter.charge(ELEMENT_UNITS * stream.groups.size)
  for (const group of stream.groups.all()) {
    const missed = count - stream.countBefore(group.lastId + 1n)
    if (missed > 0) edit(keyspace, { key, stream, group }, (copy) => (copy.missed += missed))
  }
}

function moveTo(keyspace: Keyspace, stream: StreamValue, group: StreamGroup, lastId: bigint): void {
  group.lastId = lastId
  if (!keyspace.storesEntriesRead) return
  const position = lastId > stream.lastId ? undefined : stream.added - stream.countAfter(lastId)
  group.entriesRead = entriesReadAt(lastId, stream.maxDeletedId, position)
}

/** Groups and consumers have the same limit on their names as on disk. */
function checkedLabel(name: string): string {
  nameOfKey(name, 0, limits.nameBytesMax)
  return name
}

function create(keyspace: Keyspace, args: Strings): Reply {
  const [key, name, { after, creates }] = [args[2]!, checkedLabel(args[3]!), positionOptions(args, true)]
  keyspace.require('read', key)
  const old = keyspace.read(key, 'stream')
  if (old === undefined && !creates) throw noStreamForGroup
  if (old === undefined) keyspace.require('configure', key)
  if (old?.groups.get(name) !== undefined) throw groupExists
  const [stream, group] = [streamToEdit(keyspace, key), new StreamGroup(name, keyspace.user)]
  moveTo(keyspace, stream, group, after ?? stream.lastId)
  stream.groups = stream.groups.with(group)
  return OK
}

/** Finds the stream and the group that a subcommand of XGROUP names. Only the group may be missing. */
function subjectOf(keyspace: Keyspace, args: Strings, isForCreator = false): FoundGroup | undefined {
  const key = args[2]!
  // A user who may not read the stream must learn nothing from an error.
  if (!isForCreator || !keyspace.may('configure', key)) keyspace.require('read', key)
  const stream = keyspace.read(key, 'stream')
  if (stream === undefined) throw noStreamForGroup
  const group = stream.groups.get(args[3]!)
  if (group !== undefined && isForCreator) requireCreator(keyspace, key, group)
  return group && { key, stream, group }
}

/** Moving or deleting another user's group needs the permission `configure`. */
function requireCreator(keyspace: Keyspace, key: string, { creator }: StreamGroup): void {
  if (creator !== keyspace.user) keyspace.require('configure', key)
}

function existing(found: FoundGroup | undefined, args: Strings): FoundGroup {
  if (found === undefined) throw noGroup(args)
  return found
}

function setId(keyspace: Keyspace, args: Strings): Reply {
  const { after } = positionOptions(args, false)
  const found = existing(subjectOf(keyspace, args, true), args)
  edit(keyspace, found, (group) => moveTo(keyspace, found.stream, group, after ?? found.stream.lastId))
  keyspace.audit('seekGroup', found.key, found.group.name)
  return OK
}

function destroy(keyspace: Keyspace, args: Strings): Reply {
  const found = subjectOf(keyspace, args, true)
  if (found === undefined) return 0
  const stream = streamToEdit(keyspace, found.key)
  stream.groups = stream.groups.without(found.group.name)
  keyspace.audit('deleteConsumerGroup', found.key, found.group.name)
  return 1
}

function createConsumer(keyspace: Keyspace, args: Strings): Reply {
  const [consumer, found] = [checkedLabel(args[4]!), existing(subjectOf(keyspace, args), args)]
  if (found.group.consumer(consumer) !== undefined) return 0
  edit(keyspace, found, (group) => group.touch(consumer, keyspace.machineMs))
  return 1
}

function deleteConsumer(keyspace: Keyspace, args: Strings): Reply {
  const [consumer, found] = [args[4]!, existing(subjectOf(keyspace, args), args)]
  if (found.group.consumer(consumer) === undefined) return 0
  const count = found.group.pendingCountOf(consumer)
  keyspace.meter.charge(Math.min(ELEMENT_UNITS * count, DELETION_UNITS_MAX))
  edit(keyspace, found, (group) => group.deleteConsumer(consumer))
  keyspace.audit('deleteConsumer', found.key, found.group.name, count === 0)
  return count
}

const subcommands = new Map<string, readonly [arity: number, run: Run]>([
  ['CREATE', [-5, create]],
  ['SETID', [-5, setId]],
  ['DESTROY', [4, destroy]],
  ['CREATECONSUMER', [5, createConsumer]],
  ['DELCONSUMER', [5, deleteConsumer]],
])

const xgroup: Run = (keyspace, args, isResp3) => findSubcommand(subcommands, args)(keyspace, args, isResp3)

/** Hands entries to a consumer. Their size is bounded, so that a read without COUNT fits into its budget of work. */
class Delivery {
  readonly #keyspace: Keyspace
  readonly #consumer: string
  #bytes = 0

  constructor(keyspace: Keyspace, consumer: string) {
    this.#keyspace = keyspace
    this.#consumer = checkedLabel(consumer)
  }

  get isFull(): boolean {
    return this.#bytes >= limits.returnedBytesMax
  }

  /** Changes the group for the consumer, which is created if it is missing. */
  edit<Result>(found: FoundGroup, change: (copy: StreamGroup) => Result): Result {
    return edit(this.#keyspace, found, (group) => {
      group.touch(this.#consumer, this.#keyspace.machineMs)
      return change(group)
    })
  }

  /** Records an attempt that has found nothing. */
  poll(found: FoundGroup): void {
    const seenMs = found.group.consumer(this.#consumer)?.seenMs ?? Number.NEGATIVE_INFINITY
    if (this.#keyspace.machineMs - seenMs >= CONSUMER_IDLE_MS_MAX) this.edit(found, () => {})
  }

  hold(group: StreamGroup, id: bigint, deliveries: number, idleMs = 0): void {
    this.#keyspace.meter.charge(PENDING_UNITS)
    group.hold(id, this.#consumer, this.#keyspace.machineMs - idleMs, deliveries)
  }

  markActive(group: StreamGroup): void {
    group.touch(this.#consumer, this.#keyspace.machineMs, this.#keyspace.machineMs)
  }

  replyOf({ id, fields, bytes }: StreamEntry, withFields = true): Reply {
    this.#keyspace.meter.charge(5 * STEP_UNITS)
    if (!withFields) return idText(id)
    // A field costs more than its bytes.
    this.#bytes += bytes + STEP_UNITS * fields.length
    return [idText(id), fields]
  }
}

function readNew(keyspace: Keyspace, delivery: Delivery, found: FoundGroup, most: number, holds: boolean): Reply[] {
  const { stream, group } = found
  const start = stream.countBefore(group.lastId + 1n)
  if (start === stream.size || delivery.isFull) {
    delivery.poll(found)
    return []
  }
  // Near the quota a read returns fewer entries, or one without COUNT could fail forever. At the quota, the commit fails.
  const room = holds ? Math.max(1, keyspace.roomForPending(group.creator)) : most
  const end = Math.min(stream.size, start + Math.min(most, room))
  keyspace.meter.charge(STEP_UNITS * (end - start))
  return delivery.edit(found, (group) => {
    const replies: Reply[] = []
    for (const entry of stream.slice(start, end)) {
      if (delivery.isFull) break
      replies.push(delivery.replyOf(entry))
      if (holds) delivery.hold(group, entry.id, 1)
      group.lastId = entry.id
    }
    group.read += replies.length
    moveTo(keyspace, stream, group, group.lastId)
    if (holds) delivery.markActive(group)
    return replies
  })
}

function readPending(keyspace: Keyspace, delivery: Delivery, found: FoundGroup, pending: PendingEntry[]): Reply[] {
  keyspace.meter.charge(ELEMENT_UNITS * pending.length)
  if (pending.length === 0) {
    delivery.poll(found)
    return []
  }
  return delivery.edit(found, (group) => {
    const replies: Reply[] = []
    for (const each of pending) {
      // An empty list would claim that nothing is pending, so each stream returns at least one entry.
      if (delivery.isFull && replies.length > 0) break
      const entry = found.stream.get(each.id)
      replies.push(entry === undefined ? [idText(each.id), NO_ARRAY] : delivery.replyOf(entry))
      if (entry !== undefined) delivery.hold(group, each.id, nextDeliveryCount(each))
    }
    return replies
  })
}

/** XREADGROUP never blocks here. The Redis adapter implements BLOCK. */
function xreadgroup(keyspace: Keyspace, args: Strings): Reply {
  const { keys, ids, count, holds, group } = xreadOptions(args, true)
  const [name, consumer] = group!
  const [delivery, afters] = [new Delivery(keyspace, consumer), ids.map(groupReadId)]
  const most = Math.min(count, shareOf(keys.length))
  for (const key of keys) findGroup(keyspace, key, name, true)
  const rows: Reply[] = []
  for (const [i, key] of keys.entries()) {
    const [found, after] = [findGroup(keyspace, key, name), afters[i]]
    const entries =
      after === undefined
        ? readNew(keyspace, delivery, found, most, holds)
        : readPending(keyspace, delivery, found, found.group.pendingFrom(after + 1n, most, consumer))
    if (entries.length > 0 || after !== undefined) rows.push(key, entries)
  }
  return rows.length > 0 ? new Aggregate('rows', rows) : NO_ARRAY
}

function xack(keyspace: Keyspace, args: Strings): Reply {
  const [key, ids] = [args[1]!, args.slice(3).map((arg) => entryId(arg))]
  const stream = keyspace.read(key, 'stream')
  const group = stream?.groups.get(args[2]!)
  keyspace.meter.charge(PENDING_UNITS * ids.length)
  if (group === undefined || !ids.some((id) => group.pendingEntry(id))) return 0
  return edit(keyspace, { key, stream: stream!, group }, (copy) => ids.filter((id) => copy.release(id)).length)
}

function xclaim(keyspace: Keyspace, args: Strings): Reply {
  const { ids, minIdleMs, delivers, idleMs, deliveries, isForced, after } = xclaimOptions(args, keyspace.nowMs)
  const [delivery, found] = [new Delivery(keyspace, args[3]!), findGroup(keyspace, args[1]!, args[2]!)]
  if (after !== undefined) requireCreator(keyspace, found.key, found.group)
  keyspace.meter.charge(PENDING_UNITS * ids.length)
  return delivery.edit(found, (group) => {
    if (after !== undefined && after > group.lastId) moveTo(keyspace, found.stream, group, after)
    const replies: Reply[] = []
    for (const id of ids) {
      if (delivery.isFull) break
      const [entry, pending] = [found.stream.get(id), group.pendingEntry(id)]
      if (entry === undefined) group.release(id)
      else if (pending === undefined ? isForced : keyspace.machineMs - pending.deliveredMs >= minIdleMs) {
        const earlier = pending ?? { deliveries: 1 }
        delivery.hold(group, id, deliveries ?? (delivers ? nextDeliveryCount(earlier) : earlier.deliveries), idleMs)
        replies.push(delivery.replyOf(entry, delivers))
      }
    }
    if (replies.length > 0) delivery.markActive(group)
    return replies
  })
}

function xautoclaim(keyspace: Keyspace, args: Strings): Reply {
  const { from, max, minIdleMs, delivers } = xautoclaimOptions(args)
  const [delivery, found] = [new Delivery(keyspace, args[3]!), findGroup(keyspace, args[1]!, args[2]!)]
  const candidates = found.group.pendingFrom(from, LOOKS_PER_CLAIM * max + 1)
  keyspace.meter.charge(STEP_UNITS * candidates.length)
  const [claimed, replies, dropped]: [PendingEntry[], Reply[], bigint[]] = [[], [], []]
  let looks = 0
  for (; looks < Math.min(candidates.length, LOOKS_PER_CLAIM * max); looks++) {
    if (claimed.length + dropped.length === max || delivery.isFull) break
    keyspace.meter.charge(ELEMENT_UNITS)
    const pending = candidates[looks]!
    const entry = found.stream.get(pending.id)
    if (entry === undefined) dropped.push(pending.id)
    else if (keyspace.machineMs - pending.deliveredMs >= minIdleMs) {
      claimed.push(pending)
      replies.push(delivery.replyOf(entry, delivers))
    }
  }
  keyspace.meter.charge(PENDING_UNITS * dropped.length)
  if (claimed.length + dropped.length === 0) delivery.poll(found)
  else {
    delivery.edit(found, (group) => {
      for (const id of dropped) group.release(id)
      for (const each of claimed) delivery.hold(group, each.id, delivers ? nextDeliveryCount(each) : each.deliveries)
      if (claimed.length > 0) delivery.markActive(group)
    })
  }
  return [idText(candidates[looks]?.id ?? 0n), replies, dropped.map(idText)]
}

export const groupCommands: KeyspaceCommands = inFamily('stream', {
  // The subcommands check their further permissions, which depend on who created the group.
  XGROUP: writing(-2, withGroups(xgroup), { keys: [2, 2], needs: SEE }),
  XREADGROUP: writing(-7, withGroups(xreadgroup), { findKeys: streamsOf(true), needs: READ }),
  XACK: writing(-4, withGroups(xack), { needs: READ }),
  XCLAIM: writing(-6, withGroups(xclaim), { needs: READ }),
  XAUTOCLAIM: writing(-6, withGroups(xautoclaim), { needs: READ }),
})
