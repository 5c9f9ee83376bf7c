/**
 * Turns what the state machine reports into the events and ids of blocks. It runs inside each entry, so its cost is
 * per range of messages, except for the ids, which have a budget.
 */
import { EntryType } from '../../raft/index.ts'
import type { PublishFrame } from '../../wire/frames/publish.ts'
import { argumentAt, headerEnd } from '../../wire/values/tokens.ts'
import type {
  Consumer,
  DeliveryEnd,
  Departure,
  Queue,
  RecordedActor,
  RecordedRange,
  RecordedRecipients,
  Recorder,
  Stream,
} from '../machine/index.ts'
import { MessageReader } from '../replica/body-reader.ts'
import * as Format from './format.ts'
import { correlationIdAt, type Hash, hashInto, NO_ID, UNREAD } from './ids.ts'
import { OpenBlock } from './open-block.ts'
import { clientRow, erases, queueRow, recipientsRow, streamRow, textRow, topicRow } from './rows.ts'

const ERROR_CHARACTERS_MAX = 256
/** The budget for reading ids, in messages. It follows the machine's time. */
export const IDS_PER_MS = 20
export const IDS_BURST = 200_000
/** A further budget that only small frames may use, so that a bulk load leaves the ids of other publishers alone. */
const IDS_FOR_SMALL_FRAMES = 10_000
const SMALL_FRAME_MESSAGES_MAX = 16
/** A block has one time without ids. It ends this long after that time, so that the next one is told apart. */
const SKIPS_APART_MS = 5 * 60_000
/** Keeps the numbers of a block's messages within their bits. */
const MESSAGES_MAX = 2 ** 26
const TOOK_MS_MAX = 2 ** 31 - 1

export interface RecorderOptions {
  readonly key: Hash
  /** A block ends before the first entry that finds it this large, or this old. */
  readonly blockBytes: number
  readonly blockMs: number
  readonly onBlock: (block: OpenBlock) => void
}

export class JournalRecorder implements Recorder {
  actor: RecordedActor | undefined
  block = new OpenBlock(0, 0)
  /** The number of messages whose ids were not recorded. */
  skippedIds = 0
  readonly #options: RecorderOptions
  #data: Uint8Array | undefined
  #wallMs = 0
  #timeMs = 0
  /** The entry's time as events have it. */
  #time = 0
  #credit = IDS_BURST + IDS_FOR_SMALL_FRAMES
  #creditMs = 0
  /** The last publish of the entry. The next one extends its event if it can. */
  #frame: PublishFrame | undefined
  #publishAt = 0
  #publishTopic = 0
  #publishFirst = 0
  #publishEnd = 0
  /** The last error of the entry, which all deliveries of a failed batch share. */
  #errorPosition = -1
  #errorRow = 0

  constructor(options: RecorderOptions) {
    this.#options = options
  }

  begin(index: number, data: Uint8Array, wallMs: number, timeMs: number): void {
    const nowMs = Math.floor(wallMs)
    if (this.block.bytes >= this.#options.blockBytes || this.block.messages >= MESSAGES_MAX || this.isOld(nowMs))
      this.endBlock()
    const { span } = this.block
    if (span.to === span.after) span.fromMs = nowMs
    span.to = index
    span.toMs = nowMs
    this.#data = data
    this.#wallMs = nowMs
    this.#timeMs = timeMs
    this.#time = (nowMs - span.fromMs) | 0
  }

  end(): void {
    this.#data = undefined
    this.#frame = undefined
    this.#errorPosition = -1
  }

  /** Whether the block should end because of its age. The wall clock may go back. */
  isOld(wallMs: number): boolean {
    const { fromMs, skippedToMs } = this.block.span
    if (Math.abs(wallMs - fromMs) > this.#options.blockMs) return true
    return skippedToMs !== 0 && Math.abs(wallMs - skippedToMs) > SKIPS_APART_MS
  }

  /** Call it only between entries. */
  endBlock(): void {
    const { block } = this
    if (block.isEmpty) return
    this.block = new OpenBlock(block.span.to, block.span.toMs, block)
    this.#options.onBlock(block)
  }

  restored(index: number, wallMs: number): void {
    if (index === this.block.span.to) return
    this.endBlock()
    this.block = new OpenBlock(index, Math.floor(wallMs))
  }

  published(
    frame: PublishFrame,
    first: number,
    count: number,
    position: number,
    { queues, streams, hasMore }: RecordedRecipients,
  ): void {
    const isSameFrame = frame === this.#frame
    if (isSameFrame && first >= this.#publishFirst && first < this.#publishEnd) return
    const isErased = streams?.some(erases) === true
    const kept = isErased ? streams.filter((stream) => !erases(stream)) : streams
    const topic = frame.topicNumber(first)
    const isNext = isSameFrame && first === this.#publishEnd && topic === this.#publishTopic
    this.#frame = frame
    this.#publishFirst = first
    this.#publishEnd = first + count
    this.#publishTopic = -1
    if (isErased && !hasMore && queues.length + kept!.length === 0) return
    this.#publishTopic = topic
    const { block } = this
    const where = recipientsRow(block, queues, kept)
    const flag = this.#mayReadIds(frame, count) ? Format.HAS_IDS : 0
    const last = this.#publishAt
    if (isNext && block.events[last + Format.WHERE] === where && (block.events[last]! & Format.HAS_IDS) === flag) {
      block.events[last + Format.COUNT]! += count
    } else {
      const head = Format.PUBLISHED | flag | (topicRow(block, frame.topic(topic)) << Format.DETAIL_SHIFT)
      const sequence = frame.firstSequence + first
      const who = clientRow(block, this.actor)
      const high = sequence / Format.WORD
      this.#publishAt = block.addEvent(head, this.#time, block.span.to, position, count, who, where, sequence, high)
    }
    if (flag === 0) this.#skipIds(count)
    else this.#readIds(frame, first, count, !isErased)
  }

  /** The records of a stored Kafka batch would have to be decompressed. */
  #mayReadIds(frame: PublishFrame, count: number): boolean {
    if (frame.isStoredBatch) return false
    const earned = (this.#timeMs - this.#creditMs) * IDS_PER_MS
    this.#credit = Math.min(IDS_BURST + IDS_FOR_SMALL_FRAMES, this.#credit + Math.max(0, earned))
    this.#creditMs = this.#timeMs
    if (this.#credit - count < (frame.count > SMALL_FRAME_MESSAGES_MAX ? IDS_FOR_SMALL_FRAMES : 0)) return false
    this.#credit -= count
    return true
  }

  #skipIds(count: number): void {
    const { span } = this.block
    const nowMs = Math.max(1, this.#wallMs)
    span.skippedFromMs = Math.min(span.skippedFromMs || nowMs, nowMs)
    span.skippedToMs = Math.max(span.skippedToMs, nowMs)
    this.skippedIds += count
  }

  #readIds(frame: PublishFrame, first: number, count: number, keepsKeys: boolean): void {
    const { block } = this
    const { bytes, view } = frame
    const { key } = this.#options
    const lastKind = keepsKeys && frame.isOrdered ? Format.KEY : frame.hasDedupIds ? Format.DEDUP_ID : 0
    const skipped = lastKind === 0 ? frame.skipPlain(first, first + count) - first : 0
    const firstNumber = block.messages
    block.messages += count
    if (skipped === count) return
    const ids = block.reserveIds(Format.ID_WORDS * count * (1 + lastKind))
    let at = block.idsEnd
    let end = frame.offsetOf(first + skipped)
    for (let i = skipped; i < count; i++) {
      const number = (firstNumber + i) << Format.ID_KIND_BITS
      const start = end
      end = frame.offsetOf(first + i + 1)
      const token = correlationIdAt(bytes, view, start, end)
      if (token === UNREAD) this.#skipIds(1)
      else if (token !== NO_ID) {
        const from = headerEnd(bytes, token)
        const to = from + argumentAt(bytes, token)
        if (to > from && to <= end) {
          hashInto(ids, at, key, view, from, to)
          ids[at + 2] = number | Format.CORRELATION_ID
          at += Format.ID_WORDS
        }
      }
      for (let kind = Format.DEDUP_ID; kind <= lastKind; kind++) {
        const text = frame.textOffsetOf(first + i, kind === Format.KEY)
        if (text === 0) continue
        hashInto(ids, at, key, view, text + 2, text + 2 + view.getUint16(text, true))
        ids[at + 2] = number | kind
        at += Format.ID_WORDS
      }
    }
    block.idsEnd = at
  }

  relogged({ index, position, count }: RecordedRange, session: number, sequence: number): void {
    const { block } = this
    const who = block.keyRows.getOrInsertComputed(`s${session}`, () => block.addRow([session, '', '', ''], 0))
    block.addEvent(Format.RELOGGED, this.#time, index, position, count, who, 0, sequence, sequence / Format.WORD)
    // The event does not tell where the messages were before.
    block.span.oldest = 0
  }

  arrived(queue: Queue, range: RecordedRange): void {
    if (isRecorded(queue)) this.#add(Format.ARRIVED, range, 0, queueRow(this.block, queue, range.metadata))
  }

  appended(stream: Stream, range: RecordedRange): void {
    if (!erases(stream)) this.#add(Format.ARRIVED, range, 0, streamRow(this.block, stream))
  }

  left(queue: Queue, range: RecordedRange, why: Departure): void {
    if (!isRecorded(queue)) return
    const head = Format.LEFT | (Format.departures.indexOf(why) << Format.DETAIL_SHIFT)
    this.#add(head, range, clientRow(this.block, this.actor), queueRow(this.block, queue, range.metadata))
  }

  #add(head: number, { index, position, count }: RecordedRange, who: number, where: number): void {
    this.block.addEvent(head, this.#time, index, position, count, who, where, 0, 0)
  }

  attempted(
    { open, queue, session, isSqsReceive }: Consumer,
    firstRow: number,
    endRow: number,
    how: DeliveryEnd | 'deleted',
    error?: { readonly index: number; readonly position: number },
  ): void {
    if (!isRecorded(queue)) return
    const { block, actor } = this
    const who = isSqsReceive ? 0 : clientRow(block, session)
    const outcome = how === 'acked' ? 0 : Format.deliveryEnds.indexOf(how)
    const endsStay = how === 'acked' || how === 'dropped' || how === 'deleted'
    const detail = endsStay ? (actor === session ? who : clientRow(block, actor)) : this.#errorOf(error)
    for (let row = firstRow; row < endRow;) {
      if (!open.isOpen(row)) {
        row++
        continue
      }
      const count = open.countAlike(row, Math.min(endRow, row + Format.COUNT_MASK), Format.STEP_MAX)
      const position = open.positionAt(row)
      const step = count === 1 ? 1 : open.positionAt(row + 1) - position
      const startMs = open.startAt(row)
      block.addEvent(
        Format.ATTEMPTED | (outcome << Format.DETAIL_SHIFT) | (open.attemptAt(row) << Format.ATTEMPT_SHIFT),
        this.#time,
        open.indexAt(row),
        position,
        count | ((step - 1) << Format.COUNT_BITS),
        who,
        queueRow(block, queue, open.metadataAt(row)),
        startMs === 0 ? 0 : Math.min(this.#timeMs - startMs, TOOK_MS_MAX),
        detail,
      )
      row += count
    }
  }

  #errorOf(location: { readonly index: number; readonly position: number } | undefined): number {
    if (location === undefined || location.index !== this.block.span.to) return 0
    if (location.position === this.#errorPosition) return this.#errorRow
    const entry = { index: location.index, term: 0, type: EntryType.command, data: this.#data! }
    const { error, errorName } = new MessageReader().readError(entry, location.position) ?? {}
    const text = errorName === undefined ? error : `${errorName}: ${error}`
    this.#errorPosition = location.position
    this.#errorRow = text === undefined ? 0 : textRow(this.block, shortened(text))
    return this.#errorRow
  }

  cleared(queue: Queue, which: 'ready' | 'waiting' | 'queue', why?: 'expired' | 'moved'): void {
    if (!isRecorded(queue) || queue.length === 0) return
    // A later push of this frame must not extend an event that comes before this one, or it would seem to be purged.
    this.#publishTopic = -1
    let inFlight = queue.unsettled
    for (const consumer of which === 'queue' && inFlight > 0 ? queue.consumers.values() : []) {
      this.attempted(consumer, consumer.open.startRow, consumer.open.endRow, 'deleted')
      inFlight -= consumer.open.size
    }
    const { block } = this
    const outcome =
      (which === 'queue' ? Format.DELETES_QUEUE : 0) |
      (why === 'expired' ? Format.EXPIRES : why === 'moved' ? Format.MOVES : 0) |
      (inFlight > 0 ? Format.HAS_IN_FLIGHT : 0) |
      (which === 'ready' && queue.backlog.delayed + queue.backlog.blocked > 0 ? Format.SPARES_DELAYED : 0)
    const head = Format.CLEARED | (outcome << Format.DETAIL_SHIFT)
    // The index 0 makes every look-up read the block, since the event names no messages.
    this.#add(head, { index: 0, position: 0, count: 0 }, clientRow(block, this.actor), queueRow(block, queue))
  }
}

/** The deliveries of a deleted queue end some entries later, when their messages are long gone. */
function isRecorded({ deleted, group }: Queue): boolean {
  return !deleted && (group === undefined || !erases(group.stream))
}

/** The copy frees the rest of a long text, which a slice would keep alive. */
function shortened(text: string): string {
  return text.length <= ERROR_CHARACTERS_MAX
    ? text
    : structuredClone(`${text.slice(0, ERROR_CHARACTERS_MAX).toWellFormed()}…`)
}
