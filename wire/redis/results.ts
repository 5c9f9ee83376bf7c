/** The results of operations (operations.ts). They never leave their node, and say where messages are without their bodies. */
import type { ErrorCode } from '../errors.ts'
import type { MessageHandle } from '../model/queued-message.ts'
import type { KeyKind, OperationType, RangeRest } from './operations.ts'

/** Neighbouring messages in the log. */
export interface LogRange {
  readonly index: number
  readonly position: number
  readonly count: number
}

/** Consecutive messages of a stream. With neither a place nor a segment, they are gone. */
export interface EntryRange {
  readonly offset: number
  readonly count: number
  /** That of the first message. A segment has the ids too, so its runs may lack it. */
  readonly id: bigint | undefined
  readonly place?: LogRange
  /** Only the node knows what it is. */
  readonly segment?: object
}

/** A message of a stream as the node has read it. It is undefined if it is gone. */
export interface Entry {
  readonly id: bigint
  readonly message: Uint8Array | undefined
}

export interface KeyDescription {
  readonly kind: KeyKind
  /** Changes when the key does. It is empty for a missing key and for an empty list. */
  readonly version: string
  /** The number of messages of a list or a stream. */
  readonly length: number
  /** Infinity: it does not expire. */
  readonly ttlMs?: number
  readonly place?: LogRange
  /** Of a missing value: the list or stream that has shared its name, for the operations that ask for that kind. */
  readonly shadowed?: KeyDescription | undefined
  /** Of a list: it is deleted when it has not been used for so long. Undefined while a blocked pop keeps it. */
  readonly expiresMs?: number | undefined
  /** Of a list, in machine version 5: it still has that kind after its deletion. */
  readonly isDeclared?: boolean | undefined
}

export interface PendingRow {
  readonly id: bigint
  readonly consumer: string
  readonly idleMs: number
  readonly deliveries: number
}

export interface ConsumerRow {
  readonly name: string
  readonly pending: number
  /** The times since its last attempt, and since it last got a message. */
  readonly idleMs: number
  readonly inactiveMs: number | undefined
  readonly entries: readonly PendingRow[]
}

export interface GroupRow {
  readonly name: string
  readonly lastId: bigint
  /** The messages that it has passed and that it has yet to read. Undefined while it is ahead of its stream's ids. */
  readonly read: number | undefined
  readonly lag: number | undefined
  readonly pending: number
  readonly firstPending: bigint | undefined
  readonly lastPending: bigint | undefined
  readonly consumerCount: number
  readonly consumers: readonly ConsumerRow[]
  readonly entries: readonly PendingRow[]
}

interface Counted {
  readonly count: number
}

interface Entries {
  readonly runs: readonly EntryRange[]
}

export interface Results extends Record<OperationType, object> {
  describe: KeyDescription
  put: object
  expire: Counted
  delete: Counted
  push: { readonly length: number }
  /** No name: all lists are empty. */
  pop: { readonly name: string | undefined; readonly places: readonly LogRange[] }
  /** From left to right. */
  peek: { readonly messages: readonly MessageHandle[] }
  remove: Counted
  /** The id of the first message. */
  append: { readonly id: bigint }
  trim: Counted
  erase: Counted
  /** `rest`: the range has more offsets. `lastId` and `version` are those of the stream. */
  range: Entries & {
    readonly rest: RangeRest | undefined
    readonly lastId: bigint
    readonly version: string
    readonly hasOpenTransaction?: boolean
  }
  inspect: {
    readonly length: number
    readonly added: number
    readonly lastId: bigint
    readonly maxDeletedId: bigint
    readonly groupCount: number
    readonly groups: readonly GroupRow[]
  }
  createGroup: object
  moveGroup: object
  deleteGroup: Counted
  addConsumer: Counted
  /** The number of its pending entries. */
  deleteConsumer: Counted
  take: Entries
  retake: Entries
  acknowledge: Counted
  listPending: { readonly entries: readonly PendingRow[] }
  claim: Entries
  /** `next`: the first id that it has not looked at, or 0. */
  claimIdle: Entries & { readonly dropped: readonly bigint[]; readonly next: bigint }
}

/** An operation that has failed has changed nothing. The others of its transaction still take effect. */
export type Failure =
  | {
      readonly failure:
        | 'skipped'
        | 'wrongKind'
        | 'wrongEnd'
        | 'noKey'
        | 'noGroup'
        | 'groupExists'
        | 'idTooLow'
        | 'noIdsLeft'
    }
  | { readonly failure: 'rejected'; readonly code: ErrorCode; readonly message: string }

export type Result<Type extends OperationType = OperationType> = Results[Type] | Failure

/** The offsets for some ids, or the ids of `count` messages from an offset on. */
export type Need = { readonly name: string; readonly streamId: number } & (
  | { readonly ids: readonly bigint[] }
  | { readonly offset: number; readonly count: number }
)

/** Why a transaction was not applied. `unmet` is the number of a condition. */
export type Stop =
  | { readonly unmet: number }
  | { readonly needs: readonly Need[] }
  | { readonly code: ErrorCode; readonly message: string }

/** The leading transactions have results. The next one has `stop`, or none if the entry had no budget left for it. */
export interface PipelineResult {
  readonly results: readonly (readonly Result[])[]
  readonly stop?: Stop | undefined
  /** Of a read from a replica: it has seen a key whose TTL is over by the node's clock, but not yet in machine time. */
  readonly mayBeExpired?: boolean | undefined
}
