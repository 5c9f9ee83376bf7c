import { pino } from 'pino'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { type Client, type MeshError, topic } from '../../../client/index.ts'
import { TestMesh } from '../../../node/testing/index.ts'

let mesh: TestMesh
let client: Client

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  await client.queue('jobs').declare()
})

afterEach(() => mesh.close())

describe('the stack of a failed call', () => {
  const missing = () => client.queue('missing')
  const slow = topic('nowhere', {
    '~standard': { version: 1, vendor: 'test', validate: async (value) => ({ value }) },
  })
  const { signal } = new AbortController()
  const abortedSoon = () => {
    const controller = new AbortController()
    queueMicrotask(() => controller.abort())
    return controller.signal
  }

  it.each<[string, () => Promise<unknown>]>([
    ['send', () => missing().send(1)],
    ['publish', () => client.publish('nowhere', 1, { requireQueue: true })],
    ['publish with an asynchronous schema', () => client.publish(slow, 1, { requireQueue: true })],
    ['transaction', () => client.transaction((tx) => tx.send('missing', 1))],
    ['bind', () => missing().bind('a')],
    ['purge with a signal', () => missing().purge({ signal })],
    ['move', () => missing().move({ to: 'jobs' })],
    ['consume', () => missing().consume(() => {})],
    ['receive', () => missing().receive()],
    ['connect', () => mesh.connect({ signal: abortedSoon() })],
    ['stats', () => missing().stats()],
    ['request', () => client.request('nobody', 1)],
    ['request with a signal', () => client.request('nobody', 1, { signal })],
  ])('names the function that awaits %s', async (_, call) => {
    async function makeThumbnail() {
      await call()
    }
    expect(await makeThumbnail().catch((error) => error.stack)).toContain('makeThumbnail')
  })

  it('names only its own caller if one cause fails several calls', async () => {
    await client.close()
    async function first() {
      await client.queue('jobs').bind('a')
    }
    async function second() {
      await client.queue('jobs').bind('b')
    }
    const errors = (await Promise.all([first, second].map((call) => call().catch((error) => error)))) as MeshError[]
    expect(errors.map(({ stack }) => stack!.match(/(?<=at (async )?)(first|second)/g))).toEqual([['first'], ['second']])
    expect(errors[1]).toMatchObject({ code: 'Closed', outcome: 'not-applied', message: errors[0]!.message })
  })
})

describe('destructured methods', () => {
  async function received() {
    await client.queue('jobs').send(1)
    return (await client.queue('jobs').receive())[0]!
  }

  it('settle and extend their own message', async () => {
    const { ack } = await received()
    const { extend, reject } = await received()
    const { nack } = await received()
    await extend(60_000)
    await Promise.all([ack(), reject(), nack({ delayMs: 1_000 })])
    expect(await client.queue('jobs').stats()).toMatchObject({ ready: 0, unsettled: 0, delayed: 1 })
    expect(await client.queue('meshmq.dead-letters').stats()).toMatchObject({ ready: 1 })
  })

  it('work in a transaction', async () => {
    const message = await received()
    await client.transaction(({ ack, publish, send }) => {
      ack(message)
      publish('done', 2, { requireQueue: false })
      send('jobs', 3)
    })
    expect(await client.queue('jobs').stats()).toMatchObject({ ready: 1, unsettled: 0 })
  })

  it('can still be spied on and replaced', async () => {
    const [spied, replaced] = [await received(), await received()]
    const spy = vi.spyOn(spied, 'ack')
    replaced.ack = async () => {}
    await Promise.all([spied.ack(), replaced.ack()])
    expect(spy).toHaveBeenCalledOnce()
    expect(await client.queue('jobs').stats()).toMatchObject({ unsettled: 1 })
  })
})

describe('a pino logger', () => {
  async function failureIn(make: (output: { write(line: string): void }) => pino.Logger) {
    const lines: unknown[] = []
    const logged = await mesh.connect({ logger: make({ write: (line) => void lines.push(JSON.parse(line)) }) })
    await logged.queue('jobs').declare({ maxAttempts: 1 })
    await logged.queue('jobs').consume(() => Promise.reject(new Error('damaged')))
    await logged.queue('jobs').send(1)
    await mesh.settled()
    return lines.at(-1)
  }

  it('gets the fields and the error', async () => {
    expect(await failureIn((output) => pino({}, output).child({ service: 'images' }))).toMatchObject({
      msg: 'a handler failed',
      service: 'images',
      queue: 'jobs',
      err: { message: 'damaged', stack: expect.stringContaining('damaged') },
    })
  })

  it('gets the error in the field that it has a serializer for', async () => {
    const serializers = { error: pino.stdSerializers.err }
    expect(await failureIn((output) => pino({ serializers }, output))).toMatchObject({ error: { message: 'damaged' } })
  })
})
