/**
 * Tells in which log entries the messages of each session took effect, so that a lookup by id need not search the log
 * (ADR 22). It has one row for each entry in which a session has published, and knows nothing of queues. So a publish
 * costs at most one row, and a settlement costs nothing.
 *
 * To stay within its bounds, the index merges neighbouring rows into one that spans several entries, and forgets the
 * sessions that ended longest ago. Either only makes a lookup read more of the log.
 */
import { partitionPoint } from './binary-search.ts'

/** The most rows of one session. Its newest rows, at least half of these, are merged only if the whole index is full. */
export const SESSION_ROWS_MAX = 2 ** 11
/** The most rows of all sessions, which take 3 to 5 MB. */
export const ROWS_MAX = 2 ** 17
/** A session takes about as much memory as this many rows, and counts as such. */
const ROWS_PER_SESSION = 6

/** A row has three numbers: the first sequence number, and the first and last log index. */
export const ROW_NUMBERS = 3
const FROM = 1
const TO = 2

export interface Publisher {
  /** A row covers all sequence numbers up to that of the next row. */
  rows: number[]
  /** Whether a backfill has written one of the session's messages to the log again. */
  isBackfilled: boolean
}

/** The log entries `from` to `to`, one of which has the publisher's frame with a message. */
export interface PublishSpan {
  readonly from: number
  readonly to: number
  /** Whether later entries may have copies of the message. */
  readonly isBackfilled: boolean
}

export class PublishIndex {
  readonly bySession = new Map<number, Publisher>()
  readonly #liveSessions: Pick<ReadonlySet<number>, 'has'>
  #size = 0

  constructor(liveSessions: Pick<ReadonlySet<number>, 'has'>) {
    this.#liveSessions = liveSessions
  }

  /** The number of rows that count toward `ROWS_MAX`. */
  get size(): number {
    return this.#size
  }

  /** Records that the entry `index` has applied the session's messages from `sequence` on. */
  add(session: number, sequence: number, index: number): void {
    const rows = this.bySession.get(session)?.rows
    if (rows !== undefined && rows[rows.length - 1] === index) return
    const publisher = this.append(session, sequence, index, index)
    if (countOf(publisher) > SESSION_ROWS_MAX) this.#merge(publisher, SESSION_ROWS_MAX / 2)
    if (this.#size > ROWS_MAX) this.#shrink()
  }

  /** Adds a row without enforcing the bounds, as when a checkpoint is restored. */
  append(session: number, sequence: number, from: number, to: number): Publisher {
    let publisher = this.bySession.get(session)
    if (publisher === undefined) {
      publisher = { rows: [sequence, from, to], isBackfilled: false }
      this.bySession.set(session, publisher)
      this.#size += ROWS_PER_SESSION
    } else publisher.rows.push(sequence, from, to)
    this.#size++
    return publisher
  }

  noteBackfill(session: number): void {
    const publisher = this.bySession.get(session)
    if (publisher !== undefined) publisher.isBackfilled = true
  }

  /** Undefined if the message is older than what the index knows of its session. */
  find(session: number, sequence: number): PublishSpan | undefined {
    const publisher = this.bySession.get(session)
    if (publisher === undefined) return undefined
    const { rows, isBackfilled } = publisher
    const at = ROW_NUMBERS * (partitionPoint(countOf(publisher), (row) => rows[ROW_NUMBERS * row]! <= sequence) - 1)
    return at < 0 ? undefined : { from: rows[at + FROM]!, to: rows[at + TO]!, isBackfilled }
  }

  /**
   * Merges the session's oldest `count` rows into at most half as many, rounded up. It merges rows that are close in
   * the log, so the spans stay about equally long.
   */
  #merge(publisher: Publisher, count: number): void {
    const { rows } = publisher
    const end = ROW_NUMBERS * count
    const width = (rows[end - 1]! - rows[FROM]! + 1) / Math.max(1, Math.floor(count / 4))
    const merged = rows.slice(0, ROW_NUMBERS)
    for (let at = ROW_NUMBERS; at < end; at += ROW_NUMBERS) {
      const last = merged.length - ROW_NUMBERS
      if (rows[at + TO]! - merged[last + FROM]! < width) merged[last + TO] = rows[at + TO]!
      else merged.push(rows[at]!, rows[at + FROM]!, rows[at + TO]!)
    }
    publisher.rows = merged.concat(rows.slice(end))
    this.#size -= count - merged.length / ROW_NUMBERS
  }

  /**
   * Frees a quarter of the index. Sessions that have ended keep at most half of it. Then the sessions with the most
   * rows are merged, so that busy publishers do not displace quiet ones.
   */
  #shrink(): void {
    const ended = [...this.bySession].filter(([session]) => !this.#liveSessions.has(session))
    let kept = 0
    for (const [session, publisher] of ended.sort(([, a], [, b]) => b.rows.at(-1)! - a.rows.at(-1)!)) {
      kept += ROWS_PER_SESSION + countOf(publisher)
      if (kept > ROWS_MAX / 2) this.#forget(session, publisher)
    }
    const isFull = () => this.#size > 0.75 * ROWS_MAX
    for (let most = SESSION_ROWS_MAX / 2; most >= 1 && isFull(); most /= 2) {
      for (const publisher of this.bySession.values())
        if (countOf(publisher) > most) this.#merge(publisher, countOf(publisher))
    }
    for (const [session, publisher] of this.bySession) if (isFull()) this.#forget(session, publisher)
  }

  #forget(session: number, publisher: Publisher): void {
    this.bySession.delete(session)
    this.#size -= ROWS_PER_SESSION + countOf(publisher)
  }
}

function countOf({ rows }: Publisher): number {
  return rows.length / ROW_NUMBERS
}
