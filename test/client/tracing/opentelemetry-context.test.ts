import { type Context, context, propagation, ROOT_CONTEXT, type TextMapPropagator, trace } from '@opentelemetry/api'
import { MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics'
import { InMemorySpanExporter } from '@opentelemetry/sdk-trace'
import { afterEach, beforeEach, expect, it } from 'vitest'
import type { Client, Message } from '../../../client/index.ts'
import { openTelemetry } from '../../../client/opentelemetry.ts'
import { TestMesh } from '../../../node/testing/index.ts'
import { registerTracing } from './register.ts'

const exporter = new InMemorySpanExporter()
let mesh: TestMesh

function register(propagator?: TextMapPropagator) {
  registerTracing(exporter, propagator)
}

function unregister() {
  for (const api of [trace, context, propagation]) api.disable()
}

beforeEach(async () => {
  unregister()
  mesh = await TestMesh.start()
})

afterEach(async () => {
  await mesh.close()
  exporter.reset()
  unregister()
})

function withTenant(tenant: string, parent = ROOT_CONTEXT): Context {
  return propagation.setBaggage(parent, propagation.createBaggage({ tenant: { value: tenant } }))
}

function tenantOf(active = context.active()) {
  return propagation.getBaggage(active)?.getEntry('tenant')?.value
}

/** A format that is not W3C's: it has no `traceparent`. */
const tenantHeader: TextMapPropagator = {
  fields: () => ['x-tenant'],
  inject(active, carrier, setter) {
    const tenant = tenantOf(active)
    if (tenant !== undefined) setter.set(carrier, 'x-tenant', tenant)
  },
  extract(active, carrier, getter) {
    const tenant = getter.get(carrier, 'x-tenant')
    return typeof tenant === 'string' ? withTenant(tenant, active) : active
  },
}

it('keeps the context in which messages arrive out of handlers, responders and acknowledgements', async () => {
  register()
  const request = trace.getTracer('web').startSpan('GET /')
  const seen: unknown[] = []
  const handler = () => void seen.push(tenantOf())
  // In memory, a message arrives in the context of the code that sent it.
  await context.with(withTenant('blue', trace.setSpan(ROOT_CONTEXT, request)), async () => {
    const client = await mesh.connect({ telemetry: openTelemetry() })
    const untraced = await mesh.connect()
    await client.subscribe('jobs', handler)
    await client.respond('prices', handler)
    await untraced.publish('jobs', 1)
    await untraced.publish('jobs', 2, { headers: { traceparent: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01` } })
    await untraced.request('prices', 3)
    await mesh.settled()
  })
  expect(seen).toEqual([undefined, undefined, undefined])
  const spans = exporter.getFinishedSpans()
  expect(spans.map((span) => span.spanContext().traceId)).not.toContain(request.spanContext().traceId)
  const named = (name: string) => spans.filter((span) => span.name === name)
  expect(named('ack jobs').map((span) => span.parentSpanContext?.spanId)).toEqual(
    named('process jobs').map((span) => span.spanContext().spanId),
  )
  expect(named('ack jobs')).toHaveLength(2)
})

const senders: [string, (client: Client) => Promise<unknown>][] = [
  ['publish', (client) => client.publish('last', 1)],
  ['batch', (client) => client.publishBatch([{ topic: 'last', body: 1 }])],
  ['transaction', (client) => client.transaction((tx) => tx.publish('last', 1))],
  ['request', (client) => client.request('last', 1)],
  ['handler', (client) => client.publish('handler', 1)],
  ['loop', (client) => client.publish('loop', 1)],
]

for (const [format, propagator] of [
  ['W3C baggage', undefined],
  ['a header of its own', tenantHeader],
] as const) {
  it.each(senders)(`carries what the propagator writes as ${format}, through a %s`, async (_, send) => {
    register(propagator)
    const client = await mesh.connect({ telemetry: openTelemetry() })
    const seen: unknown[] = []
    const last = ({ headers }: Message) =>
      void seen.push(tenantOf(propagation.extract(ROOT_CONTEXT, headers)), tenantOf())
    await client.subscribe('last', last)
    await client.respond('last', last)
    await client.subscribe('handler', () => client.publish('last', 1))
    const messages = client.subscribe('loop')
    await messages.ready
    const loop = async () => {
      for await (const message of messages) {
        await client.publish('last', 1)
        await message.ack()
      }
    }
    void loop()
    await context.with(withTenant('green'), () => send(client))
    await mesh.settled()
    expect(seen).toEqual(['green', 'green'])
  })
}

it('does not pass on baggage that a handler has removed', async () => {
  register(tenantHeader)
  const client = await mesh.connect({ telemetry: openTelemetry() })
  const seen: unknown[] = []
  await client.subscribe('last', ({ headers }) => void seen.push(headers))
  await client.subscribe('first', () =>
    context.with(propagation.deleteBaggage(context.active()), () => client.publish('last', 1)),
  )
  await context.with(withTenant('green'), () => client.publish('first', 1))
  await mesh.settled()
  expect(seen).toEqual([{}])
})

it('names the queue as the destination in all metrics, and the conversation in the span of a send', async () => {
  register()
  const reader = new (class extends MetricReader {
    async onForceFlush() {}
    async onShutdown() {}
  })()
  const meterProvider = new MeterProvider({ readers: [reader] })
  const jobs = (await mesh.connect({ telemetry: openTelemetry({ meterProvider }) })).queue('jobs')
  await jobs.declare()
  await jobs.consume(() => {})
  await jobs.send(1, { correlationId: 'basket 3' })
  await mesh.settled()
  const { metrics } = (await reader.collect()).resourceMetrics.scopeMetrics[0]!
  const attributes = { 'messaging.destination.name': 'jobs' }
  expect(metrics).toMatchObject(new Array(4).fill({ dataPoints: [{ attributes }] }))
  const ofGroup = metrics.filter(
    ({ dataPoints }) => dataPoints[0]!.attributes['messaging.consumer.group.name'] === 'jobs',
  )
  expect(ofGroup.map(({ descriptor }) => descriptor.name).sort()).toEqual([
    'messaging.client.consumed.messages',
    'messaging.process.duration',
  ])
  const sent = exporter.getFinishedSpans().find(({ name }) => name === 'send jobs')
  expect(sent?.attributes).toMatchObject({ 'messaging.message.conversation_id': 'basket 3' })
})
