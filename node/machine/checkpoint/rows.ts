/**
 * The rows that a checkpoint is written from. All of them are captured at once, and encoded later, one by one. A
 * capture either copies numbers into a typed array, or shares an array with the machine, which copies the array before
 * it changes it.
 */
import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import type { CapturedKeyed } from '../backlog/keyed-messages.ts'
import type { CapturedMessages } from '../backlog/message-fifo.ts'
import type { SortedMessages } from '../backlog/sorted-messages.ts'
import type { UnackedDeliveries } from '../backlog/unacked.ts'
import { InvariantError } from '../base/invariant-error.ts'
import { type ChunkWriter, Section } from './format.ts'
import type { MessageColumnWriter } from './message-columns.ts'

/** Rows of one section that can be read without others, such as the unacked deliveries of one consumer. */
export interface Rows {
  readonly section: Section
  readonly isDone: boolean
  /**
   * Begins a piece: writes the section's head. A row is stored as the difference to the row before, and this starts
   * anew here.
   */
  begin(out: ChunkWriter): void
  /** Writes the next row. There must be one. */
  write(out: ChunkWriter): void
}

/**
 * The work for a row beside its bytes, relative to the cheapest row. The values were measured, since they bound the
 * time that a chunk takes.
 */
export const TABLE_WORK = 4
const OPEN_WORK = 4
const HEAP_WORK = 12
const READY_WORK = 1

/** A string, or a function that computes it when its row is written. The function may read only immutable values. */
export type RowText = string | (() => string)

/** A section of simple rows. Each row has a fixed number of strings, then a fixed number of numbers. */
export class TableRows implements Rows {
  readonly section: Section
  readonly #width: number
  readonly #textWidth: number
  readonly #texts: RowText[] = []
  #numbers: Float64Array
  #filled = 0
  #textAt = 0
  #at = 0
  /** Number of rows that are not written yet. */
  #left = 0

  /** A row has `width` numbers and `textWidth` strings. `rows` is the expected number of rows. */
  constructor(section: Section, width: number, rows = 0, textWidth = 0) {
    this.section = section
    this.#width = width
    this.#textWidth = textWidth
    this.#numbers = new Float64Array(width * Math.max(8, rows))
  }

  get isDone(): boolean {
    return this.#left === 0
  }

  /** Begins a row. Its strings and numbers follow, by `text` and `put`. */
  row(): void {
    this.#left++
    if (this.#filled + this.#width <= this.#numbers.length) return
    const numbers = new Float64Array(2 * this.#numbers.length)
    numbers.set(this.#numbers)
    this.#numbers = numbers
  }

  /** Adds a whole row. */
  add(texts: readonly string[], numbers: readonly number[]): void {
    this.row()
    for (const text of texts) this.text(text)
    for (const number of numbers) this.put(number)
  }

  text(value: RowText): void {
    this.#texts.push(value)
  }

  put(value: number): void {
    this.#numbers[this.#filled++] = value
  }

  begin(): void {}

  write(out: ChunkWriter): void {
    const textEnd = this.#textAt + this.#textWidth
    while (this.#textAt < textEnd) {
      const text = this.#texts[this.#textAt++]!
      out.text(typeof text === 'string' ? text : text())
    }
    const end = this.#at + this.#width
    while (this.#at < end) out.number(this.#numbers[this.#at++]!)
    this.#left--
    out.count(TABLE_WORK)
  }
}

/** The outcomes that one session keeps. An outcome never changes, so the capture need not copy it. */
export class OutcomeRows implements Rows {
  readonly section = Section.outcomes
  readonly #session: number
  readonly #outcomes: readonly OutcomeNotice[]
  #row = 0

  constructor(session: number, outcomes: readonly OutcomeNotice[]) {
    this.#session = session
    this.#outcomes = outcomes
  }

  get isDone(): boolean {
    return this.#row === this.#outcomes.length
  }

  begin(out: ChunkWriter): void {
    out.number(this.#session)
  }

  write(out: ChunkWriter): void {
    const { sequence, code = '', message = '', result = {} } = this.#outcomes[this.#row++]!
    out.number(sequence)
    out.text(code)
    out.text(message)
    const fields = Object.entries(result)
    out.number(fields.length)
    for (const [name, value] of fields) {
      if (typeof value !== 'number') throw new InvariantError(`the result '${name}' is no number`)
      out.text(name)
      out.number(value)
    }
    out.count(TABLE_WORK)
  }
}

/** The unacked deliveries of one consumer, in the order of their numbers. */
export class OpenRows implements Rows {
  readonly section = Section.open
  readonly #consumer: number
  readonly #open: UnackedDeliveries
  readonly #messageColumns: MessageColumnWriter
  #row: number
  #delivery = 0
  #deadlineMs = 0
  #startMs = 0
  readonly #hasStarts: boolean

  constructor(consumer: number, open: UnackedDeliveries, messageColumns: MessageColumnWriter, hasStarts: boolean) {
    this.#consumer = consumer
    this.#hasStarts = hasStarts
    this.#open = open
    this.#messageColumns = messageColumns
    this.#row = open.startRow
  }

  get isDone(): boolean {
    return this.#row === this.#open.endRow
  }

  begin(out: ChunkWriter): void {
    out.number(this.#consumer)
    this.#messageColumns.begin()
    this.#delivery = 0
    this.#deadlineMs = 0
    this.#startMs = 0
  }

  write(out: ChunkWriter): void {
    const open = this.#open
    const row = this.#row
    const delivery = open.deliveryAt(row)
    const deadlineMs = open.deadlineAt(row)
    const message = open.runAt(row, row + 1)
    out.number(delivery - this.#delivery)
    this.#messageColumns.write(out, message, message.count)
    const startMs = this.#hasStarts ? open.startAt(row) : 0
    // Deliveries that one entry made have the same times, so these are written only when one differs from the last one.
    const isSame = deadlineMs === this.#deadlineMs && startMs === this.#startMs
    out.number(2 * message.attempts + (isSame ? 0 : 1))
    if (!isSame) out.number(deadlineMs)
    if (!isSame && this.#hasStarts) out.number(startMs)
    out.count(OPEN_WORK)
    this.#delivery = delivery
    this.#deadlineMs = deadlineMs
    this.#startMs = startMs
    do this.#row++
    while (this.#row < open.endRow && !open.isOpen(this.#row))
  }
}

/** Messages of one queue. Each piece begins with the queue. */
abstract class MessageRows implements Rows {
  readonly section: Section
  readonly #queue: number
  protected readonly messageColumns: MessageColumnWriter

  constructor(section: Section, queue: number, messageColumns: MessageColumnWriter) {
    this.section = section
    this.#queue = queue
    this.messageColumns = messageColumns
  }

  begin(out: ChunkWriter): void {
    out.number(this.#queue)
    this.messageColumns.begin()
  }

  abstract get isDone(): boolean
  abstract write(out: ChunkWriter): void
}

/** The requeued or delayed messages of a queue, in their order. */
export class HeapRows extends MessageRows {
  readonly #messages: SortedMessages

  /** The list must be a capture. */
  constructor(section: Section, queue: number, messages: SortedMessages, messageColumns: MessageColumnWriter) {
    super(section, queue, messageColumns)
    this.#messages = messages
  }

  get isDone(): boolean {
    return this.#messages.length === 0
  }

  write(out: ChunkWriter): void {
    out.number(this.#messages.dueMs)
    const run = this.#messages.take()
    this.messageColumns.write(out, run, run.count)
    out.number(run.attempts)
    out.count(HEAP_WORK)
  }
}

/** The messages of a queue that have keys, key by key, as runs. */
export class KeyedRows extends MessageRows {
  readonly #messages: CapturedKeyed

  constructor(queue: number, messages: CapturedKeyed, messageColumns: MessageColumnWriter) {
    super(Section.keyed, queue, messageColumns)
    this.#messages = messages
  }

  get isDone(): boolean {
    return this.#messages.left === 0
  }

  write(out: ChunkWriter): void {
    const run = this.#messages.next()
    this.messageColumns.write(out, run, run.count)
    out.number(run.count)
    out.number(run.attempts)
    out.count(HEAP_WORK)
  }
}

/** The messages of a queue that were never delivered, as runs. */
export class ReadyRows extends MessageRows {
  readonly #messages: CapturedMessages

  constructor(queue: number, messages: CapturedMessages, messageColumns: MessageColumnWriter) {
    super(Section.ready, queue, messageColumns)
    this.#messages = messages
  }

  get isDone(): boolean {
    return this.#messages.left === 0
  }

  write(out: ChunkWriter): void {
    const run = this.#messages.next()
    this.messageColumns.write(out, run, run.count)
    out.number(run.count)
    out.count(READY_WORK)
  }
}
