/** OpenTelemetry's setup for the tests of tracing. */
import { context, propagation, type TextMapPropagator, trace } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { CompositePropagator, W3CBaggagePropagator, W3CTraceContextPropagator } from '@opentelemetry/core'
import { SimpleSpanProcessor, type SpanExporter, TracerProvider } from '@opentelemetry/sdk-trace'

const propagators = [new W3CTraceContextPropagator(), new W3CBaggagePropagator()]

/** Sets OpenTelemetry's globals, as its SDK for Node does. */
export function registerTracing(
  exporter: SpanExporter,
  propagator: TextMapPropagator = new CompositePropagator({ propagators }),
) {
  context.setGlobalContextManager(new AsyncLocalStorageContextManager())
  propagation.setGlobalPropagator(propagator)
  trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }))
}
