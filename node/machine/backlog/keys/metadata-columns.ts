/**
 * Stores the metadata of delayed or requeued messages compactly, if they have a key or an error. A metadata object for
 * each message would take 250 bytes. So the fields that vary between messages are stored in columns, and the other
 * fields in a shared object, the *template*.
 */
import type { MessageUsage } from '../../base/message-usage.ts'
import { isSameMetadata, type MessageMetadata, withTimes } from '../message-metadata.ts'

/** The layout of one message in `#floats`. `ERROR_INDEX` is the log index of its last error, or 0 for none. */
const [TTL_MS, EXPIRES_MS, ENQUEUED_MS, FIRST_TAKEN_MS, ERROR_INDEX, FLOATS] = [0, 1, 2, 3, 4, 5]
const [IS_USED, ERROR_POSITION, FAILURES, BYTES, PRIORITY, WORDS] = [0, 1, 2, 3, 4, 5]

type Writable<T> = { -readonly [Field in keyof T]: T[Field] }

export function suitsColumns(metadata: MessageMetadata | undefined): metadata is MessageMetadata {
  return metadata !== undefined && (metadata.key ?? metadata.lastError) !== undefined && metadata.deaths.length === 0
}

export class MetadataColumns {
  readonly #floats: Float64Array
  readonly #words: Uint32Array
  readonly #keys: (string | undefined)[]
  readonly #usages: (MessageUsage | undefined)[]
  #template: MessageMetadata | undefined

  constructor(rows: number) {
    this.#floats = new Float64Array(FLOATS * rows)
    this.#words = new Uint32Array(WORDS * rows)
    this.#keys = new Array(rows)
    this.#usages = new Array(rows)
  }

  /**
   * Stores a message's key, times, error and counters in the columns. Returns a metadata object that the caller must
   * keep for the remaining fields. This is an earlier message's object if these fields are equal, and otherwise
   * `metadata` itself.
   */
  share(row: number, metadata: MessageMetadata | undefined): MessageMetadata | undefined {
    if (suitsColumns(metadata)) {
      const template = this.#template
      this.#set(row, metadata)
      if (template !== undefined && isSameMetadata(this.metadataAt(row, template), metadata)) return template
      this.#template = metadata
    }
    this.#words[WORDS * row + IS_USED] = 0
    return metadata
  }

  #set(row: number, metadata: MessageMetadata): void {
    const floats = this.#floats
    const words = this.#words
    floats[FLOATS * row + TTL_MS] = metadata.ttlMs
    floats[FLOATS * row + EXPIRES_MS] = metadata.expiresMs
    floats[FLOATS * row + ENQUEUED_MS] = metadata.enqueuedMs
    floats[FLOATS * row + FIRST_TAKEN_MS] = metadata.firstTakenMs
    floats[FLOATS * row + ERROR_INDEX] = metadata.lastError?.index ?? 0
    words[WORDS * row + IS_USED] = 1
    words[WORDS * row + ERROR_POSITION] = metadata.lastError?.position ?? 0
    words[WORDS * row + FAILURES] = metadata.failures
    words[WORDS * row + BYTES] = metadata.bytes
    words[WORDS * row + PRIORITY] = metadata.priority
    this.#keys[row] = metadata.key
    this.#usages[row] = metadata.usage
  }

  /** The inverse of `share`: rebuilds a message's properties from the arrays and the object that `share` returned. */
  metadataAt(row: number, stored: MessageMetadata | undefined): MessageMetadata | undefined {
    const floats = this.#floats
    const words = this.#words
    if (words[WORDS * row + IS_USED] === 0) return stored
    const metadata: Writable<MessageMetadata> = withTimes(
      stored!,
      floats[FLOATS * row + TTL_MS]!,
      floats[FLOATS * row + EXPIRES_MS]!,
      floats[FLOATS * row + ENQUEUED_MS]!,
    )
    const index = floats[FLOATS * row + ERROR_INDEX]!
    metadata.lastError = index === 0 ? undefined : { index, position: words[WORDS * row + ERROR_POSITION]! }
    metadata.firstTakenMs = floats[FLOATS * row + FIRST_TAKEN_MS]!
    metadata.failures = words[WORDS * row + FAILURES]!
    metadata.bytes = words[WORDS * row + BYTES]!
    metadata.priority = words[WORDS * row + PRIORITY]!
    metadata.key = this.#keys[row]
    metadata.usage = this.#usages[row]
    return metadata
  }

  move(from: number, to: number): void {
    for (let i = 0; i < FLOATS; i++) this.#floats[FLOATS * to + i] = this.#floats[FLOATS * from + i]!
    for (let i = 0; i < WORDS; i++) this.#words[WORDS * to + i] = this.#words[WORDS * from + i]!
    this.#keys[to] = this.#keys[from]
    this.#usages[to] = this.#usages[from]
  }

  resized(rows: number, kept: number): MetadataColumns {
    const columns = new MetadataColumns(rows)
    columns.#floats.set(this.#floats.subarray(0, FLOATS * kept))
    columns.#words.set(this.#words.subarray(0, WORDS * kept))
    for (let row = 0; row < kept; row++) {
      columns.#keys[row] = this.#keys[row]
      columns.#usages[row] = this.#usages[row]
    }
    columns.#template = this.#template
    return columns
  }
}
