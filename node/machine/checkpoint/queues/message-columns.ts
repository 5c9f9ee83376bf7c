/**
 * How a checkpoint stores a message: its position in the log, its order key if it has an explicit one, and its metadata
 * if it has any. The writer and the reader are both in this file, so that they are changed together.
 *
 *     log index, signed, as the difference to the row before |
 *     4 × position + 2 if metadata follows + 1 if an order key follows |
 *     order index, as the difference to the log index | order number | metadata
 *
 * The metadata is stored as 0 if it equals the previous metadata in the piece. Otherwise it is:
 *
 *     1 + 4 × crashCount + flags | failures | ttlMs | expiresMs | bytes | number of dead-letter records | records |
 *     priority and key | destination | published priority, if the level does not imply it | enqueuedMs | hops, copies |
 *     index and position of the last error | firstTakenMs | movedBackAt | id and keepsKey of the source |
 *     movedFrom | maxAttempts | stream, partition and signed offsetBase | quota owner and bytes of the usage, and
 *     since machine version 11 the usage's flags, and its customer if that is not the quota owner
 *
 * Each of the parts after the records is present only if its flag is set: 2, 16, 32, 64, 128, 256, 512, 1024,
 * 2048, 4096, 16384, 32768 and 8192, in this order.
 * Flag 1 marks a dead letter. The part 'priority and key' is twice the priority level, plus 1
 * if a key follows, and then that key. A dead-letter record is:
 *
 *     queue | reason + flags | attempts | wallMs | error index | error position | count, firstWallMs |
 *     from | to | origin | owner
 *
 * An error index of 0 means that there is no error, and no position follows it. Each of the last five parts is present
 * only if its flag is set: 8, 16, 32, 128 and 256, in this order. Flag 64 marks the first record. Flags 512 and 1024
 * mark a message from a Redis list that was pushed at its left or right end. With flag 2048, the record ends with the
 * child that has made a parent fail: session | sequence | queue | outcome. If 8 is added to the outcome, the same four
 * fields follow for the descendant with which the failure began.
 *
 * Machine version 3 has neither order keys nor metadata, so its rows hold the plain position. In its rows of messages
 * that were never delivered, the difference of the log index has no sign.
 */

import { deathReasons } from '../../../../wire/frames/deliver.ts'
import { defaults } from '../../../../wire/limits.ts'
import { type FailedChild, flowOutcomes } from '../../../../wire/model/flow.ts'
import {
  CRASH_COUNT_MAX,
  type DeadLetterRecord,
  internMetadata,
  isSameMetadata,
  type MessageMetadata,
  withUsage,
} from '../../backlog/message-metadata.ts'
import { FRONT_INDEX, type MessageRange } from '../../backlog/order-key.ts'
import { DEAD_LETTER_RECORDS_MAX } from '../../base/constants.ts'
import type { IndexSet } from '../../base/index-set.ts'
import { InvariantError } from '../../base/invariant-error.ts'
import type { MessageUsage } from '../../base/message-usage.ts'
import { rulesOf } from '../../base/rules.ts'
import type { LiveMessages } from '../../entry/live-messages.ts'
import { PRIORITY_LEVEL_MAX } from '../../state/priorities.ts'
import type { Usage } from '../../state/usage/usage.ts'
import type { ChunkReader } from '../format/chunk-reader.ts'
import type { ChunkWriter } from '../format/chunk-writer.ts'
import { CheckpointFormatError, present } from '../format/errors.ts'

export type MessageColumns = Pick<MessageRange, 'index' | 'position' | 'orderIndex' | 'orderNumber' | 'metadata'>

/**
 * Bit flags that say which optional fields of a message's metadata follow in the checkpoint. In this order: original
 * destination, published priority, enqueue time, hop and copy counts, last error, time of the first SQS receive,
 * `movedBackAt`, the id in the source queue, and `movedFrom`. In the same number, flag 1 marks a dead letter, flag 2
 * says that a priority or key follows, and the bits 4 and 8 hold the crash count.
 */
const [SENT, GIVEN, JOINED, TRANSFER, LAST_ERROR, RECEIVED, MOVED_BACK, SOURCE] = [
  16, 32, 64, 128, 256, 512, 1024, 2048,
]
const MOVED_FROM = 4096
const USAGE = 8192
const MAX_ATTEMPTS = 16_384
const LOCATION = 32_768
/** Flags of a usage. */
const UNQUEUED_WHEN_DEAD = 1
const OWNER_IS_CUSTOMER = 2
const OTHER_CUSTOMER = 4
/** Flags of a dead-letter record. */
const [AGAIN, FROM, TO, FIRST, ORIGIN, OWNER, LEFT, RIGHT] = [8, 16, 32, 64, 128, 256, 512, 1024]
const CHILD = 2048

function flag(isSet: boolean, value: number): number {
  return isSet ? value : 0
}

function hasFlag(flags: number, value: number): boolean {
  return (flags & value) !== 0
}

/** The properties of a section that change how its messages are stored. */
interface RowFormat {
  readonly machineVersion: number
  /**
   * True for the section `ready`, whose messages were never delivered. Log indexes are delta-encoded. Machine version 3
   * stores this section in log order, so its deltas are unsigned.
   */
  readonly isReady: boolean
}

export class MessageColumnWriter {
  readonly #format: RowFormat
  readonly #references: LiveMessages
  #index = 0
  #metadata: MessageMetadata | undefined

  /**
   * The writer adds the log positions of the messages' bodies and error texts to `references`, so that they are kept.
   */
  constructor(format: RowFormat, references: LiveMessages) {
    this.#format = format
    this.#references = references
  }

  /** Resets the delta encoding. Call it when the rows continue in a new chunk, which must be decodable on its own. */
  begin(): void {
    this.#index = 0
    this.#metadata = undefined
  }

  /** Also records that the checkpoint needs the bodies of all `count` messages. */
  write(out: ChunkWriter, { index, position, orderIndex, orderNumber, metadata }: MessageColumns, count: number): void {
    const ahead = index - this.#index
    this.#index = index
    if (!rulesOf(this.#format.machineVersion).extendsCheckpoints) {
      // Keep the whole log entry, because release 0.1.0 cannot read an entry from which compaction removed messages.
      this.#references.addEntry(index)
      if (orderIndex !== 0 || metadata !== undefined) {
        throw new InvariantError('a message has an order key or metadata before machine version 4')
      }
      if (this.#format.isReady) out.number(ahead)
      else out.signed(ahead)
      out.number(position)
      return
    }
    this.#references.add(index, position, count)
    out.signed(ahead)
    out.number(4 * position + (metadata === undefined ? 0 : 2) + (orderIndex === 0 ? 0 : 1))
    if (orderIndex !== 0) {
      out.number(orderIndex - index)
      out.number(orderNumber)
    }
    if (metadata !== undefined) this.#writeMetadata(out, metadata)
  }

  #writeMetadata(out: ChunkWriter, metadata: MessageMetadata): void {
    const { failures, crashCount, deaths, isDead, ttlMs, expiresMs, bytes, key, priority, given, sent } = metadata
    const { enqueuedMs, transfer, lastError, firstTakenMs, movedBackAt, source, movedFrom, usage } = metadata
    const { maxAttempts, location } = metadata
    if (lastError !== undefined) this.#references.add(lastError.index, lastError.position)
    for (const { error } of deaths) if (error !== undefined) this.#references.add(error.index, error.position)
    if (isSameMetadata(this.#metadata, metadata)) {
      out.number(0)
      return
    }
    this.#metadata = metadata
    const hasOrder = key !== undefined || priority !== defaults.priority
    const flags =
      flag(isDead, 1) +
      flag(hasOrder, 2) +
      flag(maxAttempts > 0, MAX_ATTEMPTS) +
      flag(location !== undefined, LOCATION) +
      flag(sent !== undefined, SENT) +
      flag(given !== undefined, GIVEN) +
      flag(lastError !== undefined, LAST_ERROR) +
      flag(firstTakenMs !== 0, RECEIVED) +
      flag(movedBackAt !== 0, MOVED_BACK) +
      flag(source !== undefined, SOURCE) +
      flag(movedFrom !== undefined, MOVED_FROM) +
      flag(usage !== undefined, USAGE)
    out.number(1 + 4 * crashCount + flags + flag(enqueuedMs !== 0, JOINED) + flag(transfer !== undefined, TRANSFER))
    out.number(failures)
    out.number(ttlMs)
    out.number(expiresMs)
    out.number(bytes)
    out.number(deaths.length)
    for (const record of deaths) writeRecord(out, record)
    if (hasOrder) out.number(2 * priority + (key === undefined ? 0 : 1))
    if (key !== undefined) out.text(key)
    if (sent !== undefined) out.text(sent)
    if (given !== undefined) out.number(given)
    if (enqueuedMs !== 0) out.number(enqueuedMs)
    if (transfer !== undefined) {
      out.number(transfer.hops)
      out.number(transfer.copies)
    }
    if (lastError !== undefined) {
      out.number(lastError.index)
      out.number(lastError.position)
    }
    if (firstTakenMs !== 0) out.number(firstTakenMs)
    if (movedBackAt !== 0) out.number(movedBackAt)
    if (source !== undefined) {
      out.text(source.id)
      out.number(Number(source.keepsKey))
    }
    if (movedFrom !== undefined) out.text(movedFrom)
    if (maxAttempts > 0) out.number(maxAttempts)
    if (location !== undefined) {
      out.number(location.stream)
      out.number(location.partition)
      out.signed(location.offsetBase)
    }
    if (usage !== undefined) {
      out.text(usage.quotaOwner)
      out.number(usage.bytes)
      if (rulesOf(this.#format.machineVersion).widensShares) writeCustomer(out, usage)
    }
  }
}

function writeCustomer(out: ChunkWriter, { quotaOwner, customer, isQueuedWhenDead }: MessageUsage): void {
  const flag = customer === undefined ? 0 : customer === quotaOwner ? OWNER_IS_CUSTOMER : OTHER_CUSTOMER
  out.number(flag + (isQueuedWhenDead ? 0 : UNQUEUED_WHEN_DEAD))
  if (flag === OTHER_CUSTOMER) out.text(customer!)
}

function writeRecord(out: ChunkWriter, record: DeadLetterRecord): void {
  const {
    queue,
    reason,
    attempts,
    wallMs,
    error,
    count,
    firstWallMs = wallMs,
    isFirst,
    from,
    to,
    origin,
    owner,
  } = record
  out.text(queue)
  const flags = flag(count > 1, AGAIN) + flag(from !== undefined, FROM) + flag(to !== undefined, TO)
  out.number(
    deathReasons.indexOf(reason) +
      flags +
      flag(isFirst === true, FIRST) +
      flag(record.pushedAt !== undefined, record.pushedAt === 'left' ? LEFT : RIGHT) +
      flag(origin !== undefined, ORIGIN) +
      flag(record.child !== undefined, CHILD) +
      flag(owner !== undefined, OWNER),
  )
  out.number(attempts)
  out.number(wallMs)
  out.number(error?.index ?? 0)
  if (error !== undefined) out.number(error.position)
  if (count > 1) {
    out.number(count)
    out.number(firstWallMs)
  }
  if (from !== undefined) out.text(from)
  if (to !== undefined) out.text(to)
  if (origin !== undefined) out.text(origin)
  if (owner !== undefined) out.text(owner)
  if (record.child !== undefined) writeFailedChild(out, record.child)
}

/** A flag in a failed child's stored outcome: a second record follows, for the descendant that failed first. */
const HAS_CAUSE = 8

export function writeFailedChild(out: ChunkWriter, { session, sequence, queue, outcome, cause }: FailedChild): void {
  out.number(session)
  out.number(sequence)
  out.text(queue)
  out.number(flowOutcomes.indexOf(outcome) + flag(cause !== undefined, HAS_CAUSE))
  if (cause !== undefined) writeFailedChild(out, cause)
}

export function readFailedChild(from: ChunkReader, mayHaveCause = true): FailedChild {
  const [session, sequence, queue, mixed] = [from.integer(), from.integer(), from.text(), from.integer()]
  const hasCause = mayHaveCause && mixed >= HAS_CAUSE
  const outcome = present(flowOutcomes[mixed - flag(hasCause, HAS_CAUSE)], 'outcome of a child')
  return { session, sequence, queue, outcome, ...(hasCause && { cause: readFailedChild(from, false) }) }
}

export class MessageColumnReader {
  readonly #format: RowFormat
  readonly #references: IndexSet
  readonly #usage: Usage
  #index = 0
  #metadata: MessageMetadata | undefined

  constructor(format: RowFormat, references: IndexSet, usage: Usage) {
    this.#usage = usage
    this.#format = format
    this.#references = references
  }

  read(from: ChunkReader): MessageColumns {
    const isFirst = !rulesOf(this.#format.machineVersion).extendsCheckpoints
    this.#index += isFirst && this.#format.isReady ? from.integer() : from.signed()
    const index = this.#index
    if (index < 1 || !Number.isSafeInteger(index)) throw new CheckpointFormatError(`${index} is no log index`)
    this.#references.add(index)
    if (isFirst) return { index, position: from.uint32(), orderIndex: 0, orderNumber: 0, metadata: undefined }
    const mixed = from.integer()
    const position = Math.floor(mixed / 4)
    if (position >>> 0 !== position) throw new CheckpointFormatError(`${position} has more than 32 bits`)
    const hasKey = mixed % 2 === 1
    const orderIndex = hasKey ? index + from.number() : 0
    if (hasKey && orderIndex !== FRONT_INDEX && !(Number.isSafeInteger(orderIndex) && orderIndex >= index)) {
      throw new CheckpointFormatError(`${orderIndex} is no index of an order key`)
    }
    const orderNumber = hasKey ? from.integer() : 0
    const metadata = mixed % 4 >= 2 ? this.#readMetadata(from) : undefined
    return { index, position, orderIndex, orderNumber, metadata }
  }

  #readMetadata(from: ChunkReader): MessageMetadata {
    const mixed = from.integer()
    if (mixed > 0) this.#metadata = this.#readNewMetadata(from, mixed - 1)
    if (this.#metadata === undefined)
      throw new CheckpointFormatError('a message refers to the metadata of an earlier one, but there is none')
    return this.#metadata
  }

  #readNewMetadata(from: ChunkReader, flags: number): MessageMetadata {
    const crashCount = Math.floor(flags / 4) % 4
    const failures = from.integer()
    const ttlMs = from.number()
    const expiresMs = from.number()
    const bytes = from.integer()
    const count = from.integer()
    const isDead = hasFlag(flags, 1)
    if (
      crashCount > CRASH_COUNT_MAX ||
      flags >= 2 * LOCATION ||
      count > DEAD_LETTER_RECORDS_MAX ||
      (isDead && count === 0)
    ) {
      throw new CheckpointFormatError('a message has invalid metadata')
    }
    const deaths = count === 0 ? [] : Array.from({ length: count }, () => this.#readRecord(from))
    const { key, priority } = hasFlag(flags, 2) ? readOrder(from) : { key: undefined, priority: defaults.priority }
    const sent = hasFlag(flags, SENT) ? from.text() : undefined
    const given = hasFlag(flags, GIVEN) ? from.integer() : undefined
    const enqueuedMs = hasFlag(flags, JOINED) ? from.number() : 0
    const transfer = hasFlag(flags, TRANSFER) ? { hops: from.integer(), copies: from.integer() } : undefined
    const lastError = hasFlag(flags, LAST_ERROR) ? { index: from.integer(), position: from.uint32() } : undefined
    if (lastError !== undefined) this.#references.add(lastError.index)
    const metadata = internMetadata({
      failures,
      lastError,
      crashCount,
      deaths,
      isDead,
      ttlMs,
      expiresMs,
      enqueuedMs,
      bytes,
      key,
      priority,
      given,
      sent,
      transfer,
      firstTakenMs: hasFlag(flags, RECEIVED) ? from.number() : 0,
      movedBackAt: hasFlag(flags, MOVED_BACK) ? from.integer() : 0,
      source: hasFlag(flags, SOURCE) ? { id: from.text(), keepsKey: from.flag() } : undefined,
      movedFrom: hasFlag(flags, MOVED_FROM) ? from.text() : undefined,
      maxAttempts: hasFlag(flags, MAX_ATTEMPTS) ? from.integer() : 0,
      location: hasFlag(flags, LOCATION)
        ? { stream: from.integer(), partition: from.integer(), offsetBase: from.signed() }
        : undefined,
      usage: undefined,
    })
    return hasFlag(flags, USAGE) ? withUsage(metadata, this.#readUsage(from))! : metadata
  }

  #readUsage(from: ChunkReader): MessageUsage {
    const [quotaOwner, bytes] = [from.text(), from.integer()]
    const flags = rulesOf(this.#format.machineVersion).widensShares ? from.integer() : 0
    const other = hasFlag(flags, OTHER_CUSTOMER) ? from.text() : undefined
    const customer = hasFlag(flags, OWNER_IS_CUSTOMER) ? quotaOwner : other
    return this.#usage.ofMessage(quotaOwner, bytes, customer, !hasFlag(flags, UNQUEUED_WHEN_DEAD))
  }

  #readRecord(from: ChunkReader): DeadLetterRecord {
    const queue = from.text()
    const mixed = from.integer()
    const reason = deathReasons[mixed % AGAIN]
    if (reason === undefined || mixed % CHILD >= LEFT + RIGHT || mixed >= 2 * CHILD) {
      throw new CheckpointFormatError('a dead-letter record has an unknown reason')
    }
    const attempts = from.integer()
    const wallMs = from.number()
    const index = from.integer()
    if (index !== 0) this.#references.add(index)
    return {
      queue,
      reason,
      attempts,
      wallMs,
      ...(index !== 0 && { error: { index, position: from.uint32() } }),
      ...(hasFlag(mixed, AGAIN) ? { count: from.integer(), firstWallMs: from.number() } : { count: 1 }),
      ...(hasFlag(mixed, FROM) && { from: from.text() }),
      ...(hasFlag(mixed, TO) && { to: from.text() }),
      ...(hasFlag(mixed, ORIGIN) && { origin: from.text() }),
      ...(hasFlag(mixed, OWNER) && { owner: from.text() }),
      ...(hasFlag(mixed, CHILD) && { child: readFailedChild(from) }),
      ...(hasFlag(mixed, FIRST) && { isFirst: true }),
      ...(hasFlag(mixed, LEFT + RIGHT) && { pushedAt: hasFlag(mixed, LEFT) ? 'left' : 'right' }),
    }
  }
}

function readOrder(from: ChunkReader): Pick<MessageMetadata, 'key' | 'priority'> {
  const mixed = from.integer()
  const priority = Math.floor(mixed / 2)
  if (priority > PRIORITY_LEVEL_MAX) throw new CheckpointFormatError(`${priority} is no priority`)
  return { key: mixed % 2 === 1 ? from.text() : undefined, priority }
}
