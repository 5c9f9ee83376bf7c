/** The values that commands reply with. writer.ts gives each its form in RESP2 and RESP3. */

/** A simple string. */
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
 * `map` has names and values in turn, and is a flat array in RESP2. `rows` is the same, but RESP2 has an array for each
 * pair. `sequence` is several replies.
 */
export class Aggregate {
  readonly kind: 'map' | 'rows' | 'set' | 'push' | 'sequence'
  readonly items: readonly Reply[]

  constructor(kind: Aggregate['kind'], items: readonly Reply[]) {
    this.kind = kind
    this.items = items
  }
}

/** Text for people. */
export class Verbatim {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

/** The null that stands for an array in RESP2. `null` stands for a string. */
export const NO_ARRAY: unique symbol = Symbol('no array')
export const OK = new Status('OK')

/** A string is a bulk string in UTF-8. */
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
  | readonly Reply[]

export function mapOf(fields: Readonly<Record<string, Reply>>): Aggregate {
  return new Aggregate('map', Object.entries(fields).flat())
}
