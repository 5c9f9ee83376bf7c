/**
 * The types of AMQP values, methods and properties. The types of methods and properties are derived from
 * specification.ts.
 */
import type { methodTable, propertyTable } from './specification.ts'

/** A number with a fixed number of decimal places: `new Decimal(1999, 2)` is 19.99. */
export class Decimal {
  /**
   * The decimal's digits without the point, as an unsigned 32-bit number, although AMQP means them as signed. Stored
   * bindings of headers exchanges use this form.
   */
  readonly digits: number
  readonly places: number

  constructor(digits: number, places: number) {
    this.digits = digits
    this.places = places
  }

  /** The decimal's 32 bits are read as signed, as RabbitMQ's errata specify and as Python clients write them. */
  toNumber(): number {
    return Number(`${this.digits | 0}e-${this.places}`)
  }
}

/**
 * A value in a table. Encoding preserves the value but not always the sender's type: an integer gets 32 bits if it
 * fits, and a bigint always gets 64 bits, which a Java client reads as `Long`.
 */
export type Value = boolean | number | bigint | string | Uint8Array | Date | Decimal | null | readonly Value[] | Table

export interface Table {
  readonly [name: string]: Value
}

/** Maps each AMQP field type to its TypeScript type. A `longlong` above 2^53 loses its last digits. */
interface FieldTypes {
  bit: boolean
  octet: number
  short: number
  long: number
  longlong: number
  shortstr: string
  longstr: Uint8Array
  table: Table
  /** Seconds since 1970. */
  timestamp: number
}

export type FieldType = keyof FieldTypes

type Fields<F> = {
  readonly [N in keyof F as N extends `reserved${string}` ? never : N]: F[N] extends FieldType
    ? FieldTypes[F[N]]
    : never
}

export type Methods = { readonly [N in keyof typeof methodTable]: Fields<(typeof methodTable)[N]['fields']> }
export type MethodName = keyof Methods
export type Method = { [N in MethodName]: { readonly name: N } & Methods[N] }[MethodName]

export type Properties = {
  readonly [N in keyof typeof propertyTable]?: FieldTypes[(typeof propertyTable)[N]] | undefined
}

/** The message that follows a content-bearing method. */
export interface Content {
  /** The message's encoded properties, as on the wire: the flags, and then the values (properties.ts). */
  readonly properties: Uint8Array
  readonly body: Uint8Array
}
