import { beforeEach, expect, it } from 'vitest'
import type { Client, Message } from '../../../client/index.ts'
import { fields } from '../../../jepsen-lite/check/operations.ts'
import type { Json } from '../../../jepsen-lite/history.ts'
import { OpenCalls } from '../../../jepsen-lite/workers/open-calls.ts'
import { Drainer } from '../../../jepsen-lite/workloads/draining.ts'
import { padded } from '../../../jepsen-lite/workloads/padding.ts'
import { type Disposition, RecordingConsumer } from '../../../jepsen-lite/workloads/recording-consumer.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'

let mesh: LoopbackMesh
let client: Client
let recorded: { name: string; f: string; value: Json }[]
/** Called before an event is recorded. */
let beforeRecorded: (f: string) => Promise<void>

const emit = async (name: string, f: string, value: Json) => {
  await beforeRecorded(f)
  recorded.push({ name, f, value })
}
const names = (f: string) => recorded.filter((event) => event.f === f).map(({ name }) => name)
const attempts = () =>
  recorded.filter(({ f }) => f === 'deliver').map(({ value }) => (value as { attempt: number }).attempt)
const stats = () => client.queue('q').stats({ consistent: true })

beforeEach(async () => {
  mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  client = await mesh.clientOf()
  recorded = []
  beforeRecorded = async () => {}
  await client.queue('q').declare()
  await client.queue('q').bind('q')
  await client.publish('q', { id: 7 })
})

function take(decide: (message: Message) => Disposition): RecordingConsumer {
  return new RecordingConsumer({ client, emit, name: 'consumer', queue: 'q', pattern: 'q', prefetch: 5, decide })
}

it('records the delivery and the settle, each before it continues', async () => {
  take(() => ({ as: 'ack' }))
  await eventually(() => names('settled').length > 0)
  const events = recorded.filter(({ f }) => f !== 'answered')
  expect(events.map(({ f }) => f)).toEqual(['subscribe', 'deliver', 'settle', 'settled'])
  expect(events[1]!.value).toMatchObject({ queue: 'q', attempt: 1, id: 7, topic: 'q' })
})

it('marks changed bodies, and no others', async () => {
  await client.publish('q', padded({ id: 8 }, { padding: 10 }))
  await client.publish('q', { ...padded({ id: 9 }, { padding: 10 }), padding: 'jjjjjjjjjx' })
  take(() => ({ as: 'ack' }))
  await eventually(() => names('settled').length === 3)
  const delivered = recorded.filter(({ f }) => f === 'deliver').map(({ value }) => value as Record<string, Json>)
  expect(delivered.slice(1).map(({ id, corrupt }) => [id, corrupt])).toEqual([
    [8, undefined],
    [9, true],
  ])
})

it('marks a body that changes while it is held', async () => {
  await client.publish('q', padded({ id: 8 }, { padding: 100, form: 'binary' }))
  take(({ body }) => {
    if (body instanceof Uint8Array) body.fill(0, body.length - 10)
    return { as: 'ack' }
  })
  await eventually(() => names('settled').length === 2)
  const delivery = recorded.find(({ f, value }) => f === 'deliver' && fields(value).id === 8)!.value
  const settle = recorded.find(({ f, value }) => f === 'settle' && fields(value).message === fields(delivery).message)
  expect(delivery).not.toHaveProperty('corrupt')
  expect(settle!.value).toMatchObject({ corrupt: true, difference: expect.stringContaining('offset 90 to 99') })
})

it.each(['deliver', 'settle'])('settles nothing before the history contains its %s', async (f) => {
  let pass = () => {}
  const recorded = new Promise<void>((resolve) => {
    pass = resolve
  })
  let isReached = false
  beforeRecorded = async (each) => {
    if (each !== f) return
    isReached = true
    await recorded
  }
  take(() => ({ as: 'ack' }))
  await eventually(() => isReached)
  // If a settle had been sent, its answer would have come before this one.
  expect(await stats()).toMatchObject({ unsettled: 1 })
  pass()
  await eventually(async () => (await stats()).unsettled === 0)
})

it('closes with the messages that it keeps, records that, and subscribes as a new consumer that gets them again', async () => {
  const consumer = take(() => ({ as: 'keep' }))
  await eventually(() => names('deliver').length === 1)
  await consumer.renew()
  await eventually(() => names('deliver').length === 2)
  expect(names('subscribe')).toEqual(['consumer#1', 'consumer#2'])
  expect([...names('lost'), ...names('closed')]).toEqual(['consumer#1', 'consumer#1'])
  expect(attempts()).toEqual([1, 2])
})

it('records the end of each call: of subscriptions, even refused ones, of settles and of closes', async () => {
  const calls = new OpenCalls()
  const seen: string[] = []
  const record = async (name: string, f: string, value: Json) => {
    await emit(name, f, value)
    calls.see(name, f, value)
    for (const call of calls.all) seen.push(call.split(' of ')[0]!)
  }
  const decide = ({ attempt }: { readonly attempt: number }): Disposition => ({ as: attempt === 1 ? 'keep' : 'ack' })
  const options = { client, emit: record, queue: 'q', pattern: 'q', prefetch: 5, decide }
  const consumer = new RecordingConsumer({ ...options, name: 'consumer' })
  await eventually(() => names('deliver').length === 1)
  await consumer.renew()
  await eventually(() => names('settled').length === 1)
  // The queue belongs to another session.
  const other = await await mesh.clientOf()
  await other.queue('theirs').declare({ exclusive: true })
  new RecordingConsumer({ ...options, name: 'refused', queue: 'theirs' })
  await eventually(() => names('subscribe').filter((name) => name.startsWith('refused')).length > 1)
  await client.queue('q').delete()
  await eventually(() => names('ended').length === 1)
  await client.close()
  await eventually(() => calls.all.length === 0)
  expect([...new Set(seen)].sort()).toEqual(['close', 'settle', 'subscribe'])
})

it('does not subscribe again before its gate is open', async () => {
  const consumer = take(() => ({ as: 'keep' }))
  await eventually(() => names('deliver').length === 1)
  let open = () => {}
  await consumer.renew(
    new Promise<void>((resolve) => {
      open = resolve
    }),
  )
  expect(await stats()).toMatchObject({ ready: 1, consumers: 0 })
  open()
  await eventually(() => names('deliver').length === 2)
})

it('ends when it is closed', async () => {
  const consumer = take(() => ({ as: 'keep' }))
  await eventually(() => names('deliver').length === 1)
  await consumer.close()
  expect(await stats()).toMatchObject({ ready: 1, consumers: 0 })
  expect(names('subscribe')).toEqual(['consumer#1'])
})

it('can be followed by a drain that empties the other queues of its slot', async () => {
  const context = { connectOptions: { servers: [] }, slot: 0, process: 3, concurrency: 1, emit }
  const drainer = new Drainer({ client, emit, context, prefix: 'q', hasConsumer: () => false })
  await client.queue('other').declare()
  await client.queue('other').bind('q')
  await client.publish('q', { id: 8 })
  expect(await drainer.drain()).toEqual({ type: 'ok' })
  expect(await stats()).toMatchObject({ ready: 0, unsettled: 0 })
  expect(names('deliver')).toEqual(['drain 3 q#1', 'drain 3 q#1'])
  expect(await client.queue('other').stats({ consistent: true })).toMatchObject({ ready: 1 })
})
