/** The types of requests and responses, derived from the generated specification. */
import type { apis } from './specification.ts'

interface Scalars {
  bool: boolean
  int8: number
  int16: number
  int32: number
  int64: number
  float64: number
  string: string
  /** A UUID is represented as a string of 32 hexadecimal digits. */
  uuid: string
  bytes: Buffer
  records: Buffer
}

/**
 * A field of a request or response. It exists in the API versions from `from` to `to`, by default in all. In other
 * versions it is decoded as `initial`.
 */
export interface Field {
  readonly name: string
  readonly type: keyof Scalars | readonly Field[]
  readonly isArray?: true
  readonly from?: number
  readonly to?: number
  readonly nullableFrom?: number
  /** Set for a tagged field, which is optional and follows the other fields of its structure. */
  readonly tag?: number
  readonly initial?: null | boolean | number | string
}

export interface Api {
  readonly key: number
  readonly from: number
  readonly to: number
  /** From this version on, lengths are varints, and each structure ends with tagged fields. */
  readonly flexibleFrom?: number
  readonly request: readonly Field[]
  readonly response: readonly Field[]
}

export type ApiName = keyof typeof apis

type Element<F extends Field, IsWhole> = F['type'] extends keyof Scalars
  ? Scalars[F['type']]
  : F['type'] extends readonly Field[]
    ? Structure<F['type'], IsWhole>
    : never

type Value<F extends Field, IsWhole> =
  | (F extends { isArray: true } ? readonly Element<F, IsWhole>[] : Element<F, IsWhole>)
  | (F extends { nullableFrom: number } ? null : never)

type Structure<Fields extends readonly Field[], IsWhole> = IsWhole extends true
  ? { readonly [F in Fields[number] as F['name']]: Value<F, true> }
  : { readonly [F in Fields[number] as F['name']]?: Value<F, false> | undefined }

/** A decoded request. Whatever its version, it has the fields of all versions that the adapter supports. */
export type Request<Name extends ApiName> = Structure<(typeof apis)[Name]['request'], true>

/** A response to encode. An omitted field gets its default. Fields that the response's version lacks are not sent. */
export type Response<Name extends ApiName> = Structure<(typeof apis)[Name]['response'], false>

export const NO_UUID = '0'.repeat(32)
