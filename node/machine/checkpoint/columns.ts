/**
 * The types of the columns of checkpoint tables (table.ts). A type converts a value for writing and checks it on
 * reading, so the two directions cannot disagree.
 */

import type { StoredQueueSettings } from '../../../wire/model/queue-settings.ts'
import { InvariantError } from '../base/invariant-error.ts'
import type { Timer } from '../base/timers.ts'
import type { State } from '../state/state.ts'
import type { ChunkReader } from './format/chunk-reader.ts'
import { present } from './format/errors.ts'
import type { Restoration } from './restore.ts'
import { readSettings, settingsText } from './settings.ts'

/**
 * A value to be written to a checkpoint. A function defers building a string until it is written. The state may have
 * changed by then, so the function may read only immutable values.
 */
export type Cell = number | string | (() => string)

/** The type of a column in a checkpoint table: it stores values of the type `In`, and restores them as `Out`. */
export interface Column<In, Out = In> {
  /** The first machine version that stores the column, and the value that is restored from earlier versions. */
  readonly since?: { readonly machineVersion: number; readonly byDefault: Out }
  readonly store: (value: In) => Cell
  readonly read: (from: ChunkReader, into: Restoration) => Out
}

/** A column whose value is no field of the object, but is computed from the object and the state. */
export interface Computed<T, Out> extends Column<never, Out> {
  readonly of: (object: T, state: State) => unknown
}

/** The sentinel that is stored as the due time of a timer that is not running. */
export const NEVER = Number.POSITIVE_INFINITY

export const text: Column<string> = { store: (value) => value, read: (from) => from.text() }

/** A column for any number, including fractions and infinity. Use it for all times, since clocks have fractions. */
export const real: Column<number> = { store: (value) => value, read: (from) => from.number() }

/**
 * A column for whole numbers from 0 to 2^53. Any other value fails the snapshot, so that no unreadable checkpoint
 * replaces the log.
 */
export const integer: Column<number> = {
  store(value) {
    if (Number.isSafeInteger(value) && value >= 0) return value
    throw new InvariantError(`${value} is not a non-negative integer, so a checkpoint cannot store it in this column`)
  },
  read: (from) => from.integer(),
}

export const flag: Column<boolean> = { store: Number, read: (from) => from.flag() }

/** A column that stores a timer as its due time, or as `NEVER` if it is stopped. */
export const timer: Column<Timer<unknown>, number> = { store: ({ atMs }) => atMs, read: real.read }

export const settings: Column<StoredQueueSettings> = {
  // Settings objects are immutable, so they can be encoded after the snapshot has been taken.
  store: (value) => () => settingsText(value),
  read: (from) => readSettings(from.text()),
}

export function converted<Stored, In, Out = In>(
  column: Column<Stored>,
  store: (value: In) => Stored,
  read: (stored: Stored, into: Restoration) => Out,
): Column<In, Out> {
  return { store: (value) => column.store(store(value)), read: (from, into) => read(column.read(from, into), into) }
}

/** Stores a value as its index in the list, so new values must be added at the end. */
export function oneOf<const T>(values: readonly T[], noun: string): Column<T> {
  const indexes = [...values.keys()]
  return converted(
    integer,
    (value) => values.indexOf(value),
    (index) => values[present(indexes[index], noun)]!,
  )
}

/** Stores a list of strings as one string. No item may be empty or contain the separator. */
export function joined<T extends string>(separator: string): Column<readonly T[]> {
  return converted(
    text,
    (items) => items.join(separator),
    (stored) => (stored === '' ? [] : (stored.split(separator) as T[])),
  )
}

/** A reference to an object that an earlier section has restored, stored as the object's id. */
export function byId<T>(noun: string, find: (id: number, into: Restoration) => T | undefined) {
  return converted(
    integer,
    ({ id }: { readonly id: number }) => id,
    (id, into) => present(find(id, into), noun),
  )
}

export function byName<T>(noun: string, find: (name: string, state: State) => T | undefined) {
  return converted(
    text,
    ({ name }: { readonly name: string }) => name,
    (name, { state }) => present(find(name, state), noun),
  )
}

/** A column that refers to an object without an id, such as a boot, by its row number in an earlier section. */
export function byRow<T>(noun: string, rowsOf: (into: Restoration) => readonly T[]): Column<number, T> {
  return converted(
    integer,
    (row) => row,
    (row, into) => present(rowsOf(into)[row], noun),
  )
}

export const bootByRow = byRow('boot', ({ boots }) => boots)
export const sessionById = byId('session', (id, { sessions }) => sessions.get(id))
export const queueById = byId('queue', (id, { queues }) => queues.get(id))
export const consumerById = byId('consumer', (id, { consumers }) => consumers.get(id))
export const streamById = byId('stream', (id, { streams }) => streams.get(id))
export const queueByName = byName('queue', (name, { queues }) => queues.get(name))
export const streamByName = byName('stream', (name, { streams }) => streams.get(name))

/** A reference by id that may be absent, which is stored as 0. */
export function optionalById<T>(noun: string, objectsOf: (into: Restoration) => ReadonlyMap<number, T>) {
  return converted(
    integer,
    (object: { readonly id: number } | undefined) => object?.id ?? 0,
    (id, into) => (id === 0 ? undefined : present(objectsOf(into).get(id), noun)),
  )
}

export function optional<T>(column: Column<T>, absent: T): Column<T | undefined> {
  return converted(
    column,
    (value) => value ?? absent,
    (stored) => (stored === absent ? undefined : stored),
  )
}

/** A column that is stored from this machine version on. Rows of earlier versions are restored with the default. */
export function since<In, Out>(machineVersion: number, column: Column<In, Out>, byDefault: Out): Column<In, Out> {
  return { ...column, since: { machineVersion, byDefault } }
}

export function computed<T, In, Out>(
  column: Column<In, Out>,
  of: (object: T, state: State) => NoInfer<In>,
): Computed<T, Out> {
  return { ...column, of }
}

export function allOf<const Name extends string, C>(names: readonly Name[], column: C): NoInfer<Record<Name, C>> {
  return Object.fromEntries(names.map((name) => [name, column])) as Record<Name, C>
}

/**
 * Declares the columns that store objects of the type `T`. `derived` lists the fields that follow from other data or
 * have a section of their own. If a field is neither a column nor derived, the compiler reports an error with its name.
 */
export function fieldsOf<T>() {
  return <
    const C extends { readonly [K in keyof T]?: Column<T[K], unknown> | Computed<T, unknown> } & Readonly<
      Record<string, Column<never, unknown> | Computed<T, unknown>>
    >,
    const D extends readonly (keyof T)[],
  >(
    columns: C,
    _derived: D &
      ([Exclude<keyof T, keyof C | D[number]>] extends [never]
        ? unknown
        : { readonly forgotten: Exclude<keyof T, keyof C | D[number]> }),
  ): C => columns
}
