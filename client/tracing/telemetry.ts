/**
 * The client's hooks for a tracing system. The client depends on no tracing library, so applications without tracing
 * load none. opentelemetry.ts implements the hooks for OpenTelemetry.
 */
import type { Headers } from '../../wire/message/message.ts'
import type { Trace } from './trace-context.ts'

/** The options of a call that sends a message, as far as tracing reads or changes them. */
export interface Traceable {
  /** The correlation id of the message. */
  readonly correlationId?: string | undefined
  /** The headers of the message, which carry the trace context. */
  readonly headers?: Headers | undefined
}

/** The fields of a message that tracing reads. */
export interface TracedMessage {
  /** The id of the message. */
  readonly id: string
  /** The topic of the message. */
  readonly topic: string
  /** The headers of the message, which carry the trace context. */
  readonly headers: Headers
  /** The number of this delivery, starting at 1. */
  readonly attempt: number
  /** The correlation id of the message. */
  readonly correlationId: string | undefined
  /** The encoded body. */
  readonly raw: Uint8Array
}

/** The kind of call that sends a message. `send` goes to one queue, and `request` covers streams and `requestAll`. */
export type SendOperation = 'publish' | 'send' | 'request' | 'broadcast'
/** How a message was settled. */
export type SettleOperation = 'ack' | 'nack' | 'reject'

/** The tracing of one handler call. */
export interface Processing {
  /** The trace that the handler's publishes and requests continue. */
  readonly trace: Trace | undefined
  /** Runs the handler, and observes the promise that it may return. */
  run<R>(handler: () => R): R
}

/** The hooks that the client calls for tracing. Create them with `openTelemetry()`. */
export interface Telemetry {
  /**
   * Runs a call that sends a message, and adds the trace to its options. `from` is the trace of the message whose
   * handler makes the call.
   */
  send<O extends Traceable, R>(
    operation: SendOperation,
    destination: string,
    options: O | undefined,
    from: Trace | undefined,
    call: (options: O | undefined) => Promise<R>,
  ): Promise<R>
  /**
   * Returns the trace for a message that has no span of its own, as in a transaction. `from` is the trace of the
   * message whose handler makes the call.
   */
  activeTrace?(from: Trace | undefined): Trace | undefined
  /** The trace that a message carries, for code that gets the message without a handler. */
  traceOf?(message: TracedMessage): Trace | undefined
  /** Called before a handler gets the message. `queue` is undefined for requests, broadcasts and private queues. */
  process(message: TracedMessage, queue: string | undefined): Processing
  /** Called when a message is settled. `settled` is undefined if no caller awaits the confirmation. */
  settle(operation: SettleOperation, message: TracedMessage, settled: Promise<void> | undefined): void
}
