/**
 * A block in memory, while it is filled and until it is written. It only grows, so a look-up can read it in steps
 * between which entries are applied.
 */
import { EVENT_WORDS, type Events, type Span, type Table, WORD } from './format.ts'

const WORDS_MIN = 256
/** What a row of the table is taken to cost besides its texts, bytes. */
const ROW_BYTES = 48

export class OpenBlock {
  readonly span: Span
  events: Int32Array
  eventsEnd = 0
  ids: Int32Array
  idsEnd = 0
  /** The number of messages whose ids were read. */
  messages = 0
  /** The numbers of the table's rows (rows.ts). The weak maps keep no ended session and no deleted queue alive. */
  readonly textRows = new Map<string, number>()
  readonly keyRows = new Map<string, number>()
  readonly objectRows = new WeakMap<object, number>()
  readonly routeRows = new WeakMap<object, { readonly streams: unknown; readonly row: number }>()
  readonly #table: Table[number][] = [null]
  #tableBytes = 0

  /** The arrays get the room that `previous` has used, so that they seldom grow. */
  constructor(after: number, afterMs: number, previous?: OpenBlock) {
    const times = { afterMs, fromMs: afterMs, toMs: afterMs, skippedFromMs: 0, skippedToMs: 0 }
    this.span = { after, to: after, oldest: after + 1, ...times }
    const room = (words = 0) => WORDS_MIN + Math.min(words + (words >> 3), 2 ** 19)
    this.events = new Int32Array(room(previous?.eventsEnd))
    this.ids = new Int32Array(room(previous?.idsEnd))
  }

  get isEmpty(): boolean {
    return this.span.to === this.span.after
  }

  get bytes(): number {
    return 4 * (this.eventsEnd + this.idsEnd) + this.#tableBytes
  }

  /** Returns the offset of the event. `a` and `b` are its last two words. */
  addEvent(
    head: number,
    time: number,
    index: number,
    position: number,
    count: number,
    who: number,
    where: number,
    a: number,
    b: number,
  ): number {
    const at = this.eventsEnd
    if (at + EVENT_WORDS > this.events.length) this.events = grown(this.events, at + EVENT_WORDS)
    const { events } = this
    events[at] = head
    events[at + 1] = time
    events[at + 2] = index
    events[at + 3] = index / WORD
    events[at + 4] = position
    events[at + 5] = count
    events[at + 6] = who
    events[at + 7] = where
    events[at + 8] = a
    events[at + 9] = b
    this.eventsEnd = at + EVENT_WORDS
    if (index < this.span.oldest) this.span.oldest = index
    return at
  }

  reserveIds(words: number): Int32Array {
    if (this.idsEnd + words > this.ids.length) this.ids = grown(this.ids, this.idsEnd + words)
    return this.ids
  }

  /** Returns the row's number. `characters` is about the length of its texts. */
  addRow(row: Table[number], characters: number): number {
    this.#tableBytes += ROW_BYTES + characters
    return this.#table.push(row) - 1
  }

  readIds(): Int32Array {
    return this.ids.subarray(0, this.idsEnd)
  }

  readEvents(): Events {
    return { words: this.events.subarray(0, this.eventsEnd), table: () => this.#table }
  }
}

function grown(words: Int32Array, length: number): Int32Array {
  const larger = new Int32Array(Math.max(2 * words.length, length))
  larger.set(words)
  return larger
}
