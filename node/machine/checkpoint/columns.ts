/**
 * The columns in which a checkpoint stores boots, sessions, queues and consumers. Each column is described once.
 * Capture (capture.ts), restoration (restore.ts) and the table in docs/internals/STORAGE.md follow from it.
 * If a new field of one of these objects is neither stored nor listed as derived, the application does not compile.
 *
 * A row has its strings first, then its numbers, both in the order of the columns. This order is the format. A column
 * that came with a later machine version is stored from that version on. Rows of earlier versions get its default.
 */

import { type DeathReason, deathReasons } from '../../../wire/frames/deliver.ts'
import { FIRST_MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { StoredQueueSettings } from '../../../wire/model/queue-settings.ts'
import type { Timer } from '../base/timers.ts'
import type { Override } from '../state/overrides.ts'
import type { BootState, Consumer, Queue, Redrive, Session, State } from '../state/state.ts'
import type { CaptureSteps, Capturing } from './capture-steps.ts'
import type { ChunkReader } from './format.ts'
import { type RowText, TableRows } from './rows.ts'
import { readSettings, settingsText } from './settings.ts'

interface Since {
  /** The machine version that brought the column. Undefined for the first version. */
  readonly machineVersion?: number
}

/** How a row stores a value of one type, and what the reader returns. */
interface ColumnType<V, R> extends Since {
  /** The value for rows that do not have the column. */
  readonly byDefault?: R
  /** The strings of a row come before its numbers, so columns with strings are the first ones. */
  readonly isText?: true
  store(value: V): number | RowText
  read(from: ChunkReader): R
}

/** A column that is not a field of the object. Its value is computed from the object and the state. */
interface Computed<T, R> extends Since {
  readonly byDefault?: R
  of(object: T, state: State): number
  read(from: ChunkReader): R
}

const text: ColumnType<string, string> = { isText: true, store: (value) => value, read: (from) => from.text() }
const settings: ColumnType<StoredQueueSettings, StoredQueueSettings> = {
  isText: true,
  // Settings are replaced and never changed, so the capture can leave their encoding to the later steps.
  store: (value) => () => settingsText(value),
  read: (from) => readSettings(from.text()),
}
/** From 0 to 2^53. */
const integer: ColumnType<number, number> = { store: (value) => value, read: (from) => from.integer() }
/** A time, or a limit that may be infinite. */
const real: ColumnType<number, number> = { store: (value) => value, read: (from) => from.number() }
const flag: ColumnType<boolean, boolean> = { store: Number, read: (from) => from.flag() }
/** The time at which the timer runs, or infinity while it is stopped. */
const timer: ColumnType<Timer<never>, number> = { store: ({ atMs }) => atMs, read: (from) => from.number() }
/** The id of another object, which an earlier section holds. */
const reference: ColumnType<{ readonly id: number }, number> = { store: ({ id }) => id, read: (from) => from.integer() }

/** The id of another object, or 0 if there is none. */
const optionalReference: ColumnType<{ readonly id: number } | undefined, number> = {
  store: (value) => value?.id ?? 0,
  read: (from) => from.integer(),
}

/** A number from 1 on, in the order of `deathReasons`. 0: none. */
const optionalReason: ColumnType<DeathReason | undefined, DeathReason | undefined> = {
  store: (value) => (value === undefined ? 0 : deathReasons.indexOf(value) + 1),
  read: (from) => deathReasons[from.integer() - 1],
}

function since<V, R>(machineVersion: number, column: ColumnType<V, R>, byDefault?: R): ColumnType<V, R> {
  return { ...column, machineVersion, ...(byDefault !== undefined && { byDefault }) }
}

function computedFlag<T>(of: (object: T, state: State) => boolean): Computed<T, boolean> {
  return { of: (object, state) => Number(of(object, state)), read: flag.read }
}

function flagSince4<T>(of: (object: T, state: State) => boolean): Computed<T, boolean> {
  return { ...computedFlag(of), machineVersion: 4, byDefault: false }
}

type AnyColumn<T> = ColumnType<never, unknown> | Computed<T, unknown>
type ReadRow<S> = { readonly [K in keyof S]: S[K] extends { read(from: ChunkReader): infer R } ? R : never }

/** One section of simple rows. */
class StoredRows<T, S extends Readonly<Record<string, AnyColumn<T>>>> {
  readonly #columns: readonly (readonly [name: string, column: AnyColumn<T>])[]

  constructor(columns: S) {
    this.#columns = Object.entries(columns)
  }

  /** Names of the columns, in their order. */
  get names(): readonly string[] {
    return this.#columns.map(([name]) => name)
  }

  #columnsOf({ machineVersion }: State) {
    return this.#columns.filter(([, { machineVersion: since = FIRST_MACHINE_VERSION }]) => since <= machineVersion)
  }

  /** Copies the stored fields of the objects. */
  *capture(
    section: TableRows['section'],
    objects: readonly T[],
    state: State,
    steps: CaptureSteps,
  ): Capturing<TableRows> {
    const columns = this.#columnsOf(state)
    const texts = columns.filter(([, column]) => 'isText' in column).length
    const rows = new TableRows(section, columns.length - texts, objects.length, texts)
    const getters = columns.map(([name, column]): ((object: T, state: State) => number | RowText) => {
      if ('of' in column) return column.of
      const { store } = column
      return (object) => store(object[name as keyof T] as never)
    })
    yield* steps.each(objects, (object) => {
      rows.row()
      for (const get of getters) {
        const value = get(object, state)
        if (typeof value === 'number') rows.put(value)
        else rows.text(value)
      }
    })
    return rows
  }

  /** Returns the values of the next row, by the names of their columns. */
  read(from: ChunkReader, { machineVersion }: State): ReadRow<S> {
    const row: Record<string, unknown> = {}
    for (const [name, column] of this.#columns) {
      const isThere = (column.machineVersion ?? FIRST_MACHINE_VERSION) <= machineVersion
      row[name] = isThere ? column.read(from) : column.byDefault
    }
    return row as ReadRow<S>
  }
}

/**
 * `columns` are stored. `derived` are the fields that follow from others or have a section of their own. If a field is
 * in neither of the two, the compiler reports an error with its name.
 */
function stored<T>() {
  return <
    const S extends { readonly [K in keyof T]?: ColumnType<T[K], unknown> | Computed<T, unknown> } & Readonly<
      Record<string, AnyColumn<T>>
    >,
    const D extends readonly (keyof T)[],
  >(
    columns: S,
    _derived: D &
      ([Exclude<keyof T, keyof S | D[number]>] extends [never]
        ? unknown
        : { readonly forgotten: Exclude<keyof T, keyof S | D[number]> }),
  ): StoredRows<T, S> => new StoredRows<T, S>(columns)
}

export const storedBoots = stored<BootState>()(
  {
    node: text,
    bootId: integer,
    isLatest: computedFlag((boot, state) => state.boots.get(boot.node) === boot),
    lost: flag,
    voidBelow: real,
    voidAtMs: real,
  },
  ['sessions', 'openings'],
)

export const storedSessions = stored<Session>()(
  {
    name: text,
    protocol: since(6, text, ''),
    id: integer,
    isAlive: computedFlag(({ id }, state) => state.sessions.has(id)),
    leaseMs: integer,
    detachGraceMs: integer,
    lastSequence: integer,
    seen: integer,
    connection: integer,
    lease: timer,
    grace: timer,
    isLocal: since(5, flag, false),
    reportsPositions: since(5, flag, false),
  },
  ['user', 'outcomes', 'attached', 'consumers', 'listeners', 'exclusiveQueues', 'channels', 'streamReaders', 'open'],
)

export const storedQueues = stored<Queue>()(
  {
    name: text,
    settings: since(4, settings, {}),
    creator: since(5, text, ''),
    id: integer,
    durable: flag,
    // The owner of a deleted queue is not needed, and may have ended.
    owner: { of: ({ owner, deleted }) => (deleted ? 0 : (owner?.id ?? 0)), read: integer.read },
    deleted: flag,
    release: timer,
    published: integer,
    delivered: integer,
    settled: integer,
    redelivered: integer,
    deadLettered: since(4, integer, 0),
    expiry: since(4, timer, Number.POSITIVE_INFINITY),
    overflow: since(4, timer, Number.POSITIVE_INFINITY),
    isPaused: since(4, flag, false),
    resumption: since(4, timer, Number.POSITIVE_INFINITY),
    throttle: since(4, timer, Number.POSITIVE_INFINITY),
    isThrottled: flagSince4(({ limiter }) => limiter?.isThrottled === true),
    /** Infinity if the queue has no rate limiter. The section `bursts` has the limiter's other data. */
    checkMs: {
      of: ({ limiter }) => limiter?.checkMs ?? Number.POSITIVE_INFINITY,
      read: real.read,
      machineVersion: 4,
      byDefault: Number.POSITIVE_INFINITY,
    },
    schedule: since(4, timer, Number.POSITIVE_INFINITY),
    ttlSinceMs: since(5, real, Number.POSITIVE_INFINITY),
    unsizedBytes: since(5, real, 0),
    unsizedCount: since(5, integer, 0),
    predatesUnorderedReceives: since(6, flag, false),
  },
  [
    'bindings',
    'consumers',
    'receives',
    'takes',
    'backlog',
    'ring',
    'otherRings',
    'reserved',
    'active',
    'policy',
    'limiter',
    'unsettled',
    'returning',
    'isDirty',
    'length',
    'deadLetterOf',
    'defaults',
    'group',
    'exclusiveConsumers',
    'results',
    'idleExpiry',
    'asKey',
    'pushedAt',
    'isTransient',
  ],
)

export const storedOverrides = stored<Override>()(
  {
    pattern: text,
    settings,
    sparesExclusive: since(5, flag, false),
  },
  [],
)

export const storedConsumers = stored<Consumer>()(
  {
    requestId: since(5, text, ''),
    id: integer,
    /** 0: its deliveries are detached. */
    session: reference,
    queue: reference,
    prefetch: integer,
    visibilityTimeoutMs: integer,
    isReceive: computedFlag(({ wait }) => wait !== undefined),
    served: flag,
    nextDelivery: integer,
    ended: flag,
    visibility: timer,
    isReturning: computedFlag(({ held }) => held !== undefined),
    wait: { of: ({ wait }) => wait?.atMs ?? Number.POSITIVE_INFINITY, read: real.read },
    hasCrashed: since(4, flag, false),
    /** The section `handedOver` lists these deliveries. */
    hasHandedOver: flagSince4(({ handedOver }) => handedOver !== undefined),
    isReserved: flagSince4((consumer) => consumer.queue.reserved === consumer),
    isActive: flagSince4((consumer) => consumer.queue.active === consumer),
    fence: since(4, integer, 0),
    reportsStarts: since(5, flag, false),
    isSuspended: since(5, flag, false),
    timedOutMs: since(5, real, Number.POSITIVE_INFINITY),
    isSqsReceive: since(5, flag, false),
    batchesKeys: since(5, flag, false),
    retriesKeys: since(6, flag, false),
  },
  ['channel', 'isExclusive', 'priority', 'open', 'held', 'handedOver', 'kept', 'started', 'jobs', 'next', 'previous'],
)

export const storedRedrives = stored<Redrive>()(
  {
    origin: text,
    at: text,
    user: since(5, text, ''),
    stoppedAt: since(5, text, ''),
    id: integer,
    queue: reference,
    to: optionalReference,
    reason: optionalReason,
    perSecond: integer,
    endIndex: integer,
    endNumber: integer,
    moved: integer,
    isDone: flag,
    next: timer,
    isMove: flag,
    max: real,
    isTargetDeleted: since(5, flag, false),
    mayStop: since(5, flag, false),
    inOrder: since(5, flag, false),
    movesUnread: since(6, flag, false),
  },
  [],
)
