/** The interfaces between commands and the rest of the Redis adapter. */

import type { RawClient } from '../../../client/raw/index.ts'
import type { MessageHandle } from '../../../wire/model/queued-message.ts'
import type { Condition, ListEnd, Operation, OperationType, RawCommand } from '../../../wire/redis/operations.ts'
import type { Result } from '../../../wire/redis/results.ts'
import type { MemoryBudget } from '../../base/memory-budget.ts'
import type { Args } from '../../redis-keyspace/base/arguments.ts'
import type { Reply } from '../../redis-keyspace/base/replies.ts'
import type { KeyspaceCommand } from '../../redis-keyspace/keyspace.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import type { BudgetShare } from '../shared/request-budget.ts'
import type { ClientDetails } from './client-details.ts'
import type { KeyLocks } from './execution/key-locks.ts'
import type { LongAttempts } from './execution/long-attempts.ts'
import type { Current, Reads } from './execution/reads.ts'
import type { ReplyLoad, ReplyLoads } from './execution/reply-loads.ts'
import type { SharedPipelines } from './execution/shared-pipelines.ts'
import type { Blocked, Waiters } from './execution/waiters.ts'
import type { ConnectionLogin } from './login.ts'
import type { KeyEvents } from './pubsub/key-events.ts'
import type { Subscriptions } from './pubsub/subscriptions.ts'
import type { Statistics } from './statistics.ts'
import type { WatchedKeys } from './watched-keys.ts'

/** What all connections of a node share. */
export interface Services {
  readonly host: AdapterHost
  /** Whether the node has a sentinel port, so that its clients can find another node by themselves. */
  readonly hasSentinel: boolean
  /** All commands, by their names in upper case. */
  readonly commands: ReadonlyMap<string, Command>
  readonly connections: { readonly size: number }
  /** Bounds the memory of the parsed requests that wait in the queues of all connections. */
  readonly queueMemory: MemoryBudget
  /** The memory budget for what connections hold between their requests (held-memory.ts). */
  readonly heldBudget: MemoryBudget
  readonly replyLoads: ReplyLoads
  /** When the adapter started, by the monotonic clock. */
  readonly startedMs: number
  /** Is aborted when the node begins to stop. */
  readonly stopping: AbortSignal
  readonly statistics: Statistics
  readonly keyEvents: KeyEvents
  readonly waiters: Waiters
  readonly locks: KeyLocks
  readonly longAttempts: LongAttempts
  readonly sharedPipelines: SharedPipelines<Request>
  readonly logClosing: (from: string | undefined, reason: string) => void
}

export interface Connection {
  readonly services: Services
  readonly id: number
  readonly login: ConnectionLogin
  /** The client's host and port. */
  readonly peer: string
  readonly details: ClientDetails
  readonly isBlocked: boolean
  /** The part of the node's budget of requests that the running requests and their replies use. */
  readonly budget: BudgetShare
  readonly load: ReplyLoad
  version: 2 | 3
  database: number
  name: Buffer | undefined
  /** The commands that were queued since MULTI. Undefined outside a transaction. */
  queued: QueuedCommands | undefined
  readonly watched: WatchedKeys
  readonly subscriptions: Subscriptions
  /** Writes an additional reply, ahead of the reply to the current command. */
  send(reply: Reply): void
  /** Logs in anonymously first, if that is needed and allowed. Rejects with an error reply. */
  client(): Promise<RawClient>
  /** Closes the connection after the reply to the current command. */
  quit(): void
  /** Closes the socket at once, unless it is closed. The client then gets no further reply, and no request is started. */
  hangUp(reason: string): void
  /** Returns the running requests' shares of the node's memory budgets, before a wait that may be long. */
  releaseBudgets(): void
}

export interface QueuedCommands {
  readonly requests: Request[]
  /** The size of the commands in a frame. */
  bytes: number
  /** A command such as DEL counts once for each key (request-parts.ts). */
  commandCount: number
  argumentCount: number
  /** The estimated heap of the commands while they are queued, and at the peak of their EXEC. */
  heapBytes: number
  peakBytes: number
  /** True if a command was rejected while it was being queued after MULTI, so that EXEC fails. */
  isAborted: boolean
}

export interface Request {
  /** Undefined if the adapter does not have this command. */
  readonly command: Command | undefined
  readonly args: Args
  readonly bytes: number
  /** How long the request has already been blocked. */
  readonly waitedMs?: number
  /**
   * Set if the request runs on in-memory keys in a pipeline that connections or transactions share. Holds the request's
   * Redis commands (several for an EXEC), and the session of the connection that the request came from.
   */
  readonly shared?: {
    readonly commands: readonly RawCommand[]
    readonly session: number
    readonly isExec: boolean
    readonly writes: boolean
  }
}

/** Builds a command's reply once its operations have their results. It may throw an error reply. */
export type Answer = () => Reply | Blocked | Promise<Reply | Blocked>

/** A list element that the current Redis transaction pushes, with the index of its message in the frame. */
export interface PushedElement {
  readonly number: number
  readonly message: Uint8Array
}

export interface ListChanges {
  readonly removed: MessageHandle[]
  /**
   * The elements that the transaction has pushed and not removed again, for each end of the list, in the order of the
   * pushes.
   */
  readonly pushed: Record<ListEnd, PushedElement[]>
}

/**
 * What the planner still knows about a list whose exact content it cannot predict. That happens after earlier commands
 * of the transaction have popped from the list, moved elements into it, or deleted it.
 */
export interface UnpredictedList {
  /** The most elements that earlier commands of the transaction may have removed from the list. */
  readonly takenMax: number
  /**
   * The lists from which the transaction may have moved elements into this list. After a rotation, this list is one of
   * them. Each maps to the popped end (left or right) if just one element was popped from it.
   */
  readonly sources: ReadonlyMap<string, ListEnd | undefined>
  readonly pushed: readonly PushedElement[]
}

/** What a Redis command uses to add its operations and conditions to the next pipeline (execution/planner.ts). */
export interface Plan {
  readonly connection: Connection
  readonly reads: Reads
  /** True if the commands are those of an EXEC. Blocking commands then do not wait. */
  readonly isTransaction: boolean
  /** Whether the pipeline being planned combines the requests of several connections. */
  readonly isShared: boolean
  /** For how long the command has been blocked before this attempt. */
  readonly waitedMs: number
  name(key: Buffer | undefined): string
  /** Adds an operation to the pipeline. Returns a getter for its result, to be called when the reply is built. */
  add<Type extends OperationType>(
    operation: Operation<Type> & { readonly type: Type },
    messages?: readonly Uint8Array[],
  ): () => Result<Type>
  /**
   * Adds a command that the state machine runs on in-memory keys. Returns a getter for its reply, in which strings are
   * decoded as Latin-1.
   */
  addCommand(command: RawCommand, writes: boolean): () => Reply
  /** Calls `send` when the command's transaction is applied (execution/broadcasts.ts). Returns a getter for its result. */
  addPublish(channel: Buffer, send: () => Promise<Reply>): () => Promise<Reply>
  readonly router: { isResidentAs(name: string, family: 'list' | 'stream'): boolean }
  /**
   * Call it if the command reads a stream without a group. The connection then registers as a reader, so that the
   * cluster refuses changes that would make the stream unreadable for Redis (stream-registrations.ts).
   */
  registerReader(name: string): void
  /**
   * Predicts what the key will hold when the command runs. Also adds a condition to the plan, so that the command is
   * planned again if the prediction turns out wrong. Only commands that write may call this method.
   *
   * Rejects with NOPERM if the user lacks the permission `write`. `isRevealed` means that the reply shows the key's
   * content, so `read` is needed too.
   */
  current(name: string, isRevealed?: boolean): Promise<Current>
  /**
   * Returns the elements that earlier commands of the transaction push to the list or remove from it. Call it before
   * reading the list from the replica. If an earlier transaction of the pipeline changes the list, this throws, and the
   * current command is left for the next pipeline.
   */
  earlierChanges(name: string): ListChanges | UnpredictedList
  /** Adds a condition for the machine to check. If the condition is not met, the commands are planned again. */
  require(condition: Condition): void
  /**
   * Merges the next requests into the current request, as long as they are the same Redis command and pass `test`.
   * Returns their arguments. The current command must then also give one reply for each merged request.
   */
  mergeFollowing(test: (args: Args) => boolean): Args[]
}

interface CommandInfo {
  /** The number of arguments, including the command's name. A negative arity is a minimum. */
  readonly arity: number
  /** The positions of the first and the last key among the arguments. A negative position counts from the end. */
  readonly keys?: readonly [first: number, last: number, step?: number]
  /**
   * The command's implementation in node/redis-keyspace/, which the state machine runs on in-memory keys. A command that the
   * adapter can answer by itself uses this implementation only inside MULTI.
   */
  readonly resident?: KeyspaceCommand
  readonly flags?: readonly ('write' | 'readonly' | 'blocking' | 'movablekeys' | 'pubsub' | 'no_auth' | 'no_multi')[]
}

export const writing = { keys: [1, 1], flags: ['write'] } as const
export const sharedWriting = { ...writing, mayShare: () => true } as const

/**
 * A command on keys, whose `plan` adds operations to a pipeline. It is planned again after a conflict with another
 * writer, so `plan` must have no other side effect.
 */
export interface PlannedCommand extends CommandInfo {
  readonly plan: (plan: Plan, args: Args) => Answer | Promise<Answer>
  /**
   * Whether the request may share a pipeline with other connections (shared-pipelines.ts). Such a request must write
   * only its first key and never block. Its reply must need nothing from the log or from stream segments. It must not
   * be audited, since the audit line would name the connection that sent the pipeline.
   */
  readonly mayShare?: (args: Args) => boolean
  /** True if the command works only on in-memory (resident) keys. A key in the log is first moved into memory. */
  readonly isResidentOnly?: true
  /** True for a pop whose elements are pushed back if its client has gone (execution/lost-pops.ts). */
  readonly isPop?: boolean
  /** For SET and its variants: which argument is the value. The value's size decides whether it is kept in memory. */
  readonly valueAt?: number
  /** For a multi-key command such as DEL that was split into one command per key: merges their replies. */
  readonly combine?: (replies: readonly Reply[]) => Reply
}

/**
 * A command that this node runs by itself, once, after all earlier commands have their replies. In a transaction it
 * runs after the commit.
 */
interface LocalCommand extends CommandInfo {
  readonly run: (connection: Connection, args: Args) => Reply | Promise<Reply>
  /** The command is not queued after MULTI, but runs at once. */
  readonly isImmediate?: true
}

interface ExecCommand extends CommandInfo {
  readonly endTransaction: (connection: Connection) => {
    readonly requests: readonly Request[]
    readonly watched: Condition[]
  }
  readonly isImmediate: true
}

export type Command = PlannedCommand | LocalCommand | ExecCommand

/** Commands by their names in upper case. */
export type Commands = Readonly<Record<string, Command>>
