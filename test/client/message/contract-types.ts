/**
 * What the compiler accepts and refuses of contracts. Nothing here runs: `npm run types` fails at a wrong type, and at
 * a line that compiles although an error is expected.
 */
import { expectTypeOf } from 'vitest'
import { z } from 'zod'
import {
  type Client,
  callTopic,
  eventTopic,
  queueContract,
  streamedCallTopic,
  type Topic,
  topic,
} from '../../../client/index.ts'

const Order = z.object({ id: z.number() })
const Count = z.string().transform(Number)
const errors = { SoldOut: z.object({ left: Count }), Closed: z.object({ until: z.date() }) }
const order = { id: 1 }

const created = eventTopic('orders.created', Order)
const noted = eventTopic<string>('orders.noted')
const quote = callTopic('price.quote', { request: Order, reply: Count, errors })
const words = streamedCallTopic('words', { request: Order, chunk: Count, errors })
const renders = queueContract('renders', { body: Order, progress: z.boolean(), result: Count })

export async function events(client: Client) {
  await client.publish(created, order)
  await client.subscribe(created, ({ body }) => expectTypeOf(body).toEqualTypeOf<{ id: number }>())
  await client.listen(noted, ({ body }) => expectTypeOf(body).toEqualTypeOf<string>())
  await client.publishBatch([
    { topic: created, body: order },
    { topic: noted, body: '' },
  ])
  // @ts-expect-error The body has another type.
  await client.publish(created, 'order')
  // @ts-expect-error An event is not requested.
  await client.request(created, order)
  // @ts-expect-error An event is not requested.
  await client.requestAll(created, order)
  // @ts-expect-error An event is not requested.
  client.requestStream(created, order)
  // @ts-expect-error An event has no responder.
  await client.respond(created, () => {})
}

export async function calls(client: Client) {
  expectTypeOf((await client.request(quote, order)).body).toEqualTypeOf<number>()
  await client.requestAll(quote, order)
  await client.respond(quote, async ({ body }) => `${body.id}`)
  await Promise.all([client.responders(quote), client.admin.route(quote)])
  // @ts-expect-error A responder returns the schema's input.
  await client.respond(quote, () => 1)
  // @ts-expect-error A call has one reply.
  await client.respond(quote, async function* () {
    yield '1'
  })
  // @ts-expect-error A call has one reply.
  client.requestStream(quote, order)
  // @ts-expect-error A call is not published.
  await client.publish(quote, order)
  // @ts-expect-error A call is not published.
  await client.publishBatch([{ topic: quote, body: order }])
  // @ts-expect-error A call is not published.
  await client.transaction((tx) => tx.publish(quote, order))
  // @ts-expect-error A call is not published.
  await client.schedule('s', { everyMs: 100 }, { topic: quote, body: order })
  // @ts-expect-error A call is not published.
  await client.stream('s').append(quote, order)
  // @ts-expect-error A call is not broadcast.
  await client.broadcast(quote, order)
  // @ts-expect-error A call reaches no subscriber.
  await client.subscribe(quote, () => {})
  // @ts-expect-error A call reaches no listener.
  await client.listen(quote, () => {})
  // @ts-expect-error A call reaches no queue.
  await client.queue('q').bind(quote)
}

export async function streamedCalls(client: Client) {
  for await (const { body } of client.requestStream(words, order)) expectTypeOf(body).toEqualTypeOf<number>()
  await client.respond(words, async function* ({ body }) {
    yield `${body.id}`
  })
  // @ts-expect-error A responder yields the schema's input.
  await client.respond(words, async function* () {
    yield 1
  })
  // @ts-expect-error Only requestStream reads a stream.
  await client.request(words, order)
  // @ts-expect-error Only requestStream reads a stream.
  await client.requestAll(words, order)
  // @ts-expect-error A streamed call is not published.
  await client.publish(words, order)
}

export function namedErrors(error: unknown) {
  if (quote.isError(error, 'SoldOut')) expectTypeOf(error.cause.data).toEqualTypeOf<{ left: number }>()
  if (words.isError(error, 'Closed')) expectTypeOf(error.cause.data).toEqualTypeOf<{ until: Date }>()
  const typed = callTopic<string, number, { Gone: { id: string } }>('typed')
  if (typed.isError(error, 'Gone')) expectTypeOf(error.cause.data).toEqualTypeOf<{ id: string }>()
  quote.error('SoldOut', { left: '0' })
  // @ts-expect-error A responder passes the schema's input.
  quote.error('SoldOut', { left: 0 })
  // @ts-expect-error This is the data of another error.
  quote.error('SoldOut', { until: new Date() })
  // @ts-expect-error The contract has no such error.
  quote.error('Gone', {})
  // @ts-expect-error The contract has no such error.
  quote.isError(error, 'Gone')
  // @ts-expect-error The contract has no errors.
  callTopic('plain', { request: Order }).error('Gone', {})
}

export async function queues(client: Client) {
  const queue = client.queue(renders)
  expectTypeOf(await queue.result('id')).toEqualTypeOf<number>()
  expectTypeOf((await queue.status('id')).progress).toEqualTypeOf<boolean | undefined>()
  expectTypeOf(await client.queue(queueContract<string, Date>('typed')).result('id')).toEqualTypeOf<Date>()
  await queue.consume((job) => job.progress(true).then(() => `${job.body.id}`))
  await client.flow({ queue: renders, body: order, children: [{ queue: 'plain', body: 1 }] })
  // @ts-expect-error The body has another type.
  await queue.send('order')
  // @ts-expect-error The body has another type.
  await client.transaction((tx) => tx.send(renders, 'order'))
  // @ts-expect-error The body has another type.
  await client.flow({ queue: renders, body: 'order' })
  // @ts-expect-error The body has another type.
  await client.schedule('s', { everyMs: 100 }, { queue: renders, body: 'order' })
  // @ts-expect-error The result has another type.
  await queue.consume(() => 1)
  // @ts-expect-error The progress has another type.
  await queue.consume((job) => job.progress(50).then(() => ''))
  // @ts-expect-error A queue is no topic.
  await client.publish(renders, order)
  // @ts-expect-error A topic is no queue.
  client.queue(topic('renders', Order))
}

export async function bindings(client: Client) {
  const [queue, stream] = [client.queue(renders), client.stream('log', Order)]
  await Promise.all([queue.bind(created), queue.bind(topic('any')), queue.bind(topic<{ id: 1; more: string }>('more'))])
  await Promise.all([client.queue('any').bind(noted), stream.declare({ retention: 'forever', bind: [created, 'a.#'] })])
  // @ts-expect-error The queue holds orders.
  await queue.bind(noted)
  // @ts-expect-error The stream holds orders.
  await stream.bind(topic<string>('text'))
  // @ts-expect-error The stream holds orders.
  await stream.declare({ retention: 'forever', bind: [created, noted] })
}

export async function topicsWithoutKind(client: Client, annotated: Topic<string>) {
  for (const each of [topic<string>('a'), annotated]) {
    await Promise.all([client.publish(each, ''), client.request(each, ''), client.respond(each, async function* () {})])
    client.requestStream(each, '')
  }
}
