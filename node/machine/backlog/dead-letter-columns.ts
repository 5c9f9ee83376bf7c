/**
 * Columns for the parts of a dead letter's metadata that differ from message to message: when it failed, after how many
 * attempts, where its error is in the log, and its key and size. Dead letters that are otherwise equal share one
 * metadata object, the *template*. A row takes 64 bytes, where the objects of its metadata would take several hundred.
 */
import type { MessageUsage } from '../base/message-usage.ts'
import { type DeadLetterRecord, type MessageMetadata, withTimes } from './message-metadata.ts'

/** The layout of one dead letter in `#floats`. `ERROR_INDEX` is the log index of its error text, or 0 for none. */
const [WALL_MS, FIRST_WALL_MS, ERROR_INDEX, ENQUEUED_MS, FLOATS] = [0, 1, 2, 3, 4]
/** The layout of one dead letter in `#words`. `COUNT` is 0 where no dead letter is stored. */
const [COUNT, ATTEMPTS, ERROR_POSITION, BYTES, WORDS] = [0, 1, 2, 3, 4]

type Writable<T> = { -readonly [Field in keyof T]: T[Field] }

export class DeadLetterColumns {
  readonly #floats: Float64Array
  readonly #words: Uint32Array
  readonly #keys: (string | undefined)[]
  readonly #usages: (MessageUsage | undefined)[]

  constructor(rows: number) {
    this.#floats = new Float64Array(FLOATS * rows)
    this.#words = new Uint32Array(WORDS * rows)
    this.#keys = new Array(rows)
    this.#usages = new Array(rows)
  }

  isUsed(row: number): boolean {
    return this.#words[WORDS * row + COUNT] !== 0
  }

  /** Stores a dead letter's times, counts, error location, size, key and usage. `deaths` must not be empty. */
  set(row: number, { deaths, enqueuedMs, bytes, key, usage }: MessageMetadata): void {
    const { wallMs, firstWallMs = 0, error, count, attempts } = deaths[0]!
    this.#floats[FLOATS * row + WALL_MS] = wallMs
    this.#floats[FLOATS * row + FIRST_WALL_MS] = firstWallMs
    this.#floats[FLOATS * row + ERROR_INDEX] = error?.index ?? 0
    this.#floats[FLOATS * row + ENQUEUED_MS] = enqueuedMs
    this.#words[WORDS * row + COUNT] = count
    this.#words[WORDS * row + ATTEMPTS] = attempts
    this.#words[WORDS * row + ERROR_POSITION] = error?.position ?? 0
    this.#words[WORDS * row + BYTES] = bytes
    this.#keys[row] = key
    this.#usages[row] = usage
  }

  clear(row: number): void {
    this.#words[WORDS * row + COUNT] = 0
    this.#keys[row] = undefined
    this.#usages[row] = undefined
  }

  metadataAt(row: number, template: MessageMetadata): MessageMetadata {
    const enqueuedMs = this.#floats[FLOATS * row + ENQUEUED_MS]!
    const metadata: Writable<MessageMetadata> = withTimes(template, template.ttlMs, template.expiresMs, enqueuedMs)
    metadata.deaths = template.deaths.with(0, this.#recordAt(row, template.deaths[0]!))
    metadata.bytes = this.#words[WORDS * row + BYTES]!
    metadata.key = this.#keys[row]
    metadata.usage = this.#usages[row]
    return metadata
  }

  #recordAt(row: number, template: DeadLetterRecord): DeadLetterRecord {
    const { queue, reason, isFirst, from, to, origin, owner, pushedAt, child } = template
    const count = this.#words[WORDS * row + COUNT]!
    const attempts = this.#words[WORDS * row + ATTEMPTS]!
    const wallMs = this.#floats[FLOATS * row + WALL_MS]!
    const index = this.#floats[FLOATS * row + ERROR_INDEX]!
    // The record is built field by field, since a spread takes several times as long.
    const record: Writable<DeadLetterRecord> = { queue, reason, attempts, wallMs, count }
    if (index !== 0) record.error = { index, position: this.#words[WORDS * row + ERROR_POSITION]! }
    if (count > 1) record.firstWallMs = this.#floats[FLOATS * row + FIRST_WALL_MS]!
    if (isFirst !== undefined) record.isFirst = isFirst
    if (from !== undefined) record.from = from
    if (to !== undefined) record.to = to
    if (origin !== undefined) record.origin = origin
    if (owner !== undefined) record.owner = owner
    if (pushedAt !== undefined) record.pushedAt = pushedAt
    if (child !== undefined) record.child = child
    return record
  }

  move(from: number, to: number): void {
    this.#floats.copyWithin(FLOATS * to, FLOATS * from, FLOATS * (from + 1))
    this.#words.copyWithin(WORDS * to, WORDS * from, WORDS * (from + 1))
    this.#keys[to] = this.#keys[from]
    this.#usages[to] = this.#usages[from]
  }

  resized(rows: number, kept: number): DeadLetterColumns {
    const columns = new DeadLetterColumns(rows)
    columns.#floats.set(this.#floats.subarray(0, FLOATS * kept))
    columns.#words.set(this.#words.subarray(0, WORDS * kept))
    for (let row = 0; row < kept; row++) {
      columns.#keys[row] = this.#keys[row]
      columns.#usages[row] = this.#usages[row]
    }
    return columns
  }
}
