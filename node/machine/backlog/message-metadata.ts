/**
 * The metadata of a message in a queue: its failures, the crashes of its consumers, its dead-letter records, TTL, key
 * and priority. Most messages have none, and so cost nothing here. A metadata object is immutable, and messages with
 * equal metadata may share one.
 */

import type { DeadLetterNotice } from '../../../wire/frames/deliver.ts'
import { defaults } from '../../../wire/limits.ts'
import type { ListEnd } from '../../../wire/redis/operations.ts'
import { DEAD_LETTER_RECORDS_MAX } from '../base/constants.ts'
import type { MessageUsage } from '../base/message-usage.ts'

/**
 * The location of an error text in the log: the entry, and the number of the error in its frame
 * (entry/entry.ts).
 */
export interface ErrorLocation {
  readonly index: number
  readonly position: number
}

/** Records how often the message was dead-lettered from one queue for one reason. */
export interface DeadLetterRecord
  extends Omit<DeadLetterNotice, 'error' | 'errorName' | 'errorStack' | 'topic' | 'exchange'> {
  readonly error?: ErrorLocation
  /**
   * The topic or exchange route through which the message first reached this record's queue, if it was republished
   * there as a dead letter. Undefined if it arrived through its original publish.
   */
  readonly from?: string
  /** The destination to which the dead letter was last republished. Undefined if it went to a queue without routing. */
  readonly to?: string
  /** If the message had entered this record's queue as a dead letter, the queue from which it came. */
  readonly origin?: string
  /**
   * If the message failed in an exclusive queue, the name of the user who owned that queue. It is empty if the owning
   * session had no user.
   */
  readonly owner?: string
  /**
   * The end of the Redis list (left or right) at which elements were pushed. It is set only if the message failed in a
   * queue that a Redis push had created. Such a queue is deleted when it is empty, and a redrive needs this field to
   * create it again.
   */
  readonly pushedAt?: ListEnd
}

/**
 * The dead-letter hops and copies of a message. Only a message that came from another queue has this record. Both
 * counts restart when the message is published, rejected by a consumer, or moved by an operator.
 */
export interface Transfer {
  /**
   * How often the message was dead-lettered from queue to queue. Its latest dead-letter records describe these hops.
   */
  readonly hops: number
  /** How far the message has fanned out: the product of the numbers of queues that each hop has reached. */
  readonly copies: number
}

/**
 * The hop and copy counts of a dead letter are reset to this value when an operator moves the message or a consumer
 * rejects it.
 */
export const NO_HOPS: Transfer = { hops: 0, copies: 1 }

/** What a dead letter remembers of its source queue, if its last failure there was in an SQS receive. */
export interface DeadLetterSource {
  /**
   * The id that the message had in its source queue (`copyId`), by which an SQS receipt from that queue can still
   * delete it. Empty if the dead-letter queue's index of these ids was full.
   */
  readonly id: string
  /** True if the dead-letter queue still delivers this message in order with the other messages of its key. */
  readonly keepsKey: boolean
}

/** The stream, partition and offset from which a stream group has read a message. */
export interface StreamLocation {
  readonly stream: number
  readonly partition: number
  /** The message's stream offset minus its position in its log entry, so consecutive messages can share it. */
  readonly offsetBase: number
}

export interface MessageMetadata {
  /** The number of failed deliveries since the message was enqueued in its current queue. */
  readonly failures: number
  /** The error of the last failure. Undefined if that failure had no error, and before machine version 5. */
  readonly lastError: ErrorLocation | undefined
  /** Number of consumers that crashed while they held the message, at most `CRASH_COUNT_MAX`. */
  readonly crashCount: number
  readonly deaths: readonly DeadLetterRecord[]
  /** True if the message came into its current queue as a dead letter. A redrive or a move normally resets it. */
  readonly isDead: boolean
  /**
   * The message's own TTL in milliseconds, or infinity. Before machine version 5 it is the queue's TTL if that is
   * shorter.
   */
  readonly ttlMs: number
  /** The machine time at which the message's own TTL ends, or infinity. */
  readonly expiresMs: number
  /**
   * The machine time at which the message was enqueued. It is 0 if the queue had no TTL at that time, or if the machine
   * version was below 5.
   */
  readonly enqueuedMs: number
  /**
   * The size of the message, rounded up to 7 significant bits, so that many messages share metadata. 0 if it is
   * unknown. Only messages that may come to a queue with `maxBytes` need it.
   */
  readonly bytes: number
  /**
   * The `maxAttempts` that the publisher has set for this message. It overrides the queue's setting. 0 if it is not
   * set.
   */
  readonly maxAttempts: number
  /**
   * The message's partition and offset, if a stream group has read it from a stream. The field is kept when the message
   * moves to other queues, because a redrive may return the message to the group.
   */
  readonly location: StreamLocation | undefined
  /** The message's ordering key. Messages with the same key are delivered one after the other. */
  readonly key: string | undefined
  /** The priority level in its queue (state/priorities.ts). */
  readonly priority: number
  /** The priority that the publisher gave, if it cannot be derived from the queue's priority level in `priority`. */
  readonly given: number | undefined
  /**
   * The destination to which the message was published. Undefined unless its queue needs that to route dead letters.
   */
  readonly sent: string | undefined
  /**
   * How many dead-letter hops and copies led to this message, if it came from another queue. Undefined if the message
   * was published directly into its queue, and before machine version 5.
   */
  readonly transfer: Transfer | undefined
  /**
   * The wall-clock time at which an SQS receive first got the message from this queue or, for a dead letter, from its
   * source queue. 0 if none has got it yet.
   */
  readonly firstTakenMs: number
  /**
   * The log index at which the message was moved back, after failing repeatedly in SQS receives. 0 if it never was. SQS
   * receives get the message only after all messages that were enqueued up to this index.
   */
  readonly movedBackAt: number
  /**
   * Identifies the message in its source queue, so that an SQS receipt from there can still delete it. Set only for a
   * dead letter whose last failure was in an SQS receive. A redrive or a move keeps the `id`.
   */
  readonly source: DeadLetterSource | undefined
  /**
   * The queue in which the message began, if it left that queue by a move. If it left as a dead letter, its first
   * dead-letter record names the queue instead.
   */
  readonly movedFrom: string | undefined
  /**
   * The bytes that the message counts toward a user's quota `diskBytes`, if any. The field is kept when the message
   * moves to another queue.
   */
  readonly usage: MessageUsage | undefined
}

/**
 * A message with this many consumer crashes is a possible poison message, and is delivered in isolation.
 */
export const CRASH_COUNT_MAX = 2

const noRecords: readonly DeadLetterRecord[] = []
const forEver = { ttlMs: Number.POSITIVE_INFINITY, expiresMs: Number.POSITIVE_INFINITY }
const none: MessageMetadata = {
  failures: 0,
  lastError: undefined,
  crashCount: 0,
  deaths: noRecords,
  isDead: false,
  ...forEver,
  enqueuedMs: 0,
  bytes: 0,
  maxAttempts: 0,
  location: undefined,
  key: undefined,
  priority: defaults.priority,
  given: undefined,
  sent: undefined,
  transfer: undefined,
  firstTakenMs: 0,
  movedBackAt: 0,
  source: undefined,
  movedFrom: undefined,
  usage: undefined,
}
/** Shared metadata of messages that were never dead-lettered, indexed by failures and crash count. */
const known: MessageMetadata[] = [none]
const KNOWN_FAILURES_MAX = 1000
/**
 * Shared metadata objects for messages whose only metadata is their size, by rounded size (about a thousand values).
 */
const sized = new Map<number, MessageMetadata>()
/** Message sizes up to this many bytes are stored exactly. Larger ones are rounded up to 7 significant bits. */
const SIZES = 2 ** 7

export function withFailure(metadata = none, lastError?: ErrorLocation): MessageMetadata {
  return internMetadata({ ...metadata, failures: metadata.failures + 1, lastError })
}

export function withCrash(metadata = none): MessageMetadata {
  return internMetadata({ ...metadata, crashCount: metadata.crashCount + 1 })
}

export function withSqsReceive(metadata = none, wallMs: number): MessageMetadata {
  return metadata.firstTakenMs > 0 ? metadata : { ...metadata, firstTakenMs: wallMs }
}

/** The metadata of a message that is dead-lettered. Its counters and TTL are reset for the new queue. */
export function withDeadLetterRecord(
  metadata = none,
  record: DeadLetterRecord,
  source?: DeadLetterSource,
): MessageMetadata {
  const { firstTakenMs } = metadata
  return { ...none, ...keptFields(metadata), deaths: withRecord(record, metadata), isDead: true, firstTakenMs, source }
}

/** The fields that a message keeps when it moves to another queue. */
function keptFields(metadata: MessageMetadata): Partial<MessageMetadata> {
  const { bytes, key, priority, given, sent, movedFrom, usage, maxAttempts, location } = metadata
  return { bytes, maxAttempts, location, key, priority, given, sent, movedFrom, usage }
}

/** Unlike `isDead`, this also holds for a dead letter that was republished or redriven. */
export function wasDeadLettered(metadata: MessageMetadata | undefined): boolean {
  return metadata !== undefined && metadata.deaths.length > 0
}

/** Returns where the message was last republished, or else where it was first published, if that is recorded. */
export function destinationOf({ deaths, sent }: MessageMetadata = none): string | undefined {
  return deaths.find(({ to }) => to !== undefined)?.to ?? sent
}

/**
 * Returns the message's dead-letter records with `record` first. An earlier record for the same queue and reason is
 * merged into it, and its count is raised.
 */
function withRecord(record: DeadLetterRecord, metadata: MessageMetadata): readonly DeadLetterRecord[] {
  const { deaths } = metadata
  const previous = deaths.find(({ queue, reason }) => queue === record.queue && reason === record.reason)
  if (previous === undefined) {
    const from = deaths.find(({ to }) => to !== undefined)?.to
    const first = { ...record, ...(from !== undefined && { from }), ...(deaths.length === 0 && { isFirst: true }) }
    // At the limit on dead-letter records, drop the oldest record. The record of the very first dead-lettering is
    // always kept.
    const others = deaths.length < DEAD_LETTER_RECORDS_MAX ? deaths : deaths.toSpliced(deaths.findLastIndex(isLater), 1)
    return [first, ...others]
  }
  const { count, from, isFirst, wallMs, firstWallMs = wallMs } = previous
  const again = {
    ...record,
    count: count + 1,
    firstWallMs,
    ...(from !== undefined && { from }),
    ...(isFirst && { isFirst }),
  }
  return [again, ...deaths.filter((each) => each !== previous)]
}

function isLater({ isFirst }: DeadLetterRecord): boolean {
  return isFirst !== true
}

/** The metadata of a message that an operator has moved to another queue. Its counters and TTL are reset. */
export function resetForMove(metadata = none): MessageMetadata | undefined {
  const { deaths } = metadata
  if (deaths.length === 0) return freshMetadata(metadata)
  return { ...none, ...keptFields(metadata), deaths }
}

/**
 * Returns the metadata for redriving a message that was dead-lettered more than once. For example, a message went from
 * queue A to B to C. A redrive from C makes it a dead letter in B again, with its record from A first, so the next
 * redrive returns it to A. Returns undefined if the message was not a dead letter in B.
 */
export function returnedDead(metadata: MessageMetadata): MessageMetadata | undefined {
  const { deaths } = metadata
  const previous = deaths.find(({ queue }) => queue === deaths[0]!.origin)
  if (previous === undefined) return undefined
  return {
    ...none,
    ...keptFields(metadata),
    deaths: [previous, ...deaths.filter((each) => each !== previous)],
    isDead: true,
  }
}

export function withTransfer(metadata = none, transfer: Transfer): MessageMetadata {
  return { ...metadata, transfer }
}

export function withFirstQueue(metadata: MessageMetadata, queue: string): MessageMetadata {
  return metadata.deaths.length > 0 || metadata.movedFrom !== undefined ? metadata : { ...metadata, movedFrom: queue }
}

/** Shared metadata of new messages that have neither a key nor a stored size, indexed by priority level. */
const byPriority: MessageMetadata[] = []
/**
 * Shared metadata of new messages that need the field `given`, indexed by its value. That field holds the publisher's
 * priority if the priority cannot be derived from the message's priority level.
 */
const byGiven: MessageMetadata[] = []

const KEYS_KNOWN = 2 ** 13
/**
 * A cache of the metadata of new messages with a key, indexed by a hash of the key's last characters. The array is
 * prefilled, because V8 reads sparse arrays slowly.
 */
const byKey = new Array<MessageMetadata>(KEYS_KNOWN).fill(none)
/** How many characters at the end of a key are hashed for `byKey`. Keys mostly differ in their last characters. */
const CHARACTERS_COMPARED = 4

/** The metadata of a new message with this key and the default priority. It is cached, since keys repeat. */
function keyed(key: string): MessageMetadata {
  let hash = key.length
  for (let i = Math.max(0, key.length - CHARACTERS_COMPARED); i < key.length; i++) hash = 31 * hash + key.charCodeAt(i)
  const slot = hash & (KEYS_KNOWN - 1)
  const known = byKey[slot]!
  if (known.key === key) return known
  const metadata = { ...none, key }
  byKey[slot] = metadata
  return metadata
}

export function ordered(
  key: string | undefined,
  priority: number = defaults.priority,
  given?: number,
): MessageMetadata | undefined {
  if (key !== undefined)
    return priority === defaults.priority && given === undefined ? keyed(key) : { ...none, key, priority, given }
  if (given !== undefined) {
    const known = byGiven[given]
    if (known?.priority !== priority) byGiven[given] = { ...none, priority, given }
    return byGiven[given]
  }
  if (priority === defaults.priority) return undefined
  byPriority[priority] ??= { ...none, priority }
  return byPriority[priority]
}

/**
 * Returns the metadata with which a delayed or moved message is enqueued. Only its `keptFields` are kept.
 */
export function freshMetadata(metadata = none): MessageMetadata | undefined {
  const { bytes, key, priority, given, sent, movedFrom } = metadata
  if (sent !== undefined || movedFrom !== undefined || metadata.maxAttempts > 0 || metadata.location !== undefined)
    return { ...none, ...keptFields(metadata) }
  return withUsage(withSize(ordered(key, priority, given), bytes), metadata.usage)
}

/**
 * A cache of the metadata of messages that have nothing but a quota usage. Messages with the same size and quota owner
 * then share one metadata object.
 */
const byUsage = new WeakMap<MessageUsage, MessageMetadata>()

export function withUsage(
  metadata: MessageMetadata | undefined,
  usage: MessageUsage | undefined,
): MessageMetadata | undefined {
  if (usage === undefined) return metadata
  if (metadata !== undefined && metadata !== none) return { ...metadata, usage }
  if (!byUsage.has(usage)) byUsage.set(usage, { ...none, usage })
  return byUsage.get(usage)
}

export function withMaxAttempts(metadata: MessageMetadata | undefined, maxAttempts = 0): MessageMetadata | undefined {
  return maxAttempts === 0 ? metadata : { ...(metadata ?? none), maxAttempts }
}

export function withLocation(metadata = none, location: StreamLocation): MessageMetadata {
  return { ...metadata, location }
}

export function withDestination(metadata = none, sent: string): MessageMetadata {
  return { ...metadata, sent }
}

/** A size of 0 means "unknown", and leaves the metadata unchanged. */
export function withSize(metadata: MessageMetadata | undefined, bytes: number): MessageMetadata | undefined {
  if (bytes === 0) return metadata
  if (metadata !== undefined && metadata !== none) return { ...metadata, bytes }
  const known = sized.get(bytes) ?? { ...none, bytes }
  sized.set(bytes, known)
  return known
}

export function roundedSize(bytes: number): number {
  let unit = 1
  while (bytes > unit * SIZES) unit *= 2
  return Math.ceil(bytes / unit) * unit
}

/**
 * The value that is stored for a TTL of 0. It lets the message be delivered at the instant at which it is enqueued. It
 * is below every other TTL, so the message expires before all others.
 */
export const MOMENT_MS = 0.5

export function withTtl(metadata = none, ttlMs: number, nowMs: number): MessageMetadata {
  return withTimes(metadata, ttlMs, nowMs + (ttlMs === 0 ? MOMENT_MS : ttlMs), 0)
}

export function withEnqueueTime(metadata = none, nowMs: number): MessageMetadata {
  return withTimes(metadata, metadata.ttlMs, metadata.expiresMs, nowMs)
}

/** Copies field by field, since a spread takes several times as long. */
export function withTimes(
  metadata: MessageMetadata,
  ttlMs: number,
  expiresMs: number,
  enqueuedMs: number,
): MessageMetadata {
  const { failures, lastError, crashCount, deaths, isDead, bytes, key, priority, given, sent, transfer } = metadata
  return {
    failures,
    lastError,
    crashCount,
    deaths,
    isDead,
    ttlMs,
    expiresMs,
    enqueuedMs,
    bytes,
    maxAttempts: metadata.maxAttempts,
    location: metadata.location,
    key,
    priority,
    given,
    sent,
    transfer,
    firstTakenMs: metadata.firstTakenMs,
    movedBackAt: metadata.movedBackAt,
    source: metadata.source,
    movedFrom: metadata.movedFrom,
    usage: metadata.usage,
  }
}

export function expiresMs(metadata: MessageMetadata | undefined): number {
  return metadata === undefined ? Number.POSITIVE_INFINITY : metadata.expiresMs
}

export function isPossiblePoison(metadata: MessageMetadata | undefined): boolean {
  return metadata !== undefined && metadata.crashCount === CRASH_COUNT_MAX
}

/** Returns a shared metadata object with the same values if there is one, to save memory. */
export function internMetadata(metadata: MessageMetadata): MessageMetadata {
  const { failures, crashCount, deaths, isDead, ttlMs, bytes, key, priority, given, sent } = metadata
  if (deaths.length > 0 || isDead || ttlMs !== forEver.ttlMs || failures > KNOWN_FAILURES_MAX) return metadata
  if (key !== undefined || priority !== none.priority || given !== undefined || sent !== undefined) return metadata
  if (metadata.maxAttempts > 0 || metadata.location !== undefined) return metadata
  if (metadata.enqueuedMs !== 0 || metadata.transfer !== undefined || metadata.lastError !== undefined) return metadata
  if (metadata.firstTakenMs !== 0 || metadata.movedBackAt !== 0 || metadata.movedFrom !== undefined) return metadata
  if (metadata.usage !== undefined) return metadata
  if (bytes > 0) return failures === 0 && crashCount === 0 ? withSize(undefined, bytes)! : metadata
  const number = failures * (CRASH_COUNT_MAX + 1) + crashCount
  const shared = known[number] ?? { ...none, failures, crashCount }
  known[number] = shared
  return shared
}

/** Whether two messages have equal metadata. Compares by value, since object identity differs between replicas. */
export function isSameMetadata(a: MessageMetadata | undefined, b: MessageMetadata | undefined): boolean {
  if (a === b) return true
  if (a === undefined || b === undefined) return false
  return a.ttlMs === b.ttlMs && a.expiresMs === b.expiresMs && a.enqueuedMs === b.enqueuedMs && isSameButForTimes(a, b)
}

export function isSameButForTimes(a: MessageMetadata, b: MessageMetadata): boolean {
  if (a.failures !== b.failures || a.crashCount !== b.crashCount || a.isDead !== b.isDead) return false
  if (a.bytes !== b.bytes || a.key !== b.key || a.priority !== b.priority || a.firstTakenMs !== b.firstTakenMs)
    return false
  if (a.maxAttempts !== b.maxAttempts || !isSameLocation(a.location, b.location)) return false
  if (a.given !== b.given || a.sent !== b.sent || !isSameError(a.lastError, b.lastError)) return false
  if (a.transfer?.hops !== b.transfer?.hops || a.transfer?.copies !== b.transfer?.copies) return false
  if (a.movedBackAt !== b.movedBackAt || a.movedFrom !== b.movedFrom) return false
  if (a.source?.id !== b.source?.id || a.source?.keepsKey !== b.source?.keepsKey) return false
  if (a.usage?.quotaOwner !== b.usage?.quotaOwner || a.usage?.bytes !== b.usage?.bytes) return false
  if (a.usage?.customer !== b.usage?.customer || a.usage?.isQueuedWhenDead !== b.usage?.isQueuedWhenDead) return false
  if (a.deaths === b.deaths) return true
  return a.deaths.length === b.deaths.length && a.deaths.every((record, i) => isSameRecord(record, b.deaths[i]!))
}

export function isSameRecord(a: DeadLetterRecord, b: DeadLetterRecord): boolean {
  if (a === b) return true
  if (a.queue !== b.queue || a.reason !== b.reason || a.attempts !== b.attempts || a.wallMs !== b.wallMs) return false
  if (a.count !== b.count || a.firstWallMs !== b.firstWallMs || a.isFirst !== b.isFirst) return false
  if (a.from !== b.from || a.to !== b.to || a.origin !== b.origin || a.owner !== b.owner) return false
  return a.pushedAt === b.pushedAt && isSameChild(a.child, b.child) && isSameError(a.error, b.error)
}

/** A child that was redriven can fail again in another way. */
function isSameChild(a: DeadLetterRecord['child'], b: DeadLetterRecord['child']): boolean {
  if (a === b) return true
  if (a === undefined || b === undefined || a.session !== b.session || a.sequence !== b.sequence) return false
  return a.queue === b.queue && a.outcome === b.outcome && isSameChild(a.cause, b.cause)
}

function isSameLocation(a: StreamLocation | undefined, b: StreamLocation | undefined): boolean {
  return a === b || (a?.offsetBase === b?.offsetBase && a?.partition === b?.partition && a?.stream === b?.stream)
}

function isSameError(a: ErrorLocation | undefined, b: ErrorLocation | undefined): boolean {
  return a === b || (a?.index === b?.index && a?.position === b?.position)
}
