/**
 * Builds the settlement of a delivery, after a handler has returned or thrown, or when the application calls `nack` or
 * `reject`. A failure counts towards the queue's `maxAttempts`. Its error text is sent along, and is stored with the
 * message if that becomes a dead letter.
 */
import { MeshError } from '../../wire/errors.ts'
import type { HandlerError } from '../../wire/frames/error-table.ts'
import { SettleOutcome } from '../../wire/frames/settle.ts'
import { shareClass } from '../../wire/shared-class.ts'
import { truncate } from '../../wire/values/truncate.ts'
import type { Logger } from '../base/logger.ts'
import { delay } from '../base/option-values.ts'
import { isOptions, rejectUnknown, warnOfUnknown } from '../base/options.ts'
import { nameAndStackOf, textOf } from '../base/serialize-error.ts'

/** The longest error text that is stored with a message, characters. */
const ERROR_CHARS_MAX = 1_000

/**
 * Throw this from a handler when a retry cannot succeed. The message is rejected, and becomes a dead letter at once.
 */
export class PermanentError extends Error {
  /** Always `PermanentError`. */
  override readonly name = 'PermanentError'
}
shareClass(PermanentError, 'PermanentError')

/**
 * Throw this from a handler that cannot process the message now, for example after an HTTP 429. The message is
 * redelivered after `ms`, and the attempt does not count as a failure.
 */
export class RetryAfterError extends Error {
  /** Always `RetryAfterError`. */
  override readonly name = 'RetryAfterError'
  /** The delay before the redelivery, in milliseconds. */
  readonly ms: number

  /** Throws `Validation` unless `ms` is from 0 to a day, in milliseconds. */
  constructor(ms: number, message = `not now: the message comes again after ${ms} ms`, options?: ErrorOptions) {
    super(message, options)
    this.ms = delay('ms', ms)
  }
}
shareClass(RetryAfterError, 'RetryAfterError')

export interface Settlement extends HandlerError {
  readonly outcome: SettleOutcome
  /** The delay before the redelivery, or for a lease extension the length of the lease, milliseconds. */
  readonly ms: number
  /** For an acknowledgement: the result of the job. */
  readonly result?: unknown
}

/** Options of `message.ack`. */
export interface AckOptions {
  /**
   * The result of the job, if the queue has the setting `results` or the job is a child in a flow. Any value that a
   * body can be, up to 64 KiB.
   */
  readonly result?: unknown
  /** Aborts the call with `Aborted`. The message stays settled. */
  readonly signal?: AbortSignal | undefined
}

/** Options of `message.nack`. */
export interface NackOptions {
  /**
   * The delay before the redelivery, in milliseconds, up to a day. With 0 the message is ready at once, ahead of all
   * later messages.
   *
   * Default: the backoff after a failed handler. That is `retry` of the subscription or of the queue, or else none
   * after the first attempt, then 100 ms, doubling up to 30 s.
   */
  readonly delayMs?: number | undefined
  /** With `false` the attempt does not count towards the queue's `maxAttempts`. Default `true`. */
  readonly failed?: boolean | undefined
  /**
   * The reason for the failure. If the message becomes a dead letter, up to 1,000 characters are stored with it, and
   * the name and stack of an `Error`.
   */
  readonly error?: string | Error | undefined
  /** Aborts the call with `Aborted`. The message stays settled. */
  readonly signal?: AbortSignal | undefined
}

/** Options of `message.reject`. */
export interface RejectOptions {
  /**
   * The reason for the rejection. Up to 1,000 characters are stored with the dead letter, and the name and stack of an
   * `Error`.
   */
  readonly error?: string | Error | undefined
  /** Aborts the call with `Aborted`. The message stays settled. */
  readonly signal?: AbortSignal | undefined
}

/** Checks the options of a call that settles or extends a message, and returns their signal. */
export function settleSignal(call: string, options: unknown, logger: Logger): AbortSignal | undefined {
  if (call === 'ack') return warnOfUnknown(call, options, ['result', 'signal'], logger)
  if (call === 'reject') return warnOfUnknown(call, options, ['error', 'signal'], logger)
  return rejectUnknown(call, options, call === 'nack' ? ['delayMs', 'failed', 'error', 'signal'] : undefined)
}

export const accepted: Settlement = { outcome: SettleOutcome.accepted, ms: 0 }
/** A settlement that requeues the message at once, without counting a failure. */
export const requeued: Settlement = { outcome: SettleOutcome.postponed, ms: 0 }

export function acceptedWith(result: unknown): Settlement {
  return result === undefined ? accepted : { outcome: SettleOutcome.accepted, ms: 0, result }
}

const exempt = new WeakSet<object>()

/** Marks an error so that the attempt does not count as a failure if a handler throws it. */
export function exemptFromFailure(error: MeshError): void {
  exempt.add(error)
}

/**
 * Returns the settlement for a handler that threw. `PermanentError` makes the message a dead letter. `RetryAfterError`,
 * `DiskFull` and errors marked by `exemptFromFailure` requeue it without counting a failure. Any other error counts as
 * a failed attempt, and is followed by a backoff.
 */
export function thrownSettlement(thrown: unknown, attempt: number, retry: RetrySettings): Settlement {
  if (thrown instanceof PermanentError) return { outcome: SettleOutcome.rejected, ms: 0, ...handlerError(thrown) }
  if (thrown instanceof RetryAfterError) return { outcome: SettleOutcome.postponed, ms: thrown.ms }
  if (thrown instanceof MeshError && (thrown.code === 'DiskFull' || exempt.has(thrown))) {
    return { outcome: SettleOutcome.postponed, ms: backoffMs(attempt, retry) }
  }
  return failure(attempt, retry, handlerError(thrown))
}

export function nackSettlement(options: NackOptions | undefined, attempt: number, retry: RetrySettings): Settlement {
  const { delayMs, failed, error } = options ?? {}
  const ms = delayMs === undefined ? backoffMs(attempt, retry) : delay('delayMs', delayMs)
  if (failed === false) return { outcome: SettleOutcome.postponed, ms }
  const cause = error === undefined ? {} : handlerError(error)
  return delayMs === undefined ? failure(attempt, retry, cause) : { outcome: SettleOutcome.released, ms, ...cause }
}

/** Ignores an argument that is not an options object, as in `stored.then(message.reject.bind(message))`. */
export function rejectSettlement(options: unknown): Settlement {
  const error = isOptions(options) ? options.error : undefined
  return { outcome: SettleOutcome.rejected, ms: 0, ...(error !== undefined && handlerError(error)) }
}

/**
 * Builds the settlement of a failed attempt, which requeues the message with the queue's `retry` backoff. The client's
 * backoff applies instead if the queue has no such setting, or if the subscription has its own `retry`.
 */
function failure(attempt: number, retry: RetrySettings, error: HandlerError): Settlement {
  const outcome = retry.isOwnRetry ? SettleOutcome.released : SettleOutcome.failed
  return { outcome, ms: backoffMs(attempt, retry), ...error }
}

export function handlerError(thrown: unknown): HandlerError {
  return { error: truncatedError(thrown), ...nameAndStackOf(thrown) }
}

export function truncatedError(thrown: unknown): string {
  return truncate(textOf(thrown), ERROR_CHARS_MAX)
}

/** The client's backoff before the redelivery of a failed message. */
export interface RetrySettings {
  /** The backoff after the second failure, milliseconds. It doubles with each further failure. */
  readonly retryInitialMs: number
  readonly retryMaxMs: number
  /** Whether the application set the option `retry`, which overrides the queue's setting of that name. */
  readonly isOwnRetry: boolean
}

export const defaultRetry: RetrySettings = { retryInitialMs: 100, retryMaxMs: 30_000, isOwnRetry: false }

/** Returns the redelivery backoff. It is 0 after the first attempt, since most first failures are transient. */
function backoffMs(attempt: number, { retryInitialMs, retryMaxMs }: RetrySettings): number {
  return attempt <= 1 ? 0 : Math.min(retryMaxMs, retryInitialMs * 2 ** (attempt - 2))
}
