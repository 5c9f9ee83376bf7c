import { context, propagation, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api'
import {
  AggregationTemporality,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader,
} from '@opentelemetry/sdk-metrics'
import { InMemorySpanExporter, type ReadableSpan } from '@opentelemetry/sdk-trace'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { openTelemetry } from '../../../client/opentelemetry.ts'
import { TestMesh } from '../../../node/testing/index.ts'
import { registerTracing } from './register.ts'

const exporter = new InMemorySpanExporter()
let mesh: TestMesh

beforeEach(async () => {
  registerTracing(exporter)
  mesh = await TestMesh.start()
})
afterEach(async () => {
  await mesh.close()
  exporter.reset()
})

function spans(): Record<string, ReadableSpan> {
  return Object.fromEntries(exporter.getFinishedSpans().map((span) => [span.name, span]))
}

it('has one trace from a publish through its handler to what that publishes and requests', async () => {
  const client = await mesh.connect({ telemetry: openTelemetry() })
  await client.respond('stock.reserve', () => 'reserved')
  const work = trace.getTracer('a service')
  await client.subscribe(
    'orders.*',
    async () => {
      await client.request('stock.reserve', 1)
      work.startSpan('write to the database').end()
      await client.queue('invoices').send({ sum: 7 })
    },
    { queue: 'billing' },
  )
  await client.queue('invoices').declare()
  const { id } = await client.publish('orders.created', { order: 1 }, { correlationId: 'basket 3' })
  await mesh.settled()

  const all = spans()
  const published = all['publish orders.created']!
  const processed = all['process orders.created']!
  expect(new Set(Object.values(all).map((span) => span.spanContext().traceId)).size).toBe(1)
  expect(published).toMatchObject({
    kind: SpanKind.PRODUCER,
    attributes: {
      'messaging.system': 'meshmq',
      'messaging.operation.name': 'publish',
      'messaging.operation.type': 'send',
      'messaging.destination.name': 'orders.created',
      'messaging.message.id': id,
    },
  })
  expect(processed).toMatchObject({
    kind: SpanKind.CONSUMER,
    parentSpanContext: { spanId: published.spanContext().spanId },
    links: [{ context: { spanId: published.spanContext().spanId } }],
    attributes: {
      'messaging.operation.type': 'process',
      'messaging.consumer.group.name': 'billing',
      'messaging.message.id': id,
      'messaging.message.conversation_id': 'basket 3',
      'meshmq.message.attempt': 1,
    },
  })
  const parentOf = (name: string) => all[name]!.parentSpanContext?.spanId
  for (const name of ['request stock.reserve', 'write to the database', 'send invoices']) {
    expect([name, parentOf(name)]).toEqual([name, processed.spanContext().spanId])
  }
  expect(parentOf('process stock.reserve')).toBe(all['request stock.reserve']!.spanContext().spanId)
  expect(all['ack orders.created']).toMatchObject({
    kind: SpanKind.CLIENT,
    attributes: { 'messaging.operation.type': 'settle', 'messaging.message.id': id },
    links: [{ context: { spanId: published.spanContext().spanId } }],
  })
})

const idOf = (span: ReadableSpan | undefined) => span!.spanContext().spanId
const named = (name: string) => exporter.getFinishedSpans().filter((span) => span.name === name)

it.each([
  ['completes', [undefined, undefined]],
  ['throws', ['Remote', 'RangeError']],
  ['is left', [undefined, undefined]],
])('has spans at both ends that last as long as a stream that %s', async (end, errors) => {
  const client = await mesh.connect({ telemetry: openTelemetry(), logger: false })
  let goOn = () => {}
  await client.respond('words', async function* () {
    yield 1
    await new Promise<void>((resolve) => (goOn = resolve))
    trace.getTracer('a service').startSpan('read a page').end()
    yield 2
    if (end === 'throws') throw new RangeError('no more')
  })
  const stream = client.requestStream('words', 0)
  await stream.next()
  await mesh.advance(100)
  expect(spans()).toEqual({})
  if (end === 'is left') await stream.return!()
  await mesh.advance(1)
  goOn()
  await stream.next()
  await stream.next().catch(() => {})
  await mesh.settled()
  const { 'request words': asked, 'process words': processed, 'read a page': inner } = spans()
  expect([processed, inner].map((span) => span?.parentSpanContext?.spanId)).toEqual([idOf(asked), idOf(processed)])
  expect([asked, processed].map((span) => span!.attributes['error.type'])).toEqual(errors)
})

it.each([
  ['requestAll', 'respond', 'request'],
  ['broadcast', 'listen', 'broadcast'],
] as const)('has one span for %s, with a child for each handler of %s', async (send, receive, operation) => {
  const client = await mesh.connect({ telemetry: openTelemetry(), logger: false })
  const handle = (handler: () => unknown) =>
    receive === 'respond' ? client.respond('cache', handler) : client.listen('cache', handler)
  await handle(async () => {
    await Promise.resolve()
    trace.getTracer('a service').startSpan('clear').end()
  })
  await handle(() => Promise.reject(new RangeError('no')))
  await (send === 'requestAll' ? client.requestAll('cache', 0) : client.broadcast('cache', 0))
  await mesh.settled()
  const [sent, ...more] = named(`${operation} cache`)
  const handlers = named('process cache')
  expect(more).toEqual([])
  expect(handlers.map((span) => span.parentSpanContext?.spanId)).toEqual([idOf(sent), idOf(sent)])
  expect(handlers.flatMap(({ attributes }) => attributes['error.type'] ?? [])).toEqual(['RangeError'])
  expect(handlers.map(idOf)).toContain(spans().clear!.parentSpanContext?.spanId)
})

it('shows errors of handlers and of publishes', async () => {
  const client = await mesh.connect({ telemetry: openTelemetry(), logger: false })
  await client.subscribe('jobs', ({ attempt }) => {
    if (attempt === 1) throw new RangeError('no such job')
  })
  await client.publish('jobs', 1)
  await client.publish('nowhere', 1, { requireQueue: true }).catch(() => {})
  await mesh.settled()
  const failed = exporter.getFinishedSpans().filter(({ status }) => status.code === SpanStatusCode.ERROR)
  expect(failed.map(({ name, attributes }) => [name, attributes['error.type']])).toEqual([
    ['process jobs', 'RangeError'],
    ['publish nowhere', 'Unroutable'],
  ])
  expect(failed[0]!.events[0]).toMatchObject({ name: 'exception' })
  expect(spans()).toHaveProperty('nack jobs')
})

it('measures handlers and publishes by queue and error', async () => {
  const reader = new PeriodicExportingMetricReader({
    exporter: new InMemoryMetricExporter(AggregationTemporality.DELTA),
  })
  const meterProvider = new MeterProvider({ readers: [reader] })
  const client = await mesh.connect({ telemetry: openTelemetry({ meterProvider }), logger: false })
  await client.subscribe('jobs.*', () => {}, { queue: 'jobs' })
  await client.publish('jobs.1', 1)
  await client.publish('nowhere', 1, { requireQueue: true }).catch(() => {})
  await mesh.settled()
  const { resourceMetrics } = await reader.collect()
  const points = resourceMetrics.scopeMetrics.flatMap(({ metrics }) =>
    metrics.flatMap(({ descriptor, dataPoints }) => dataPoints.map(({ attributes }) => [descriptor.name, attributes])),
  )
  expect(points).toContainEqual([
    'messaging.process.duration',
    expect.objectContaining({ 'messaging.consumer.group.name': 'jobs' }),
  ])
  expect(points).toContainEqual([
    'messaging.client.sent.messages',
    expect.objectContaining({ 'messaging.operation.name': 'publish', 'error.type': 'Unroutable' }),
  ])
  expect(JSON.stringify(points)).not.toContain('jobs.1')
  await meterProvider.shutdown()
})

it('leaves messages as they are while no SDK is registered', async () => {
  trace.disable()
  context.disable()
  propagation.disable()
  const client = await mesh.connect({ telemetry: openTelemetry() })
  const seen: unknown[] = []
  await client.subscribe('t', ({ headers }) => void seen.push(headers))
  await client.publish('t', 1)
  await client.publish('t', 1, { headers: { traceparent: '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01' } })
  await mesh.settled()
  expect(seen).toEqual([{}, { traceparent: '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01' }])
  expect(exporter.getFinishedSpans()).toEqual([])
})

it('rejects a value of the option that is no telemetry', async () => {
  const connecting = mesh.connect({ telemetry: 'otel' as never })
  await expect(connecting).rejects.toMatchObject({ code: 'Validation', message: expect.stringContaining('telemetry') })
})
