/**
 * Resident Redis values in a checkpoint. A value is a series of rows, so it may span any number of chunks. Each row
 * begins with a tag:
 *
 *     value    begin type | item* | end
 *     item     number n | (part bytes)* string bytes
 */
import type { Item } from '../../redis-keyspace/values/collection.ts'
import { itemsOf, ValueBuilder } from '../../redis-keyspace/values/items.ts'
import { typeOf, type Value, type ValueType } from '../../redis-keyspace/values/value.ts'
import type { ChunkReader } from './format/chunk-reader.ts'
import type { ChunkWriter } from './format/chunk-writer.ts'
import { CheckpointFormatError, ensure, present } from './format/errors.ts'
import { type Rows, TABLE_WORK } from './rows.ts'

const Tag = { begin: 0, number: 1, part: 2, string: 3, end: 4 } as const
const TYPES: readonly ValueType[] = ['string', 'hash', 'set', 'zset', 'list', 'stream']
/** A longer string is cut into parts, since a row must fit into a chunk. */
const PART_BYTES = 64 * 1024

/** Encodes a series of values. They must not change until the last row is written, so clone any that may. */
export class ValueRows implements Rows {
  readonly #values: (Value | undefined)[]
  #next = 0
  /** The remaining items of the current value, and the remaining parts of its current string. */
  #items: Iterator<Item, undefined> | undefined
  #rest: string | undefined

  /** Takes ownership of the array, and drops the reference to each value once that value is encoded. */
  constructor(values: Value[]) {
    this.#values = values
  }

  get isDone(): boolean {
    return this.#next === this.#values.length
  }

  begin(): void {}

  write(out: ChunkWriter): void {
    out.count(TABLE_WORK)
    if (this.#items === undefined) {
      const value = this.#values[this.#next]!
      this.#items = itemsOf(value)[Symbol.iterator]()
      out.number(Tag.begin)
      return out.number(TYPES.indexOf(typeOf(value)))
    }
    const item = this.#rest ?? this.#items.next().value
    if (typeof item === 'string') {
      this.#rest = item.length > PART_BYTES ? item.slice(PART_BYTES) : undefined
      out.number(this.#rest === undefined ? Tag.string : Tag.part)
      out.latin1(item.slice(0, PART_BYTES))
    } else if (typeof item === 'number') {
      out.number(Tag.number)
      out.number(item)
    } else {
      out.number(Tag.end)
      this.#items = undefined
      this.#values[this.#next++] = undefined
    }
  }
}

/** Decodes the rows of `ValueRows`. A later section takes the values in their stored order. */
export class ValueReader {
  readonly #values: Value[] = []
  #taken = 0
  #builder: ValueBuilder | undefined
  #parts = ''

  /** Whether all Redis values read so far are complete, and the sections that refer to them have taken them all. */
  get isEmpty(): boolean {
    return this.#builder === undefined && this.#taken === this.#values.length
  }

  read(from: ChunkReader, rows: number): void {
    for (let row = 0; row < rows; row++) {
      const tag = from.byte()
      ensure(tag <= Tag.end && (tag === Tag.begin) === (this.#builder === undefined), 'a Redis value is malformed')
      if (tag === Tag.begin) this.#builder = new ValueBuilder(present(TYPES[from.byte()], 'type of value'))
      else if (tag === Tag.number) this.#add(from.number())
      else if (tag === Tag.part) this.#parts += from.latin1()
      else if (tag === Tag.string) this.#add(this.#parts + from.latin1())
      else {
        this.#values.push(this.#builder!.finish())
        this.#builder = undefined
      }
    }
  }

  take(): Value {
    return present(this.#values[this.#taken++], 'Redis value')
  }

  #add(item: Item): void {
    this.#parts = ''
    try {
      this.#builder!.add(item)
    } catch (cause) {
      throw new CheckpointFormatError('an item does not fit its Redis value', { cause })
    }
  }
}
