/**
 * OpenTelemetry spans and metrics, from a publish to its handler: `connect({ telemetry: openTelemetry() })`. Names and
 * attributes follow the semantic conventions for messaging systems. This file is a separate entry point, since only
 * applications that trace install `@opentelemetry/api`.
 */

import {
  type Attributes,
  type Context,
  context,
  isSpanContextValid,
  type MeterProvider,
  metrics,
  propagation,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  SpanStatusCode,
  type Tracer,
  type TracerProvider,
  trace,
} from '@opentelemetry/api'
import { isError } from '../wire/error-text.ts'
import { isMap } from './base/option-values.ts'
import { isThenable } from './base/timeouts.ts'
import { MessagingMetrics } from './tracing/metrics.ts'
import type {
  Processing,
  SendOperation,
  SettleOperation,
  Telemetry,
  Traceable,
  TracedMessage,
} from './tracing/telemetry.ts'
import { type Trace, traceOf } from './tracing/trace-context.ts'

export type { Telemetry } from './tracing/telemetry.ts'

/** Options of `openTelemetry`. */
export interface OpenTelemetryOptions {
  /** The provider of spans. Default: the global one, which an application registers at its start. */
  readonly tracerProvider?: TracerProvider | undefined
  /** The provider of metrics. Default: the global one, which must be registered before this call. */
  readonly meterProvider?: MeterProvider | undefined
}

/**
 * Returns the value for the option `telemetry` of `connect`. Without a registered OpenTelemetry SDK it does nothing.
 * With one, the client records these spans:
 * - `publish TOPIC`, `send QUEUE`, `request TOPIC` and `broadcast TOPIC` last as long as the call or its stream, and
 *   are children of the active span.
 * - `process TOPIC` lasts as long as the handler or its generator. It is a child of the sender's span, and links to it.
 * - `ack TOPIC`, `nack TOPIC` and `reject TOPIC` last as long as the call, or no time if the client settles after a
 *   handler. They are children of the handler's span, or else of the publish.
 */
export function openTelemetry({ tracerProvider, meterProvider }: OpenTelemetryOptions = {}): Telemetry {
  const measures = new MessagingMetrics((meterProvider ?? metrics).getMeter('meshmq'))
  return new MessagingSpans((tracerProvider ?? trace).getTracer('meshmq'), measures)
}

class MessagingSpans implements Telemetry {
  readonly #tracer: Tracer
  readonly #metrics: MessagingMetrics
  /** The context of each message's handler span, used as the parent of the span for its ack, nack or reject. */
  readonly #handled = new WeakMap<TracedMessage, Context>()

  constructor(tracer: Tracer, measures: MessagingMetrics) {
    this.#tracer = tracer
    this.#metrics = measures
  }

  send<O extends Traceable, R>(
    operation: SendOperation,
    destination: string,
    options: O | undefined,
    from: Trace | undefined,
    call: (options: O | undefined) => Promise<R>,
  ): Promise<R> {
    const parent = sendersContext(from)
    const attributes = { ...attributesOf(operation, 'send', destination), ...conversationOf(options) }
    const span = this.#tracer.startSpan(`${operation} ${destination}`, { kind: SpanKind.PRODUCER, attributes }, parent)
    const elapsed = stopwatch()
    const measured = measuredBy(operation, 'send', operation === 'send' ? destination : undefined)
    // Return the chained promise, so that Node reports an unhandled rejection if the caller ignores it. These callbacks
    // mark the original promise as handled.
    return call(withContext(options, trace.setSpan(parent, span), from)).then(
      (result) => {
        this.#metrics.sent(measured, elapsed(), undefined)
        const { id } = (result ?? {}) as { readonly id?: string }
        if (id !== undefined && operation !== 'request') span.setAttribute('messaging.message.id', id)
        span.end()
        return result
      },
      (error: unknown) => {
        this.#metrics.sent(measured, elapsed(), typeOf(error))
        fail(span, error)
        throw error
      },
    )
  }

  activeTrace(from: Trace | undefined): Trace | undefined {
    return traceIn(sendersContext(from), from)
  }

  traceOf(message: TracedMessage): Trace | undefined {
    return traceIn(contextOf(message), traceOf(message))
  }

  process(message: TracedMessage, queue: string | undefined): Processing {
    const sender = contextOf(message)
    const span = this.#tracer.startSpan(
      `process ${message.topic}`,
      {
        kind: SpanKind.CONSUMER,
        attributes: {
          ...attributesOf('process', 'process', message.topic),
          ...messageAttributes(message),
          ...(queue !== undefined && { 'messaging.consumer.group.name': queue }),
        },
        links: linksTo(sender),
      },
      sender,
    )
    const own = trace.setSpan(sender, span)
    this.#handled.set(message, own)
    const elapsed = stopwatch()
    const measured = measuredBy('process', 'process', queue)
    const done = () => {
      this.#metrics.processed(measured, elapsed(), undefined)
      span.end()
    }
    const failed = (error: unknown) => {
      this.#metrics.processed(measured, elapsed(), typeOf(error))
      fail(span, error)
    }
    return {
      trace: traceIn(own, traceOf(message)),
      run: (handler) => {
        try {
          const returned = context.with(own, handler)
          if (isThenable(returned)) returned.then(done, failed)
          else done()
          return returned
        } catch (error) {
          failed(error)
          throw error
        }
      },
    }
  }

  settle(operation: SettleOperation, message: TracedMessage, settled: Promise<void> | undefined): void {
    const sender = contextOf(message)
    // If `settled` is undefined, the SDK settles the message and not the application. The active span is then unrelated
    // to the message, and must not become the parent.
    const isInSpan = settled !== undefined && trace.getSpan(context.active()) !== undefined
    const span = this.#tracer.startSpan(
      `${operation} ${message.topic}`,
      {
        kind: SpanKind.CLIENT,
        attributes: { ...attributesOf(operation, 'settle', message.topic), ...messageAttributes(message) },
        links: linksTo(sender),
      },
      isInSpan ? context.active() : (this.#handled.get(message) ?? sender),
    )
    if (settled === undefined) span.end()
    else
      settled.then(
        () => span.end(),
        (error: unknown) => fail(span, error),
      )
  }
}

/** Returns a function that gives the seconds elapsed since this call. */
function stopwatch(): () => number {
  const startMs = performance.now()
  return () => (performance.now() - startMs) / 1_000
}

/**
 * Returns the attributes for an operation's metrics. OpenTelemetry's conventions define the attribute
 * `messaging.consumer.group.name` only for consumers.
 */
function measuredBy(operation: string, type: 'send' | 'process', queue: string | undefined): Attributes {
  return {
    'messaging.system': 'meshmq',
    'messaging.operation.name': operation,
    'messaging.operation.type': type,
    ...(queue !== undefined && { 'messaging.destination.name': queue }),
    ...(queue !== undefined && type === 'process' && { 'messaging.consumer.group.name': queue }),
  }
}

function attributesOf(operation: string, type: 'send' | 'process' | 'settle', destination: string): Attributes {
  return {
    'messaging.system': 'meshmq',
    'messaging.operation.name': operation,
    'messaging.operation.type': type,
    'messaging.destination.name': destination,
  }
}

function messageAttributes({ id, correlationId, attempt, raw }: TracedMessage): Attributes {
  return {
    'messaging.message.id': id,
    'messaging.message.body.size': raw.length,
    'meshmq.message.attempt': attempt,
    ...conversationOf({ correlationId }),
  }
}

function conversationOf(options: Traceable | undefined): Attributes {
  const id = options?.correlationId
  return typeof id === 'string' ? { 'messaging.message.conversation_id': id } : {}
}

/**
 * Returns the parent context for an outgoing message's span. That is the active span's context if there is one, which
 * is never the case in browsers. Otherwise it is `from`, the trace of the message that is being handled.
 */
function sendersContext(from: Trace | undefined): Context {
  const active = context.active()
  if (trace.getSpan(active) !== undefined) return active
  return from === undefined ? active : propagation.extract(active, from)
}

/**
 * Extracts the trace context of a message's sender from its headers alone. The context that is active when a message
 * arrives is ignored: it belongs to the caller of `connect`, perhaps for another tenant.
 */
function contextOf({ headers }: TracedMessage): Context {
  const strings = Object.entries(headers).filter(([, value]) => typeof value === 'string')
  return propagation.extract(ROOT_CONTEXT, Object.fromEntries(strings))
}

/** Returns undefined if there are no trace headers, for example because no OpenTelemetry SDK is registered. */
function injected(own: Context): Trace | undefined {
  const headers: Record<string, string> = {}
  propagation.inject(own, headers)
  return Object.keys(headers).length === 0 ? undefined : (headers as unknown as Trace)
}

/**
 * Returns the trace headers for the OpenTelemetry context `own`. The registered propagator may write no `traceparent`.
 * In that case, the W3C Trace Context headers of the message being handled (`from`) are added.
 */
function traceIn(own: Context, from: Trace | undefined): Trace | undefined {
  const headers = injected(own)
  if (headers?.traceparent !== undefined) return headers
  const passed = from && traceOf({ headers: from })
  return headers === undefined ? passed : { ...passed, ...headers }
}

function linksTo(sender: Context) {
  const creator = trace.getSpanContext(sender)
  return creator !== undefined && isSpanContextValid(creator) ? [{ context: creator }] : []
}

/** Adds the trace context to a message's headers. Headers that the sender has set are not overwritten. */
function withContext<O extends Traceable>(
  options: O | undefined,
  own: Context,
  from: Trace | undefined,
): O | undefined {
  const isReadable = options === undefined || options === null || typeof options === 'object'
  const headers = traceIn(own, from)
  if (!isReadable || (headers === undefined && from === undefined)) return options
  const given = isMap(options?.headers) ? Object.fromEntries(options.headers) : options?.headers
  // Headers that have their own `traceparent` stay unchanged. So do invalid headers, which the client then rejects.
  if (given !== undefined && given !== null && (typeof given !== 'object' || 'traceparent' in given)) return options
  // By default, the client copies the trace headers of the message being handled to each outgoing message. Set them to
  // undefined first, so that values which the handler has removed from its context, such as baggage, are not sent.
  const removed = Object.fromEntries(Object.keys(from ?? {}).map((name) => [name, undefined]))
  return { ...options, headers: { ...removed, ...headers, ...given } } as O
}

function typeOf(error: unknown): string {
  const { code, name } = (error ?? {}) as { code?: unknown; name?: unknown }
  return String(code ?? name ?? '_OTHER')
}

function fail(span: Span, error: unknown): void {
  const { message } = (error ?? {}) as { message?: unknown }
  span.setAttribute('error.type', typeOf(error))
  span.recordException(isError(error) ? error : String(error))
  span.setStatus({ code: SpanStatusCode.ERROR, message: String(message ?? error) })
  span.end()
}
