/**
 * The interface between Redis's commands and the keys that they run on. All strings here are Latin-1 (base/bytes.ts),
 * also in replies, except for the texts of errors and statuses.
 */
import type { Need } from '../../wire/model/permissions/decisions.ts'
import type { Meter } from './base/meter.ts'
import type { Reply } from './base/replies.ts'
import type { CollectionType, Value, Values, ValueType } from './values/value.ts'

/** One database, as the commands of a transaction see it. Each method may throw `Abort`, or stop the transaction. */
export interface Keyspace {
  /** The Unix time in milliseconds. It is constant during a transaction. */
  readonly nowMs: number
  /** The present in machine time, which leaves out the cluster's outages. Idle times use it. */
  readonly machineMs: number
  /** The caller. Empty for a session without a user. */
  readonly user: string
  /** The reply of WAIT. */
  readonly otherVoters: number
  /** Whether the machine version has consumer groups for resident streams. */
  readonly hasGroups: boolean
  /** Whether the machine version keeps `StreamGroup.entriesRead`. */
  readonly storesEntriesRead: boolean
  readonly meter: Meter
  /** The size of the interpreter's memory for a script, if it is not the usual one. */
  readonly scriptBytes?: number
  /** Returns a number from 0 to below 1. All nodes get the same sequence. */
  random(): number

  exists(key: string): boolean
  typeOf(key: string): ValueType | undefined
  /**
   * Returns the length of a list or stream, even if its content is on disk. Throws WRONGTYPE if the key has another
   * type.
   */
  lengthOf(key: string, type: 'list' | 'stream'): number
  /** Estimates the bytes that the key needs in memory or on disk, without reading it. Undefined if it is missing. */
  sizeOf(key: string): number | undefined
  /** The Unix time at which the key expires: Infinity without a TTL, and undefined if the key is missing. */
  expiryOf(key: string): number | undefined
  /** Returns the key's value, which the caller must not change. Throws WRONGTYPE for another type. */
  read<Type extends ValueType>(key: string, type: Type): Values[Type] | undefined
  readAny(key: string): Value | undefined
  /**
   * Returns the key's collection for changing it, or a new one if the key is missing. The key then counts as changed,
   * also for WATCH. A collection that is left empty is deleted, unless it is a stream. Throws WRONGTYPE.
   */
  write<Type extends CollectionType>(key: string, type: Type): Values[Type]
  /** Like `write`, for a change of a stream's groups. As in Redis, WATCH ignores it unless it creates the key. */
  writeGroups(key: string): Values['stream']
  /** Replaces the key's value and expiry. Keys may share a value object, since values are copied on write. */
  set(key: string, value: Value, expiryMs: number | 'kept'): void
  /** Sets the expiry of a key that exists. A time that is not after `nowMs` deletes the key. */
  expire(key: string, expiryMs: number): void
  delete(key: string): boolean

  /** Check a permission that depends on a key's content, besides the `needs` of the command. */
  may(need: Need, key: string): boolean
  require(need: Need, key: string): void
  /** How many more pending entries the quota of this user allows the groups that the user created. */
  roomForPending(creator: string): number
  /** Writes a change of a consumer group to the audit log, after the transaction has committed. */
  audit(action: string, key: string, group: string, isRoutine?: boolean): void

  size(): number
  /** Returns about `count` keys that the user may see, and the next cursor, which is 0 at the end of the scan. */
  scan(cursor: number, count: number): { readonly keys: readonly string[]; readonly cursor: number }
  /** Returns all keys with this prefix that the user may see. The result may also include keys without the prefix. */
  keysWithPrefix(prefix: string): readonly string[]
  /** Publishes a message after the transaction has committed. */
  publish(channel: string, message: string, isSharded: boolean): void

  /** Runs a command for a script, with the checks of its arity and permissions. Returns its reply or its error. */
  call(args: readonly string[], isResp3: boolean, isReadOnly: boolean): Reply
  /** Returns the source of the stored script with this lower-case SHA-1. Also marks the script as used. */
  script(sha: string): string | undefined
  /** Stores a script. Returns false if there is no room for it. */
  storeScript(sha: string, source: string): boolean
  flushScripts(): void
}

export interface KeyspaceCommand {
  /**
   * The first machine version that has the command. In earlier versions it is unknown, so that old scripts replay as
   * they ran. Only the commands of version 7, the first with a keyspace, may leave it out.
   */
  readonly since?: number
  /** The number of arguments, including the command's name. A negative arity is a minimum. */
  readonly arity: number
  /** Whether the command may write. Other commands can run on a replica. */
  readonly writes: boolean
  /** Set if the reply also reflects keys that the user may not see. A principal with claims then needs `observe`. */
  readonly countsAllKeys?: true
  /**
   * Where the keys are among a command's arguments: from index `first` to index `last`, at intervals of `step`. A
   * negative `last` counts from the end.
   */
  readonly keys?: readonly [first: number, last: number, step?: number]
  /** A command has this instead of `keys` if the positions of its keys vary. Never throws. */
  readonly findKeys?: (args: readonly string[]) => readonly string[]
  /** Returns the permissions that the command needs for one of its keys. `keyNumber` is 0 for the first key. */
  readonly needs: (keyNumber: number, args: readonly string[]) => readonly Need[]
  /**
   * Set for commands on lists and on streams. If such a command names a missing key outside a script, the key stands
   * for a meshmq queue or stream instead of a resident value.
   */
  readonly family?: 'list' | 'stream'
  /**
   * For a blocking command: returns its timeout, where 0 means no limit. `run` never blocks. If it replies with a null,
   * the adapter waits for a change of the keys, and runs the command again.
   */
  readonly timeoutMs?: (args: readonly string[]) => number
  readonly isClientOnly?: true
  /** Runs the command and returns its reply. It may throw an error reply only before it has changed anything. */
  readonly run: (keyspace: Keyspace, args: readonly string[], isResp3: boolean) => Reply
}

/** Commands by their names in upper case. */
export type KeyspaceCommands = Readonly<Record<string, KeyspaceCommand>>
