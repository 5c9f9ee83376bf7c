/**
 * Groups in the reference model. A group's cursor passes each offset once, and the message there is enqueued, left out by
 * `match`, or counted as missed. The machine chooses whether it refills a group, and the model follows its cursor.
 */

import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { GroupStart } from '../../../wire/model/stream.ts'
import type { FeedFrame } from '../support/frames.ts'
import { sumOf } from './capacity.ts'
import { rememberedBy } from './dead-letters.ts'
import { suspendBindings } from './exchanges.ts'
import { exchangeDestination, patternProblem, queueNameProblem } from './names.ts'
import { hostOf } from './namespaces.ts'
import { type CommandResult, configure, purge } from './queues.ts'
import { accountOf, messageUsageOf } from './quotas.ts'
import { isSuspect, nextOf } from './round-robin.ts'
import { join } from './settlement.ts'
import { drop } from './single-messages.ts'
import {
  ANY_TEXT,
  FEED_WAIT_MS,
  type LoggedMessage,
  type ModelConsumer,
  type ModelGroup,
  type ModelMessage,
  type ModelQueue,
  type ModelSession,
  type ModelState,
  type ModelStream,
  matches,
} from './state.ts'
import { envelopeText, isInBatch } from './streams.ts'
import { forgetPassed, isRemoved, missedBelow } from './unread.ts'

type CommandOf<T extends ControlCommand['type']> = Extract<ControlCommand, { readonly type: T }>

/** The next offset of a partition in the machine's cursor, after the entry. */
export type CursorOf = (group: ModelGroup, partition: number) => number

type ReadMessage = LoggedMessage & Pick<ModelMessage, 'readAt'>

/** What a delivery says about the message's offset. */
export function locationOf({ readAt, queue, position }: ModelMessage) {
  if (readAt === undefined || readAt.stream !== queue.group?.stream.id) return undefined
  return { stream: readAt.stream, partition: readAt.partition, offsetBase: readAt.offset - position }
}

const FEED_STALL_MS = 20_000

function rejected(code: NonNullable<CommandResult['code']>): CommandResult {
  return { code, message: ANY_TEXT }
}

export function groupsOf({ queues }: ModelState): ModelGroup[] {
  return queues.flatMap(({ group }) => group ?? [])
}

export function declareGroup(
  model: ModelState,
  session: ModelSession,
  command: CommandOf<'declareGroup'>,
): CommandResult | undefined {
  const { queue: name, settings = {}, match } = command
  const stream = model.streamNamed(command.stream)
  if (stream === undefined) return rejected(queueNameProblem(command.stream) === undefined ? 'NotFound' : 'Validation')
  const isWrong = queueNameProblem(name) !== undefined || match?.some((each) => patternProblem(each) !== undefined)
  if (isWrong || !name.startsWith(`${stream.name}.`)) return rejected('Validation')
  if (hostOf(model, name) !== hostOf(model, stream.name)) return rejected('Precondition')
  const known = model.queueNamed(name)
  if (stream.maxBytes > 0 || (known !== undefined && known.group?.stream !== stream)) return rejected('Precondition')
  const start = offsetsOf(stream, command)
  // A group that is taken over may be deleted and made again.
  const offsets = Array.isArray(start) ? start : known?.group?.offsets
  if (offsets === undefined) return start as CommandResult
  const rejection = configure(model, session, name, settings)
  if (rejection !== undefined) return rejection
  const queue = model.queueNamed(name)!
  queue.group ??= { queue, stream, offsets, match: [], revision: 0, missed: 0, turn: 0, held: [0, 0] }
  if (queue !== known && model.machineVersion >= 7) queue.group.reader = session.user
  // A policy that matched the new queue does not apply to a group.
  model.noteChange(queue)
  suspendBindings(model, queue)
  const patterns = [...new Set(match ?? queue.group.match)].sort()
  if (patterns.join() !== queue.group.match.join()) queue.group.revision++
  queue.group.match = patterns
  queue.group.hasFiltered ||= patterns.length > 0
  queue.group.isChecked = model.machineVersion >= 7
  return undefined
}

export function seekGroup(model: ModelState, queue: ModelQueue, command: CommandOf<'seekGroup'>): CommandResult {
  const { group } = queue
  if (group === undefined) return rejected('Precondition')
  const offsets = offsetsOf(group.stream, command)
  if (!Array.isArray(offsets)) return offsets
  const result = { before: lagOf(model, group), after: unreadBy({ ...group, offsets, unmatched: 0 }) }
  if (command.dryRun) return { result }
  const consumers = model.consumers.filter((each) => each.queue === queue)
  for (const message of consumers.flatMap((each) => model.openOf(each))) drop(model, message)
  purge(model, queue)
  moveCursor(group, offsets)
  return { result }
}

/** The messages that the group has not taken count as ready ones. */
export function purgeGroup(model: ModelState, group: ModelGroup): CommandResult {
  const { ready, delayed } = purge(model, group.queue)
  const unread = unreadBy(group)
  moveCursor(group, offsetsOf(group.stream, { start: 'new' }) as number[])
  return { result: { ready: ready + unread, delayed } }
}

function offsetsOf({ id, epoch, partitions }: ModelStream, { start = 'first', identity, orLater }: GroupStart) {
  if (typeof start === 'string') return partitions.map((each) => (start === 'new' ? each.messages.length : each.first))
  if (start.length > partitions.length) return rejected('Validation')
  if (identity !== `${id}-${epoch}`) return rejected('Precondition')
  for (const [number, { first, messages }] of partitions.entries()) {
    const offset = start[number] ?? 0
    if (!Number.isInteger(offset) || offset < 0 || offset > messages.length) return rejected('Validation')
    if (offset < first && !orLater) return rejected('OffsetGone')
  }
  return partitions.map(({ first }, number) => Math.max(first, start[number] ?? 0))
}

function moveCursor(group: ModelGroup, offsets: number[]): void {
  Object.assign(group, { missed: missedOf(group), offsets, revision: group.revision + 1 })
  forgetPassed(group)
}

/** The next offset of each partition that still has a message, or will have one. */
export function nextOffsetsOf({ stream, offsets }: Pick<ModelGroup, 'stream' | 'offsets'>): number[] {
  return stream.partitions.map(({ first }, number) => Math.max(first, offsets[number] ?? 0))
}

export function unreadBy(group: ModelGroup): number {
  return unreadIn(group).length - (group.unmatched ?? 0)
}

/** The unread messages, whether or not they match. */
export function unreadIn(group: ModelGroup): LoggedMessage[] {
  const unread = nextOffsetsOf(group).flatMap((offset, i) => group.stream.partitions[i]!.messages.slice(offset))
  return unread.filter((message) => !isRemoved(group, message))
}

/** Takes up to `most` messages for a move. Returns what the move must do next. */
export function refillForMove(model: ModelState, group: ModelGroup, most: number): 'retry' | 'wait' | 'end' {
  if (roomIn(model, group) === 0) return 'end'
  const offsets = nextOffsetsOf(group)
  const { partitions } = group.stream
  if (!partitions.some(({ sealed, messages }, i) => offsets[i]! >= sealed && offsets[i]! < messages.length)) {
    return isInSegment(group) ? 'wait' : 'end'
  }
  refill(model, group, most)
  return 'retry'
}

export function isInSegment(group: ModelGroup): boolean {
  return nextOffsetsOf(group).some((offset, i) => offset < group.stream.partitions[i]!.sealed)
}

export function missedOf(group: ModelGroup): number {
  return group.missed + sumOf(nextOffsetsOf(group).map((offset, number) => missedBelow(group, number, offset)))
}

export function lagOf(model: ModelState, group: ModelGroup): number {
  return lengthOf(model, group.queue) + unreadBy(group)
}

function lengthOf(model: ModelState, queue: ModelQueue): number {
  return model.messages.filter((each) => each.queue === queue && each.state.is !== 'open').length
}

/** The estimated size of what the group holds: it shrinks in proportion as messages leave. */
function bytesOf({ held: [count, bytes] }: ModelGroup, length: number): number {
  return length >= count ? bytes : Math.ceil((bytes * length) / count)
}

/** How many more messages the group may take. An empty one takes one, whatever its limits are. */
export function roomIn(model: ModelState, group: ModelGroup): number {
  const length = lengthOf(model, group.queue)
  const most = model.settingOf(group.queue, 'maxLength') ?? Infinity
  if (length === 0) return Math.max(1, most)
  return bytesOf(group, length) >= (model.settingOf(group.queue, 'maxBytes') ?? Infinity)
    ? 0
    : Math.max(0, most - length)
}

export function isMatch({ match }: ModelGroup, { envelope }: LoggedMessage): boolean {
  const [topic] = JSON.parse(envelope) as [string]
  return match.length === 0 || match.some((pattern) => matches(pattern.split('.'), topic.split('.')))
}

/** The destination and the attributes with which a group gets a message of its stream. */
export function envelopeOf({ envelope }: LoggedMessage) {
  const [topic, exchange, key, priority] = JSON.parse(envelope) as [string, ...([string?, string?, number?] | null[])]
  const destination = typeof exchange === 'string' ? exchangeDestination({ exchange, keys: [topic] }) : topic
  return { destination, attributes: { key: key ?? undefined, priority: priority ?? undefined } }
}

/** Takes the stretches between the removed messages, each with its share of `bytes`. */
function takeKept(
  model: ModelState,
  group: ModelGroup,
  messages: readonly LoggedMessage[],
  bytes: number,
  [partition, first]: [number, number],
  removed = messages.map((each) => isRemoved(group, each)),
): void {
  const parts: ReadMessage[][] = [[]]
  for (const [i, message] of messages.entries()) {
    const readAt = model.machineVersion < 6 ? undefined : { stream: group.stream.id, partition, offset: first + i }
    if (removed[i]) parts.push([])
    else parts.at(-1)!.push({ ...message, readAt })
  }
  for (const part of parts)
    if (part.length > 0) take(model, group, part, Math.ceil((bytes * part.length) / messages.length))
}

/** Enqueues messages of one batch, whose size together is taken to be `bytes`. */
function take(model: ModelState, group: ModelGroup, messages: readonly ReadMessage[], bytes: number): void {
  const { queue } = group
  const length = lengthOf(model, queue)
  group.held = [length + messages.length, bytesOf(group, length) + bytes]
  const sizes = model.messages.some((each) => each.queue === queue) ? (queue.unsized ?? []) : []
  queue.unsized = [...sizes, ...messages.map((_, i) => (i === 0 ? bytes : 0))]
  for (const message of messages) {
    const { destination, attributes } = envelopeOf(message)
    const sent = rememberedBy(model, model.settingOf(queue, 'deadLetter'), destination, 0) && destination
    const { index, position, readAt } = message
    const usage = messageUsageOf(model, accountOf(model, queue.creator), Math.ceil(bytes / messages.length))
    join(
      model,
      { index, position, readAt, ...attributes, sent, usage, bytes: 0, deaths: [], isDead: false },
      queue,
      undefined,
    )
    model.totals.joined++
  }
}

export function applyFeed(model: ModelState, { feed, fed, isMalformed }: FeedFrame): void {
  const group = groupsOf(model).find(({ queue }) => queue.id === feed.queue)
  if (group === undefined || isMalformed) return
  model.fedGroups.add(feed.queue)
  const { revision, partition, from, next, missed } = feed
  const bodies = fed?.messages ?? []
  if (revision !== group.revision || from !== (group.offsets[partition] ?? 0)) return
  const end = group.stream.partitions[partition]?.messages.length ?? 0
  if (next <= from || next > end || missed + bodies.length > next - from) return
  const removed = group.stream.partitions[partition]!.messages.slice(0, next).map((each) => isRemoved(group, each))
  const { first } = group.stream.partitions[partition]!
  group.missed += missedBelow(group, partition, Math.max(from + missed, Math.min(first, next)))
  moveTo(group, partition, next)
  for (const each of model.machineVersion < 6 || isInSegment(group) ? [] : model.consumers) {
    if (each.queue === group.queue && each.timedOutMs !== undefined && !each.served) each.waitUntilMs = model.timeMs
  }
  group.backfilledMs = model.timeMs
  group.turn = (partition + 1) % group.stream.partitions.length
  if (fed === undefined) return
  const envelope = envelopeText(fed.destination, fed.attributes)
  const messages = bodies.flatMap(({ length: bytes }, i) => {
    if (next - bodies.length + i < first) return []
    return [{ index: model.index, position: model.frame * 2 ** 20 + i, bytes, envelope }]
  })
  if (messages.length === 0) return
  const sequences = messages.map(({ position }) => fed.sequence + (position % 2 ** 20))
  group.queue.results &&= group.queue.results.filter(({ state, session, sequence }) => {
    return state === 'completed' || session !== fed.session || !sequences.includes(sequence)
  })
  takeKept(
    model,
    group,
    messages,
    sumOf(messages.map(({ bytes }) => bytes)),
    [partition, next - messages.length],
    removed.slice(-messages.length),
  )
}

function moveTo(group: ModelGroup, partition: number, offset: number): void {
  group.offsets = group.stream.partitions.map((_, number) =>
    number === partition ? offset : (group.offsets[number] ?? 0),
  )
  forgetPassed(group)
}

/** Refills once each group whose cursor is behind that of the machine. Returns whether any cursor has moved. */
export function followRefills(model: ModelState, cursorOf: CursorOf): boolean {
  const moved = groupsOf(model).filter((group) => {
    const isBehind = group.stream.partitions.some((_, number) => (group.offsets[number] ?? 0) < cursorOf(group, number))
    const before = sumOf(group.offsets)
    if (isBehind && isOpen(model, group)) refill(model, group)
    return sumOf(group.offsets) > before
  })
  return moved.length > 0
}

/** Takes what the tails have, partitions in turn, while there is room. */
function refill(model: ModelState, group: ModelGroup, most = Infinity): void {
  const room = () => Math.min(most, roomIn(model, group))
  const { partitions } = group.stream
  for (let i = 0; i < partitions.length && room() > 0; i++) {
    const number = group.turn % partitions.length
    const { messages, sealed } = partitions[number]!
    let offset = nextOffsetsOf(group)[number]!
    group.turn = (number + 1) % partitions.length
    if (offset < sealed || offset === messages.length) continue
    group.missed += missedBelow(group, number, offset)
    while (offset < messages.length && room() > 0) {
      let [start, end] = [offset, offset + 1]
      while (start > 0 && isInBatch(messages, start)) start--
      while (end < messages.length && isInBatch(messages, end)) end++
      const count = isMatch(group, messages[offset]!) ? Math.min(end - offset, room()) : 0
      const bytes = sumOf(messages.slice(start, end).map((each) => each.bytes))
      if (count > 0)
        takeKept(model, group, messages.slice(offset, offset + count), Math.ceil((bytes * count) / (end - start)), [
          number,
          offset,
        ])
      most -= count
      offset = count > 0 ? offset + count : end
      if (offset < end) break
    }
    moveTo(group, number, offset)
  }
}

function isOpen(model: ModelState, group: ModelGroup): boolean {
  const { queue } = group
  const hasConsumers = model.consumers.some((each) => each.queue === queue)
  return hasConsumers && queue.pausedUntilMs === undefined && roomIn(model, group) > 0
}

/** No log is long enough for feeds to get as far ahead as they may. With a TTL, see `mayBeStarved`. */
export function needsFeed(model: ModelState, group: ModelGroup): boolean {
  return isOpen(model, group) && isInSegment(group)
}

/** Whether the group has nothing ready, and a consumer that would certainly get a message. */
export function isStarved(model: ModelState, group: ModelGroup): boolean {
  const { queue } = group
  if (!isOpen(model, group) || model.waitingIn(queue, 'ready').length > 0) return false
  return model.consumers.some((each) => {
    const open = model.openOf(each)
    const isPlain = each.channel === undefined && (queue.active?.consumer ?? each) === each
    const isThere = each.queue === queue && each.session.to !== undefined && !each.isSuspended && !each.served
    return isPlain && isThere && open.length < each.prefetch && !open.some(isSuspect)
  })
}

/** Whether the group has no next message, and a consumer with credit. Only then is a group with a TTL fed. */
export function mayBeStarved(model: ModelState, { queue }: ModelGroup): boolean {
  const hasCredit = (each: ModelConsumer) => !each.served && model.openOf(each).length < each.prefetch
  return !hasNext(model, queue) && model.consumers.some((each) => each.queue === queue && hasCredit(each))
}

/** A rate limit of the queue does not hide its next message. */
function hasNext(model: ModelState, queue: ModelQueue): boolean {
  const { deliveryTimes } = queue
  queue.deliveryTimes = deliveryTimes.filter(({ key }) => key !== undefined)
  const next = nextOf(model, queue)
  queue.deliveryTimes = deliveryTimes
  return next !== undefined
}

/** When a receive that has timed out is looked at again. Undefined: no feed is on its way. */
export function feedWaitEndMs(model: ModelState, consumer: ModelConsumer): number | undefined {
  const { group } = consumer.queue
  if (group === undefined || !needsFeed(model, group)) return undefined
  const times = [consumer.timedOutMs ?? consumer.waitUntilMs!, group.backfilledMs ?? 0]
  if (times.every((ms) => model.timeMs - ms >= FEED_STALL_MS)) return undefined
  const { active } = group.queue
  if (active !== undefined && model.openOf(active.consumer).length > 0) return undefined
  return hasNext(model, group.queue) ? undefined : model.timeMs + FEED_WAIT_MS
}
