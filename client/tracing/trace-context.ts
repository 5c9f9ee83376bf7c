/**
 * Propagates W3C Trace Context (`traceparent`, `tracestate`) from a message to those that its handler sends. So they
 * stay in one trace, even if the service itself has no tracing.
 */
import type { Headers } from '../../wire/message/message.ts'

/**
 * The headers that carry a trace. With OpenTelemetry the object has all headers that the propagator writes, such as
 * `baggage`. `traceparent` is missing if the propagator does not use W3C Trace Context.
 */
export interface Trace {
  /** The W3C header `traceparent`. */
  readonly traceparent: string
  /** The W3C header `tracestate`. */
  readonly tracestate?: string
}

export function traceOf({ headers }: { readonly headers: Headers }): Trace | undefined {
  const { traceparent, tracestate } = headers
  if (typeof traceparent !== 'string') return undefined
  return typeof tracestate === 'string' ? { traceparent, tracestate } : { traceparent }
}

/**
 * Adds the trace to the headers of a message. The sender's own headers take precedence. `tracestate` belongs to its
 * `traceparent`, so neither is added if the sender names another parent.
 */
export function withTrace(headers: Headers | undefined, trace: Trace): Headers {
  return headers !== undefined && 'traceparent' in headers ? headers : { ...trace, ...headers }
}
