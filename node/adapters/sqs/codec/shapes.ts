/**
 * Shapes describe the parameters and results of operations. The JSON protocol uses the field names as they are. The
 * query protocol names the elements of lists and maps differently, so their shapes also carry those names.
 */

export interface Scalar<T> {
  readonly kind: 'text' | 'integer' | 'flag' | 'bytes'
  /** Never set at run time. It only lets TypeScript infer the type of the scalar's values. */
  readonly value?: T
}

export interface List<Item extends Shape> {
  readonly kind: 'list'
  readonly item: Item
  /**
   * Set if the query protocol flattens the list: each item is an element with this name, without an enclosing element.
   * Otherwise the items are `member` elements inside the list's element.
   */
  readonly flattened: string | undefined
}

export interface Dictionary<Item extends Shape> {
  readonly kind: 'map'
  readonly item: Item
  /**
   * Set if the query protocol flattens the map: each entry is an element with this name, without an enclosing element.
   * Otherwise the entries are `entry` elements inside the map's element.
   */
  readonly flattened: string | undefined
  readonly key: string
  readonly value: string
}

export interface Structure<Members extends Fields> {
  readonly kind: 'structure'
  readonly fields: Members
}

export type Shape = Scalar<unknown> | List<Shape> | Dictionary<Shape> | Structure<Fields>
export interface Fields {
  readonly [name: string]: Shape
}

/** Every field is optional, because each operation checks for its required fields itself. */
export type Values<F extends Fields> = { readonly [Name in keyof F]?: ValueOf<F[Name]> | undefined }

export type ValueOf<S extends Shape> =
  S extends Structure<infer F>
    ? Values<F>
    : S extends List<infer Item>
      ? readonly ValueOf<Item>[]
      : S extends Dictionary<infer Item>
        ? ReadonlyMap<string, ValueOf<Item>>
        : S extends Scalar<infer T>
          ? T
          : never

export const text: Scalar<string> = { kind: 'text' }
export const integer: Scalar<number> = { kind: 'integer' }
export const flag: Scalar<boolean> = { kind: 'flag' }
export const bytes: Scalar<Uint8Array> = { kind: 'bytes' }

export function list<Item extends Shape>(item: Item, flattened?: string): List<Item> {
  return { kind: 'list', item, flattened }
}

export function map<Item extends Shape>(
  item: Item,
  { flattened, key = 'Name', value = 'Value' }: { flattened?: string; key?: string; value?: string },
): Dictionary<Item> {
  return { kind: 'map', item, flattened, key, value }
}

export function structure<F extends Fields>(fields: F): Structure<F> {
  return { kind: 'structure', fields }
}

export function queryName(name: string, shape: Shape): string {
  return (shape.kind === 'list' || shape.kind === 'map' ? shape.flattened : undefined) ?? name
}

export function toBase64(value: Uint8Array): string {
  return Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64')
}

export function fromBase64(value: string): Uint8Array | undefined {
  return /^[A-Za-z\d+/]*={0,2}$/.test(value) ? Buffer.from(value, 'base64') : undefined
}
