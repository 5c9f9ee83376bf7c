/** What a command is, and what it has to work with. */

import type { RawClient } from '../../../client/raw/index.ts'
import type { MessageHandle } from '../../../wire/model/queued-message.ts'
import type { Condition, ListEnd, Operation, OperationType } from '../../../wire/redis/operations.ts'
import type { Result } from '../../../wire/redis/results.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import type { Args } from './arguments.ts'
import type { Reply } from './codec/replies.ts'
import type { KeyLocks } from './execution/key-locks.ts'
import type { Current, Reads } from './execution/reads.ts'
import type { Blocked, Waiters } from './execution/waiters.ts'
import type { ConnectionLogin } from './login.ts'
import type { Subscriptions } from './pubsub/subscriptions.ts'

/** What all connections of a node share. */
export interface Services {
  readonly host: AdapterHost
  /** By their names in upper case. */
  readonly commands: ReadonlyMap<string, Command>
  readonly connections: { readonly size: number }
  readonly startedMs: number
  readonly waiters: Waiters
  readonly locks: KeyLocks
  readonly logClosing: (from: string | undefined, reason: string) => void
}

/** The state of a connection that its commands read and change. */
export interface Connection {
  readonly services: Services
  readonly id: number
  readonly login: ConnectionLogin
  /** The client's host and port. */
  readonly peer: string
  /** The version of RESP. */
  version: 2 | 3
  database: number
  name: Buffer | undefined
  /** The commands since MULTI. */
  queued: QueuedCommands | undefined
  readonly watched: Map<string, Condition>
  readonly subscriptions: Subscriptions
  /** Writes a reply before that of the current command. */
  send(reply: Reply): void
  /** Logs in anonymously if that is needed and allowed. Rejects with an error reply. */
  client(): Promise<RawClient>
  /** Closes the connection after the reply to the current command. */
  quit(): void
}

export interface QueuedCommands {
  readonly requests: Request[]
  bytes: number
  /** A command was rejected, so EXEC fails. */
  isAborted: boolean
}

export interface Request {
  /** Undefined: it is unknown. */
  readonly command: Command | undefined
  readonly args: Args
  readonly bytes: number
  /** For how long it has been blocked. */
  readonly waitedMs?: number
}

/** Makes the reply from the results. It may throw an error reply. */
export type Answer = () => Reply | Blocked | Promise<Reply | Blocked>

/** An element that a transaction pushes, with its number in the frame. */
export interface PushedElement {
  readonly number: number
  readonly message: Uint8Array
}

export interface ListChanges {
  readonly removed: MessageHandle[]
  /** The pushed elements that are still there, for each end in the order of the pushes. */
  readonly pushed: Record<ListEnd, PushedElement[]>
}

/** Collects the operations of commands (execution/planner.ts). */
export interface Plan {
  readonly connection: Connection
  readonly reads: Reads
  /** Blocking commands do not wait in a transaction. */
  readonly isTransaction: boolean
  /** For how long the command has been blocked before this attempt. */
  readonly waitedMs: number
  name(key: Buffer | undefined): string
  /** Returns the function that gives the operation's result to the answer. */
  add<Type extends OperationType>(
    operation: Operation<Type> & { readonly type: Type },
    messages?: readonly Uint8Array[],
  ): () => Result<Type>
  /** Call it if the command reads the stream's entries without a group (stream-registrations.ts). */
  registerReader(name: string): void
  /** What the key has when the command runs. */
  current(name: string): Promise<Current>
  /**
   * Call it before the command reads a list from the replica. Returns what the earlier commands of the transaction push and
   * remove. No other change of the list's elements may precede the command.
   */
  earlierChanges(name: string): ListChanges
  /** If it does not hold, the commands are planned again. */
  require(condition: Condition): void
  /** Takes the next requests for the same command while they pass the test. The answer must have a reply for each. */
  takeFollowing(test: (args: Args) => boolean): Args[]
}

interface CommandInfo {
  /** The number of words with its name. Negative: at least so many. */
  readonly arity: number
  /** The positions of its first and last key, the latter from the end if it is negative. */
  readonly keys?: readonly [first: number, last: number]
  readonly flags?: readonly ('write' | 'readonly' | 'blocking' | 'movablekeys' | 'pubsub' | 'no_auth' | 'no_multi')[]
}

/** For a command that writes one key, which is its first argument. */
export const writing = { keys: [1, 1], flags: ['write'] } as const

/** Adds operations on the keyspace to a plan. It may be planned again and again, so it must change nothing else. */
export interface PlannedCommand extends CommandInfo {
  readonly plan: (plan: Plan, args: Args) => Answer | Promise<Answer>
}

/** Runs once, after all earlier commands have their replies. In a transaction that is after the commit. */
interface LocalCommand extends CommandInfo {
  readonly run: (connection: Connection, args: Args) => Reply | Promise<Reply>
  /** It runs at once after MULTI, too. */
  readonly isImmediate?: true
}

/** Ends a transaction, and returns its commands for the executor. */
interface ExecCommand extends CommandInfo {
  readonly take: (connection: Connection) => { readonly requests: readonly Request[]; readonly watched: Condition[] }
  readonly isImmediate: true
}

export type Command = PlannedCommand | LocalCommand | ExecCommand

/** By their names in upper case. */
export type Commands = Readonly<Record<string, Command>>
