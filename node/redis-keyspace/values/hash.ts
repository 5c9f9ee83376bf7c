/**
 * The value of a Redis hash. A small hash is packed into one string. It is converted to a table, ordered as in
 * members.ts, when it exceeds the limits below or a field gets a TTL. It then stays a table until it is empty.
 */
import { type CollectionValue, detached, type Item, STRING_HEAP_BYTES } from './collection.ts'
import { byHash, type Member, memberOf, type Page, pageOf } from './members.ts'
import {
  countFields,
  endOfField,
  FIELD_HEADER_BYTES,
  type Field,
  fieldHeader,
  findField,
  unpackFields,
  unpackFlat,
  valueAt,
} from './packed-fields.ts'
import { RankedTree } from './ranked-tree.ts'
import { SortedSetValue } from './sorted-set.ts'

interface Table {
  readonly fields: RankedTree<Member, string>
  bytes: number
  /** The fields that have a TTL, if any, with their expiry times as scores. */
  expiries: SortedSetValue | undefined
}

/**
 * The size limits of a hash that is packed into one string. They bound the cost of a write, which searches and copies
 * the whole string.
 */
const PACKED_FIELDS_MAX = 128
const PACKED_BYTES_MAX = 4096

const PACKED_HEAP_BYTES = 48 + STRING_HEAP_BYTES
const TABLE_HEAP_BYTES = 600
const FIELD_HEAP_BYTES = 114

export class HashValue implements CollectionValue {
  #content: string | Table = ''
  #size = 0

  get type(): 'hash' {
    return 'hash'
  }

  get size(): number {
    return this.#size
  }

  get bytes(): number {
    const content = this.#content
    return typeof content === 'string' ? content.length - FIELD_HEADER_BYTES * this.#size : content.bytes
  }

  get heapBytes(): number {
    const content = this.#content
    if (typeof content === 'string') return PACKED_HEAP_BYTES + content.length
    return TABLE_HEAP_BYTES + FIELD_HEAP_BYTES * this.#size + content.bytes + (content.expiries?.heapBytes ?? 0)
  }

  get isPacked(): boolean {
    return typeof this.#content === 'string'
  }

  /** The earliest Unix time at which a field expires, or Infinity. */
  get nextExpiryMs(): number {
    return this.#expiries?.first?.score ?? Infinity
  }

  get #expiries(): SortedSetValue | undefined {
    return typeof this.#content === 'string' ? undefined : this.#content.expiries
  }

  clone(): HashValue {
    const content = this.#content
    const copy = new HashValue()
    copy.#size = this.#size
    copy.#content =
      typeof content === 'string'
        ? content
        : { fields: content.fields.clone(), bytes: content.bytes, expiries: content.expiries?.clone() }
    return copy
  }

  has(name: string): boolean {
    return this.get(name) !== undefined
  }

  get(name: string): string | undefined {
    const content = this.#content
    if (typeof content !== 'string') return content.fields.get(memberOf(name))
    const at = findField(content, name)
    return at < content.length ? valueAt(content, at) : undefined
  }

  /** Returns whether the field is new. */
  set(name: string, value: string, expiry: 'kept' | 'removed' = 'removed'): boolean {
    const content = this.#content
    if (typeof content === 'string') {
      const at = findField(content, name)
      const isNew = at === content.length
      const rest = isNew ? '' : content.slice(endOfField(content, at))
      const length = at + FIELD_HEADER_BYTES + name.length + value.length + rest.length
      if (length <= PACKED_BYTES_MAX && this.#size + Number(isNew) <= PACKED_FIELDS_MAX) {
        // Like `detached`, `join` creates a flat string.
        this.#content = [content.slice(0, at), fieldHeader(name, value), name, value, rest].join('')
        this.#size += Number(isNew)
        return isNew
      }
    }
    const table = this.#table()
    const member = memberOf(detached(name))
    const old = table.fields.get(member)
    table.fields.set(member, detached(value))
    table.bytes += value.length + (old === undefined ? name.length : -old.length)
    if (old === undefined) this.#size++
    else if (expiry === 'removed') this.persist(name)
    return old === undefined
  }

  delete(name: string): boolean {
    const content = this.#content
    if (typeof content === 'string') {
      const at = findField(content, name)
      if (at === content.length) return false
      this.#content = detached(content.slice(0, at) + content.slice(endOfField(content, at)))
    } else {
      const member = memberOf(name)
      const old = content.fields.get(member)
      if (old === undefined) return false
      content.fields.delete(member)
      content.bytes -= name.length + old.length
      this.persist(name)
    }
    if (--this.#size === 0) this.#content = ''
    return true
  }

  /** The Unix time at which the field expires, or Infinity. */
  expiryOf(name: string): number {
    return this.#expiries?.scoreOf(name) ?? Infinity
  }

  /** Sets the expiry time of a field. The field must exist, and the time must be positive and finite. */
  expire(name: string, expiryMs: number): void {
    const table = this.#table()
    table.expiries ??= new SortedSetValue()
    table.expiries.set(name, expiryMs)
  }

  persist(name: string): void {
    const expiries = this.#expiries
    if (expiries?.delete(name) && expiries.size === 0) this.#table().expiries = undefined
  }

  removeExpired(nowMs: number, most: number): number {
    let count = 0
    for (; count < most && this.nextExpiryMs <= nowMs; count++) this.delete(this.#expiries!.first!.name)
    return count
  }

  slice(start: number, end: number): Field[] {
    const content = this.#content
    if (typeof content === 'string') return unpackFields(content, start, end)
    return content.fields.slice<Field>(start, end, ({ name }, value) => [name, value])
  }

  entries(): Field[] {
    return this.slice(0, this.#size)
  }

  /** Returns each name followed by its value. */
  flat(): string[] {
    if (typeof this.#content === 'string') return unpackFlat(this.#content, this.#size)
    const items: string[] = []
    this.#content.fields.slice(0, this.#size, ({ name }, value) => items.push(name, value))
    return items
  }

  page(cursor: number, count: number): Page {
    const content = this.#content
    return typeof content === 'string'
      ? { start: 0, end: this.#size, cursor: 0 }
      : pageOf(content.fields, cursor, count)
  }

  /** Serializes the hash: yields the packed string, or else each field's expiry time (or 0), name and value. */
  *items(): Iterable<Item> {
    const content = this.#content
    if (typeof content === 'string') return yield content
    for (const [{ name }, value] of content.fields.entries()) {
      yield content.expiries?.scoreOf(name) ?? 0
      yield name
      yield value
    }
  }

  restore(record: readonly Item[]): boolean {
    const first = record[0]!
    if (typeof first === 'string') {
      this.#content = detached(first)
      this.#size = countFields(first)
      return true
    }
    if (record.length < 3) return false
    this.#table()
    this.set(record[1] as string, record[2] as string)
    if (first !== 0) this.expire(record[1] as string, first)
    return true
  }

  #table(): Table {
    if (typeof this.#content !== 'string') return this.#content
    const fields = RankedTree.orderedBy<Member, string>(byHash)
    for (const [name, value] of this.entries()) fields.set(memberOf(detached(name)), detached(value))
    this.#content = { fields, bytes: this.bytes, expiries: undefined }
    return this.#content
  }
}
