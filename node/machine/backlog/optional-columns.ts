/**
 * Columns that a list of messages needs only if a message has an explicit order key or metadata. A list allocates them
 * for its first such message, and each column is allocated on its first write.
 */
import { DeadLetterColumns } from './dead-letter-columns.ts'
import { isSameMetadata, type MessageMetadata } from './message-metadata.ts'
import type { MessageRange } from './order-key.ts'

export function needsOptionalColumns({ orderIndex, metadata }: MessageRange): boolean {
  return orderIndex !== 0 || metadata !== undefined
}

export class OptionalColumns {
  readonly #rows: number
  /**
   * The two parts of each row's explicit order key (order-key.ts). They are 0 for messages that were published directly
   * into the queue.
   */
  #indexes: Float64Array | undefined
  #numbers: Float64Array | undefined
  /** The metadata of the messages in each row. The array is allocated only when the first message has metadata. */
  #metadata: (MessageMetadata | undefined)[] | undefined
  /**
   * Columns that say when and how each dead letter failed. They save one metadata object per dead letter, and are
   * allocated when the second dead letter arrives.
   */
  #deadLetters: DeadLetterColumns | undefined
  /**
   * The metadata object of an earlier dead letter. Later dead letters share it if they agree in fields such as source
   * queue and reason.
   */
  #template: MessageMetadata | undefined

  constructor(rows: number) {
    this.#rows = rows
  }

  indexAt(row: number): number {
    return this.#indexes === undefined ? 0 : this.#indexes[row]!
  }

  numberAt(row: number): number {
    return this.#numbers === undefined ? 0 : this.#numbers[row]!
  }

  metadataAt(row: number): MessageMetadata | undefined {
    const metadata = this.#metadata?.[row]
    return this.#deadLetters?.isUsed(row) ? this.#deadLetters.metadataAt(row, metadata!) : metadata
  }

  /** Whether the row has this `orderIndex` and equal metadata. Only then can its message be part of the same range. */
  isAlike(row: number, orderIndex: number, metadata: MessageMetadata | undefined): boolean {
    return this.indexAt(row) === orderIndex && isSameMetadata(this.metadataAt(row), metadata)
  }

  set(row: number, { orderIndex, orderNumber, metadata }: MessageRange, i: number): void {
    if (orderIndex !== 0 || this.#indexes !== undefined) {
      this.#indexes ??= new Float64Array(this.#rows)
      this.#numbers ??= new Float64Array(this.#rows)
      this.#indexes[row] = orderIndex
      this.#numbers[row] = orderNumber + i
    }
    this.setMetadata(row, metadata)
  }

  setMetadata(row: number, metadata: MessageMetadata | undefined): void {
    if (metadata !== undefined) this.#metadata ??= new Array(this.#rows)
    if (this.#metadata === undefined) return
    this.#deadLetters?.clear(row)
    this.#metadata[row] = metadata === undefined || metadata.deaths.length === 0 ? metadata : this.#share(row, metadata)
  }

  /**
   * Returns the metadata object to store for a dead letter. To save memory, it reuses the object of an earlier dead
   * letter if the columns `#deadLetters` can hold all differences between the two.
   */
  #share(row: number, metadata: MessageMetadata): MessageMetadata {
    const template = this.#template
    // Dead letters of SQS receives each store their own source id, so they cannot share a metadata template.
    if (template !== undefined && template !== metadata && metadata.source === undefined) {
      this.#deadLetters ??= new DeadLetterColumns(this.#rows)
      this.#deadLetters.set(row, metadata)
      if (isSameMetadata(this.#deadLetters.metadataAt(row, template), metadata)) return template
      this.#deadLetters.clear(row)
    }
    this.#template = metadata
    return metadata
  }

  move(from: number, to: number): void {
    if (this.#indexes !== undefined) {
      this.#indexes[to] = this.indexAt(from)
      this.#numbers![to] = this.numberAt(from)
    }
    if (this.#metadata !== undefined) this.#metadata[to] = this.#metadata[from]
    this.#deadLetters?.move(from, to)
  }

  resized(rows: number, kept: number): OptionalColumns {
    const columns = new OptionalColumns(rows)
    columns.#indexes = resizedColumn(this.#indexes, rows, kept)
    columns.#numbers = resizedColumn(this.#numbers, rows, kept)
    if (this.#metadata !== undefined) {
      columns.#metadata = this.#metadata.slice(0, kept)
      columns.#metadata.length = rows
    }
    columns.#deadLetters = this.#deadLetters?.resized(rows, kept)
    columns.#template = this.#template
    return columns
  }
}

function resizedColumn(column: Float64Array | undefined, rows: number, kept: number): Float64Array | undefined {
  if (column === undefined) return undefined
  const resized = new Float64Array(rows)
  resized.set(column.subarray(0, kept))
  return resized
}
