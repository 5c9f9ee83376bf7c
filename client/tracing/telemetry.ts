/**
 * What the client tells a tracing system. The client itself knows none, so that programs without tracing carry nothing
 * for it. opentelemetry.ts implements this for OpenTelemetry.
 */
import type { Headers } from '../../wire/message/message.ts'
import type { Trace } from './trace-context.ts'

/** The options of a call that sends a message, as far as tracing reads or changes them. */
export interface Traceable {
  readonly correlationId?: string
  readonly headers?: Headers
}

/** What tracing reads of a message. */
export interface TracedMessage {
  readonly id: string
  readonly topic: string
  readonly headers: Headers
  readonly attempt: number
  readonly correlationId: string | undefined
  readonly raw: Uint8Array
}

/** `publish` goes to a topic, and `send` to one queue. */
export type SendOperation = 'publish' | 'send' | 'request'
export type SettleOperation = 'ack' | 'nack' | 'reject'

/** A message that a handler gets. */
export interface Processing {
  /** What the handler publishes and requests belongs to this trace. */
  readonly trace: Trace | undefined
  /** Runs the handler, and watches the promise that it may return. */
  run<R>(handler: () => R): R
}

export interface Telemetry {
  /**
   * Runs a call that sends a message, and gives it options with the trace. `from` is the trace of the message whose handler
   * makes the call.
   */
  send<O extends Traceable, R>(
    operation: SendOperation,
    destination: string,
    options: O | undefined,
    from: Trace | undefined,
    call: (options: O | undefined) => Promise<R>,
  ): Promise<R>
  /** The trace for a message that has no span of its own, as in a transaction. `from` is as in `send`. */
  activeTrace?(from: Trace | undefined): Trace | undefined
  /** The trace that a message carries, for code that gets the message without a handler. */
  traceOf?(message: TracedMessage): Trace | undefined
  /** A handler is about to get the message. `queue` is undefined for requests and for queues without a name. */
  process(message: TracedMessage, queue: string | undefined): Processing
  /** A message is being settled. `settled` is undefined if nobody waits for the answer. */
  settle(operation: SettleOperation, message: TracedMessage, settled: Promise<void> | undefined): void
}
