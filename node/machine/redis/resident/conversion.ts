/**
 * Moves a Redis key's content from the Raft log into memory (ADR 64). The machine cannot read message bodies, so the
 * adapter sends them, in pieces for a queue or stream. The original stays intact until the last piece has arrived.
 */
import { Protocol } from '../../../../wire/model/protocol-defaults.ts'
import { isIdText, readId } from '../../../../wire/redis/entry-id.ts'
import type { KeyContent, RedisTransaction } from '../../../../wire/redis/operations.ts'
import { Abort, ELEMENT_UNITS, Meter } from '../../../redis-keyspace/base/meter.ts'
import { emptyValue, type Values } from '../../../redis-keyspace/values/value.ts'
import { chosenBindings } from '../../commands/defaults.ts'
import { invalid, precondition } from '../../commands/result.ts'
import { deleteStream, streamDeletionRejection } from '../../commands/streams/streams.ts'
import { deleteQueue, isIdleList } from '../../lifecycle/queues.ts'
import { deny } from '../../routing/authorize.ts'
import { isStored } from '../../routing/streams.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { protectionRejection } from '../../state/protection.ts'
import { currentAttachment, Queue, type Session, type State, type Stream } from '../../state/state.ts'
import { higherId } from '../../stream/confirmed-ids.ts'
import { expireIfDue } from '../commands/deletion.ts'
import { describe, isSharedName, listLength } from '../commands/keys.ts'
import { othersOf } from '../commands/streams.ts'
import { keyExpiresMs, objectAt, valueAt } from '../rules/key-names.ts'
import { Commit } from './commit.ts'
import { checkedName, type Draft, Drafts } from './drafts.ts'
import { copyGroups, groupMoveProblem, movedGroupBytes } from './groups.ts'
import { memoryLimitRejection } from './reserves.ts'
import { UNITS_PER_ROUTING } from './run.ts'
import { residentOf } from './state.ts'

/** A conversion is dropped if no piece arrives for this long, for example because its node has crashed. */
const STALL_MS = 5_000
const CONVERSIONS_MAX = 64
/** The estimated memory of an element beyond its bytes. */
const ELEMENT_BYTES = 64
/** Under the memory alarm, only keys up to this size are converted. Workers need that for their short lists. */
const ALARM_BYTES_MAX = 64 * 1024

const busy: Rejection = { code: 'Overloaded', message: `${CONVERSIONS_MAX} other keys are being moved into memory` }

/** Drops the conversions that have stalled, and sets the timer for the others. Returns the work that was done. */
export function dropStalledConversions(state: State): number {
  const { conversions, conversionExpiry } = residentOf(state)
  state.timers.stop(conversionExpiry)
  for (const [name, { untilMs }] of conversions) {
    if (untilMs <= state.timeMs) conversions.delete(name)
    else state.timers.setNoLater(conversionExpiry, untilMs)
  }
  return 1 + conversions.size
}

/** Applies a transaction that has a content and no commands. A piece that is out of date changes nothing. */
export function convert(context: ApplyContext, session: Session, transaction: RedisTransaction): Rejection | undefined {
  const { state } = context
  const content = transaction.contents![0]!
  const meter = new Meter()
  try {
    const name = checkedName(content.key, content.database)
    // The machine cannot verify the content, so the user must be allowed to replace it.
    const isObject = content.type === 'list' || content.type === 'stream'
    const denial = (isObject ? deny(state, session, 'read', name) : undefined) ?? deny(state, session, 'write', name)
    if (denial !== undefined) return denial
    expireIfDue(context, name)
    if (isObject) return addPiece(context, session, name, content, meter)
    const key = describe({ state, nowMs: state.timeMs }, name)
    if (key.logRange === undefined || key.version !== content.version) return undefined
    const drafts = new Drafts(state, { operations: [], contents: [content] })
    const draft = drafts.get(name, meter)
    drafts.loadContent(draft, meter)
    return commitDraft(context, session, { ...draft, loaded: undefined, isChanged: true })
  } catch (thrown) {
    if (thrown instanceof Abort) return thrown
    throw thrown
  } finally {
    dropStalledConversions(state)
    context.routing -= 1 + Math.floor(meter.used / UNITS_PER_ROUTING)
  }
}

function addPiece(
  context: ApplyContext,
  session: Session,
  name: string,
  content: KeyContent,
  meter: Meter,
): Rejection | undefined {
  const { state } = context
  const { conversions } = residentOf(state)
  const object = objectAt(state, name)
  if (object === undefined) return undefined
  const isQueue = object instanceof Queue
  const denial = isQueue ? undefined : deny(state, session, 'configure', name)
  if (denial !== undefined) return denial
  const { version, length } = describe({ state, nowMs: state.timeMs }, name)
  const earlier = conversions.get(name)?.version === version ? conversions.get(name) : undefined
  conversions.delete(name)
  const isLeftOver = isQueue && isIdleList(state, object) && valueAt(state, name) === undefined
  const protection = isLeftOver ? undefined : protectionRejection(state, object)
  if (protection !== undefined) return protection
  const use =
    isSharedName(state, name) && !isLeftOver
      ? 'another protocol uses it'
      : isQueue
        ? useOfQueue(state, object)
        : useOfStream(state, object)
  if (use !== undefined) {
    return precondition(
      `this command or script needs '${name}' in memory, but it must stay a ${isQueue ? 'queue' : 'stream'}: ${use}`,
    )
  }
  const value = earlier?.value.clone() ?? emptyValue(isQueue ? 'list' : 'stream')
  const isNext = content.version === version && content.from === value.size
  if (isNext) meter.charge(ELEMENT_UNITS * content.items.length)
  if ((isNext && !addItems(value, content.items)) || value.size > length)
    return invalid('the content of the key is malformed')
  if (value.size === length) return finish(context, session, object, value, meter)
  const groupBytes = isQueue ? 0 : movedGroupBytes(object)
  const reservedBytes = Math.max(value.heapBytes, storedBytes(object) + length * ELEMENT_BYTES) + groupBytes
  if (state.memory.isRaised && reservedBytes > ALARM_BYTES_MAX) return state.memory.rejection
  const rejection = conversions.size >= CONVERSIONS_MAX ? busy : memoryLimitRejection(state, reservedBytes)
  const untilMs = earlier?.value.size === value.size ? earlier.untilMs : state.timeMs + STALL_MS
  if (rejection === undefined) conversions.set(name, { version, value, reservedBytes, untilMs })
  return rejection
}

/** Returns false if the items are not valid entries of a stream. */
function addItems(value: Values['list' | 'stream'], items: readonly string[]): boolean {
  if (value.type === 'list') for (const item of items) value.push('right', item)
  for (let at = 0; value.type === 'stream' && at < items.length;) {
    const [id, count] = [items[at++], Number(items[at++])]
    if (!isIdText(id) || readId(id) <= value.lastId || !(count > 0 && count % 2 === 0 && at + count <= items.length))
      return false
    value.append(readId(id), items.slice(at, at + count))
    at += count
  }
  return true
}

function storedBytes(object: Queue | Stream): number {
  if (!(object instanceof Queue)) return object.partitions[0]!.bytes
  const { backlog, unsizedBytes, unsizedCount } = object
  return Math.max(backlog.waitingBytes, Math.ceil((listLength(object) * unsizedBytes) / Math.max(1, unsizedCount)))
}

function finish(
  context: ApplyContext,
  session: Session,
  object: Queue | Stream,
  value: Values['list' | 'stream'],
  meter: Meter,
): Rejection | undefined {
  const { name } = object
  if (value.type === 'stream') {
    const { highestId, maxDeletedId, next } = (object as Stream).partitions[0]!
    Object.assign(value, { lastId: higherId(highestId, value.lastId), maxDeletedId, added: next })
    copyGroups(context.state, object as Stream, value, meter)
  }
  const expiresMs = keyExpiresMs(object)
  const draft = {
    name,
    row: undefined,
    logged: undefined,
    value,
    expiresMs,
    isChanged: true,
    keepsVersion: false,
    isOwned: true,
    measuredBytes: 0,
    wasList: value.type === 'list',
  }
  return commitDraft(context, session, draft, () => {
    if (object instanceof Queue) deleteQueue(context.state, object, 'moved')
    else deleteStream(context, session, { stream: name })
    context.effects.push({
      type: 'audited',
      to: currentAttachment(session)!,
      user: session.user,
      action: 'convertKey',
      subject: name,
      limit: 'routine',
    })
  })
}

function commitDraft(
  context: ApplyContext,
  { user }: Session,
  draft: Draft,
  removeOriginal?: () => void,
): Rejection | undefined {
  // Let short lists pass the memory alarm, since a worker's script can drain a queue only once it is in memory.
  const { value } = draft
  const isShortList = typeof value === 'object' && value.type === 'list' && value.heapBytes <= ALARM_BYTES_MAX
  const commit = new Commit(context, user, [draft])
  // The groups of a stream only move, so they pass their limits and quotas.
  commit.groupGrowth = undefined
  const rejection = commit.rejection(false, context.state.memory.isRaised && isShortList)
  if (rejection !== undefined) return rejection
  removeOriginal?.()
  commit.write()
  return undefined
}

/** Returns why the queue must not be converted. */
function useOfQueue(state: State, queue: Queue): string | undefined {
  if (!queue.isTransient || queue.consumers.size > 0) return 'another protocol uses it'
  if (queue.bindings.size + state.exchanges.countTo(queue) + queue.deadLetterOf > 0) return 'messages are routed to it'
  if (queue.isPaused || Object.keys(queue.settings).length > 0) return 'it is paused or has settings'
  const isPlain = queue.length === listLength(queue) && queue.flowJobs === undefined && queue.jobIds === undefined
  return isPlain ? undefined : 'it holds jobs of another protocol'
}

/** Returns why the stream must not be converted. */
function useOfStream(state: State, stream: Stream): string | undefined {
  const { id, kind, partitions, retention } = stream
  const { hasResidentGroups } = state.rules
  if (
    stream.groups.size > 0 ||
    (stream.redisGroups.size > 0 && !hasResidentGroups) ||
    state.protocols.hasKafkaOffsets(stream)
  )
    return hasResidentGroups ? 'it has consumer groups of the SDK or Kafka' : 'it has consumer groups'
  state.workUnits += state.sessions.size + stream.redisGroups.size
  const hasReader = [...state.sessions.values()].some(
    ({ protocol, streamReaders }) =>
      protocol !== Protocol.redis && [...(streamReaders?.values() ?? [])].some((each) => each.stream === id),
  )
  const isPlain = kind === 'plain' && partitions.length === 1 && stream.delayed + partitions[0]!.openSpans === 0
  if (stream.defaults?.protocol !== Protocol.redis || hasReader || !isPlain) return 'another protocol uses it'
  const routing = routingOf(state, stream)
  if (routing !== undefined) return hasResidentGroups ? routing : 'it has bindings'
  return stream.offload || stream.config !== '' || Object.values(retention).some(Number.isFinite)
    ? 'it has settings'
    : groupMoveProblem(stream)
}

/** Returns which messages would no longer be routed after a conversion. */
function routingOf(state: State, stream: Stream): string | undefined {
  const { name } = stream
  if (chosenBindings(stream) + state.exchanges.countTo(stream) > 0) return 'it has bindings'
  // Kafka's default binding is the only record of its producers, and of its consumers that commit no offsets.
  if (stream.bindings.size > 0)
    return `a Kafka client has used it; if no other protocol needs it any more, run 'meshmq stream unbind ${name} ${name}'`
  if (isStored(othersOf(state, name))) return 'a queue or another stream is bound to its name, and gets its entries'
  return streamDeletionRejection(state, stream) && 'it gets dead letters'
}
