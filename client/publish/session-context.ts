/** The services of the session (client/session.ts) that all its components use. */
import type { ErrorCode } from '../../wire/errors.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import type { Clock } from '../base/clock.ts'
import type { Logger } from '../base/logger.ts'
import type { StatusFeed } from '../base/status.ts'
import type { FeatureGate } from '../connection/feature-gate.ts'
import type { Silence } from '../connection/heartbeat.ts'
import type { SessionIdentity } from '../connection/session-identity.ts'
import type { Telemetry } from '../tracing/telemetry.ts'
import type { OnResult, Result } from './pending-items.ts'

/** The reason why calls get no response at the moment. It becomes part of their timeout errors. */
export interface Problem {
  readonly code: ErrorCode
  readonly message: string
  readonly isAttached: boolean
}

export interface SessionContext {
  /** Identifies this client, so that `close` can detect a call from one of the client's own handlers. */
  readonly client: object
  readonly identity: SessionIdentity
  readonly machineVersion: Pick<FeatureGate, 'isInForce'>
  readonly clock: Clock
  readonly logger: Logger
  readonly feed: StatusFeed
  readonly telemetry: Telemetry | undefined
  readonly silence: Silence
  /** The timeout of commands and settles, milliseconds. */
  readonly commandTimeoutMs: number
  /**
   * Schedules a flush for the end of the event-loop turn, or before the next event if `isUrgent`. Returns the monotonic
   * time at which the flush was first scheduled, milliseconds.
   */
  scheduleFlush(isUrgent?: boolean): number
  /** Schedules the flush of a request or query that is about to be added. Returns the same as `scheduleFlush`. */
  scheduleCall(): number
  sendNow(): void
  /** Call it after queuing a publish of this size. It may send the waiting calls before the end of the turn. */
  queued(bytes: number): void
  /** `isPaced` is true for a call that may have waited for the quotas on rates. */
  problem(isPaced?: boolean): Problem
  command(command: ControlCommand, timeoutMs: number, onResult?: OnResult, signal?: AbortSignal): Promise<Result>
  /** Wraps a promise that the application need not await (client/base/unawaited-promises.ts). */
  allowUnawaited<T>(what: string, promise: Promise<T>): Promise<T>
}
