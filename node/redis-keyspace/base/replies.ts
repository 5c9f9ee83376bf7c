/** The values that commands reply with. The adapter encodes each of them as RESP2 or RESP3. */

/** A status reply such as `+OK`, which RESP calls a simple string. */
export class Status {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

/** An error reply. Its text begins with a code, such as `ERR`. Commands may throw it. */
export class ErrorReply {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

/**
 * A reply with several items. The items of a `map` alternate between names and values, and RESP2 sends them as a flat
 * array. `rows` is a map that RESP2 sends as an array of pairs. A `sequence` is several separate replies.
 */
export class Aggregate {
  readonly kind: 'map' | 'rows' | 'set' | 'push' | 'sequence'
  readonly items: readonly Reply[]

  constructor(kind: Aggregate['kind'], items: readonly Reply[]) {
    this.kind = kind
    this.items = items
  }
}

/** Text that is meant for people, which RESP3 sends as a verbatim string. */
export class Verbatim {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

/** A number that RESP3 marks as a `double` or as a `big` integer. RESP2 sends its text as a bulk string. */
export class Numeral {
  readonly kind: 'double' | 'big'
  readonly text: string

  constructor(kind: Numeral['kind'], text: string) {
    this.kind = kind
    this.text = text
  }
}

/** A reply of the keyspace, whose strings are Latin-1 (bytes.ts). */
export class Latin1Reply {
  readonly reply: Reply

  constructor(reply: Reply) {
    this.reply = reply
  }
}

/** The null array of RESP2. The reply `null` is the null bulk string. RESP3 has one null for both. */
export const NO_ARRAY: unique symbol = Symbol('no array')
export const OK = new Status('OK')

/** Any value that a command may reply with. Outside a `Latin1Reply`, a string is sent in UTF-8. */
export type Reply =
  | string
  | Uint8Array
  | number
  | bigint
  | null
  | typeof NO_ARRAY
  | Status
  | ErrorReply
  | Aggregate
  | Verbatim
  | Numeral
  | Latin1Reply
  | boolean
  | readonly Reply[]

export function mapOf(fields: Readonly<Record<string, Reply>>): Aggregate {
  return new Aggregate('map', Object.entries(fields).flat())
}
