/**
 * The registry of error codes: what each code means, whether a retry can help, and whether the operation took effect.
 * docs/PROTOCOL.md has the same table, and a test compares the two.
 *
 * A code never changes its meaning, but a text may change. Never match an error by its text.
 */
import { shareClass } from './shared-class.ts'

/** Whether the operation took effect. `unknown`: a request was sent, and no outcome came back. */
export type Outcome = 'not-applied' | 'applied' | 'unknown'

interface ErrorKind {
  readonly meaning: string
  readonly retryable: boolean
  /** The default for `MeshError.outcome`: whether the failed operation took effect. A single error can override it. */
  readonly outcome: Outcome
}

export const errorKinds = {
  Validation: { meaning: 'an argument or a name is not allowed', retryable: false, outcome: 'not-applied' },
  PayloadTooLarge: { meaning: 'a message is above the size limit', retryable: false, outcome: 'not-applied' },
  Protocol: { meaning: 'a frame could not be decoded', retryable: false, outcome: 'not-applied' },
  UnsupportedVersion: {
    meaning: 'the other side supports no common protocol version, or its release is too old',
    retryable: false,
    outcome: 'not-applied',
  },
  Unauthorized: {
    meaning: 'the token, password, secret or origin is not accepted',
    retryable: false,
    outcome: 'not-applied',
  },
  Forbidden: {
    meaning: 'a permission of the user is missing, or no user may do it; the message says which',
    retryable: false,
    outcome: 'not-applied',
  },
  NotFound: {
    meaning: 'no such queue, stream, exchange, consumer or listener',
    retryable: false,
    outcome: 'not-applied',
  },
  Unroutable: { meaning: 'the message is routed to no queue or stream', retryable: false, outcome: 'not-applied' },
  HeadersNeeded: {
    meaning: 'the message reaches a headers exchange, and its destination does not include its headers',
    retryable: false,
    outcome: 'not-applied',
  },
  Precondition: {
    meaning: 'the queue or exchange exists with other settings, or belongs to another session',
    retryable: false,
    outcome: 'not-applied',
  },
  Unsupported: {
    meaning: 'the cluster cannot do it yet: one of its nodes runs an older release',
    retryable: true,
    outcome: 'not-applied',
  },
  LimitExceeded: { meaning: 'a named limit of the cluster is reached', retryable: false, outcome: 'not-applied' },
  QueueFull: { meaning: 'a queue has reached its length limit', retryable: true, outcome: 'not-applied' },
  DiskFull: { meaning: 'the cluster is out of disk space or memory', retryable: true, outcome: 'not-applied' },
  Overloaded: { meaning: 'a bounded buffer is full', retryable: true, outcome: 'not-applied' },
  NoQuorum: { meaning: 'no majority responded before the deadline', retryable: true, outcome: 'unknown' },
  NoResponders: { meaning: 'this topic has no responders', retryable: true, outcome: 'not-applied' },
  Timeout: { meaning: 'no response before the deadline', retryable: true, outcome: 'unknown' },
  Connection: { meaning: 'no node could be reached, or the connection was lost', retryable: true, outcome: 'unknown' },
  Draining: {
    meaning: 'the node is about to stop and accepts no new clients; use another node',
    retryable: true,
    outcome: 'not-applied',
  },
  SessionLost: { meaning: 'the session expired or never existed here', retryable: false, outcome: 'unknown' },
  LeaseLost: { meaning: 'the message is no longer in flight to this consumer', retryable: false, outcome: 'unknown' },
  OffsetGone: { meaning: 'the stream no longer has the next messages', retryable: false, outcome: 'not-applied' },
  Conflict: { meaning: 'the key is not at the expected offset or revision', retryable: false, outcome: 'not-applied' },
  Fenced: { meaning: 'a later epoch has replaced the sender', retryable: false, outcome: 'not-applied' },
  UnknownProducer: {
    meaning: 'the transactional id has another producer, or none',
    retryable: false,
    outcome: 'not-applied',
  },
  OutOfSequence: {
    meaning: "a batch does not follow its producer's last one",
    retryable: false,
    outcome: 'not-applied',
  },
  UnknownMember: { meaning: 'the consumer group has no such member', retryable: false, outcome: 'not-applied' },
  MemberFenced: {
    meaning: 'a newer member of the consumer group has the same instance id',
    retryable: false,
    outcome: 'not-applied',
  },
  StaleGeneration: { meaning: 'the consumer group is at another generation', retryable: false, outcome: 'not-applied' },
  Rebalancing: {
    meaning: 'the consumer group is assigning its partitions anew',
    retryable: false,
    outcome: 'not-applied',
  },
  InconsistentProtocol: {
    meaning: 'the members of the consumer group have no protocol in common',
    retryable: false,
    outcome: 'not-applied',
  },
  Cancelled: { meaning: 'the cluster has cancelled the consumer', retryable: false, outcome: 'not-applied' },
  Aborted: { meaning: 'the caller aborted the call', retryable: false, outcome: 'unknown' },
  Closed: { meaning: 'the client is closed', retryable: false, outcome: 'not-applied' },
  Remote: { meaning: 'the responder or the job failed; its error is in `cause`', retryable: false, outcome: 'applied' },
  NoResult: { meaning: 'the queue has neither the job nor its result', retryable: false, outcome: 'unknown' },
  ResultOmitted: {
    meaning: 'the job has completed, and its value was not stored',
    retryable: false,
    outcome: 'applied',
  },
} as const satisfies Record<string, ErrorKind>

/** The kind of a failure. Match errors by this code, since their messages may change. */
export type ErrorCode = keyof typeof errorKinds

export function isErrorCode(code: unknown): code is ErrorCode {
  return typeof code === 'string' && Object.hasOwn(errorKinds, code)
}

/** The error with which every failed operation of the SDK, the CLI and the node's API rejects. */
export class MeshError extends Error {
  /** Always `MeshError`. */
  override readonly name = 'MeshError'
  /** The kind of the failure. */
  readonly code: ErrorCode
  /** Whether the same call may succeed later. */
  readonly retryable: boolean
  /** Whether the operation took effect. */
  readonly outcome: Outcome
  /** For a move or redrive that stopped early: the number of messages that it has moved. */
  declare readonly moved?: number
  /** For `Conflict`: the offset or revision that the key has. Null if it has none. */
  declare readonly offset?: number | null

  constructor(code: ErrorCode, message: string, options: { outcome?: Outcome; cause?: unknown; moved?: number } = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    this.code = code
    this.retryable = errorKinds[code].retryable
    this.outcome = options.outcome ?? errorKinds[code].outcome
    if (options.moved !== undefined) this.moved = options.moved
  }
}
shareClass(MeshError, 'MeshError')
