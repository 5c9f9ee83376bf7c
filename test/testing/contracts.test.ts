/** What contracts do at run time. test/client/message/contract-types.ts has what must not compile. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { z } from 'zod'
import { type Client, callTopic, eventTopic, queueContract, streamedCallTopic, topic } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'
import type {} from '../client/message/contract-types.ts'

const Digits = z.string().regex(/^\d+$/)
const [Count, SlowCount] = [Digits.transform(Number), Digits.transform(async (text) => Number(text))]
const invalid = (text: string) => ({ code: 'Validation', message: expect.stringContaining(text) })
const failureOf = (call: Promise<unknown>) =>
  call.then(
    () => expect.unreachable('the call has succeeded'),
    (error) => error,
  )

let mesh: TestMesh
let client: Client
let logged: string[]

beforeEach(async () => {
  mesh = await TestMesh.start()
  logged = []
  const ignore = () => {}
  client = await mesh.connect({
    logger: { debug: ignore, info: ignore, warn: ignore, error: (text) => logged.push(text) },
  })
})

afterEach(() => mesh.close())

describe("a queue's contract", () => {
  const renders = queueContract('renders', { body: Count, progress: Count, result: Count })

  it('gives the handle the schemas of body, progress and result', async () => {
    const queue = client.queue(renders)
    await queue.declare({ results: { ttlMs: 60_000 } })
    await expect(queue.send('x')).rejects.toMatchObject(invalid('body'))
    const { id } = await queue.send('3')
    const seen: unknown[] = []
    await queue.consume(async (job) => {
      await job.progress('50')
      seen.push(job.body, (await queue.job(job.id))?.progress)
      return job.body === 3 ? '7' : 'seven'
    })
    expect(await queue.result(id)).toBe(7)
    expect(seen).toEqual([3, 50])
    await expect(queue.result((await queue.send('4')).id)).rejects.toMatchObject(invalid('result'))
  })

  it('stands for the queue in a transaction, a flow and a schedule', async () => {
    const queue = client.queue(renders)
    await queue.declare()
    const calls = [
      (body: string) => client.transaction((tx) => tx.send(renders, body)),
      (body: string) => client.flow({ queue: renders, body }),
      (body: string) => client.schedule('s', { everyMs: 60_000 }, { queue: renders, body }),
    ]
    for (const [i, call] of calls.entries()) {
      await expect(call('x')).rejects.toMatchObject(invalid('does not fit its schema'))
      await call(`${i}`)
    }
    await mesh.advance(61_000)
    expect((await queue.peek({ max: 10 })).map(({ body }) => body)).toEqual([0, 1, 2])
  })

  it('takes no further schema', () => {
    expect(() => client.queue(renders as never, Count)).toThrow('no schema beside a contract')
  })
})

describe.each([
  ['synchronous', Count],
  ['asynchronous', SlowCount],
])('an error with a %s schema', (_, left) => {
  const errors = { SoldOut: z.object({ left }), NotFound: z.object({ sku: z.number() }) }
  const take = callTopic('stock.take', { request: z.string(), errors })
  const list = streamedCallTopic('stock.list', { request: z.string(), chunk: Count, errors })
  const readList = async (body: string, chunks: number[] = []) => {
    for await (const chunk of client.requestStream(list, body)) chunks.push(chunk.body)
  }
  /** With plain names, the responders validate nothing, like those in other languages. */
  async function serve(isTyped: boolean) {
    await client.respond(isTyped ? take : take.name, ({ body }) => {
      throw take.error('SoldOut', { left: body }, 'sold out')
    })
    await client.respond(isTyped ? list : list.name, async function* ({ body }) {
      yield '1'
      throw list.error('SoldOut', { left: body }, 'sold out')
    })
  }
  const failuresOf = async (body: string) => [
    await failureOf(client.request(take, body)),
    await failureOf(readList(body)),
    ((await client.requestAll(take, body))[0] as PromiseRejectedResult).reason,
  ]

  it("arrives with the schema's output, and is not logged", async () => {
    await serve(true)
    for (const error of await failuresOf('2')) {
      expect(error.cause).toMatchObject({ message: 'sold out', code: 'SoldOut', data: { left: 2 } })
      expect([take.isError(error, 'SoldOut'), take.isError(error, 'NotFound')]).toEqual([true, false])
    }
    const chunks: number[] = []
    await failureOf(readList('2', chunks))
    expect([chunks, logged]).toEqual([[1], []])
  })

  it('does not leave the responder with invalid data', async () => {
    await serve(true)
    for (const error of await failuresOf('x')) {
      expect(error).toMatchObject({ code: 'Remote', cause: invalid('data.left') })
      expect(error.cause.data).toBeUndefined()
    }
    expect(logged).toEqual(Array(3).fill('a handler failed'))
  })

  it('is refused by the caller if its data is invalid', async () => {
    await serve(false)
    for (const error of await failuresOf('x')) {
      expect(error).toMatchObject({ ...invalid('data.left'), outcome: 'applied' })
      expect(take.isError(error, 'SoldOut')).toBe(false)
    }
  })

  it.each([{ code: 'NotFound' }, { code: 'Other', data: 1 }, { code: 'toString', data: 1 }])(
    'leaves %j as it is',
    async (fields) => {
      await client.respond(take, () => Promise.reject(Object.assign(new Error('own text'), fields)))
      const error = await failureOf(client.request(take, ''))
      expect(error).toMatchObject({ code: 'Remote', cause: { message: 'own text', ...fields } })
      expect(take.isError(error, 'NotFound')).toBe(false)
    },
  )
})

it('recognizes an error that has only a type, and nothing that is no failed call', async () => {
  const take = callTopic<string, void, { SoldOut: { left: number } }>('stock.take')
  const thrown = take.error('SoldOut', { left: 0 })
  await client.respond(take, () => Promise.reject(thrown))
  const error = await failureOf(client.request(take, ''))
  expect(take.isError(error, 'SoldOut') && [error.cause.message, error.cause.data]).toEqual(['SoldOut', { left: 0 }])
  for (const other of [thrown, new Error('', { cause: thrown }), null])
    expect(take.isError(other, 'SoldOut')).toBe(false)
})

describe.each([topic, eventTopic] as (typeof eventTopic)[])('a parameter for a topic takes %o', (make) => {
  const [created, paid] = [make('orders.created'), make('orders.paid')]

  it('in the bindings of a queue and of a stream', async () => {
    const [queue, stream] = [client.queue('q'), client.stream('s')]
    const bindings = async () => [(await queue.stats()).bindings, (await stream.stats()).bindings]
    await queue.declare()
    await stream.declare({ retention: 'forever', bind: created })
    await Promise.all([queue.bind(created), queue.bind(paid), stream.bind(paid)])
    expect(await bindings()).toEqual(Array(2).fill([created.name, paid.name]))
    await Promise.all([queue.unbind(created), stream.unbind(created)])
    expect(await bindings()).toEqual([[paid.name], [paid.name]])
  })

  it('in the filters of a reader and of a group', async () => {
    const stream = client.stream('s')
    await stream.declare({ retention: 'forever', bind: [created, 'orders.paid'] })
    await Promise.all([client.publish(created, 1), client.publish(paid, 2)])
    await stream.group('g').declare({ match: paid })
    const read = await Array.fromAsync(stream.read({ match: [paid], follow: false }))
    const received = await stream.group('g').receive({ max: 2 })
    expect([...read, ...received].map(({ body }) => body)).toEqual([2, 2])
  })

  it('as the route of dead letters', async () => {
    const queue = client.queue('q')
    await queue.declare({ deadLetter: { topic: created } })
    expect((await queue.stats()).deadLetter).toEqual({ topic: created.name })
    await client.admin.setQueues('q', { deadLetter: { topic: paid } })
    expect((await queue.stats()).deadLetter).toEqual({ topic: paid.name })
  })
})

it.each<[() => unknown, string]>([
  [() => eventTopic('a b'), 'a space'],
  [() => eventTopic('a', {} as never), 'eventTopic needs a schema'],
  [() => queueContract('a.*'), "'a.*'"],
  [() => queueContract('a', Count as never), 'as in { body: schema }'],
  [() => queueContract('a', { results: Count } as never), "no option 'results'"],
  [() => callTopic('a', { reply: 1 as never }), 'reply of callTopic needs a schema'],
  [() => streamedCallTopic('a', { reply: Count } as never), "no option 'reply'"],
  [() => callTopic('a', { errors: Count as never }), 'a schema for each code'],
  [() => callTopic('a', { errors: { Gone: undefined as never } }), "the error 'Gone' of callTopic needs a schema"],
  [() => callTopic('a', { errors: { Validation: Count } }), 'answers an invalid request'],
  [() => callTopic('a', { errors: { Gone: z.undefined() } }).error('Gone', undefined), 'needs data'],
])('refuses a wrong contract (%#)', (make, text) => {
  expect(make).toThrow(expect.objectContaining(invalid(text)))
})
