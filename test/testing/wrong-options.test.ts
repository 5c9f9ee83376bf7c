import { afterAll, beforeAll, expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

let mesh: TestMesh

beforeAll(async () => {
  mesh = await TestMesh.start()
})

afterAll(() => mesh.close())

async function connected() {
  const warnings: string[] = []
  const ignore = () => {}
  const logger = { debug: ignore, info: ignore, error: ignore, warn: (text: string) => void warnings.push(text) }
  const client = await mesh.connect({ logger })
  await client.queue('q').declare()
  await client.store('s').declare()
  return { client, warnings }
}

async function received(client: Client) {
  await client.queue('q').send(1)
  return (await client.queue('q').receive())[0]!
}

type Call = (client: Client, options: never) => Promise<unknown>

it.each<[string, Call]>([
  ['bind', (client, options) => client.queue('q').bind('a', options)],
  ['get', (client, options) => client.store('s').get('k', options)],
  ['declare', (client, options) => client.stream('t').declare({ retention: 'forever' }, options)],
  ['schedules', (client, options) => client.schedules(options)],
  ['links', (client, options) => client.admin.links(options)],
  ['users', (client, options) => client.admin.users(options)],
  ['declare', (client, options) => client.queue('q').declare({}, options)],
  ['declare', (client, options) => client.stream('t').group('g').declare({}, options)],
  ['schedule', (client, options) => client.schedule('s', { everyMs: 60_000 }, { queue: 'q', body: 1 }, options)],
  ['getSchedule', (client, options) => client.getSchedule('s', options)],
  ['runSchedule', (client, options) => client.runSchedule('s', options)],
  ['find', (client, options) => client.find('1-1', options)],
  ['deadLetterCounts', (client, options) => client.deadLetterCounts(options)],
  ['respond', (client, options) => client.respond('r', () => 1, options)],
  ['extend', async (client, options) => (await received(client)).extend(1_000, options)],
])('%s rejects an unknown option, and a value in place of its options', async (name, call) => {
  const { client } = await connected()
  const message = expect.stringContaining(`${name} has no option 'timeoutMs'`)
  await expect(call(client, { timeoutMs: 5 } as never)).rejects.toMatchObject({ code: 'Validation', message })
  await expect(call(client, 1 as never)).rejects.toMatchObject({ code: 'Validation' })
})

it.each<[string, Call]>([
  ['ack', async (client, options) => (await received(client)).ack(options)],
  ['reject', async (client, options) => (await received(client)).reject(options)],
  [
    'ack',
    async (client, options) => {
      const message = await received(client)
      return await client.transaction((tx) => tx.ack(message, options))
    },
  ],
])('%s runs as a callback with any value, and warns once of an unknown option', async (name, call) => {
  const { client, warnings } = await connected()
  for (const value of [1, true, 'text', [1], new Error('failed')]) await call(client, value as never)
  expect(warnings).toEqual([])
  for (let i = 0; i < 2; i++) await call(client, { timeoutMs: 5 } as never)
  expect(warnings).toEqual([expect.stringContaining(`wrong option: ${name} has no option 'timeoutMs'`)])
})

it('an option of the wrong type fails the call', async () => {
  const { client } = await connected()
  await expect(client.admin.problems({ signal: new AbortController() as never })).rejects.toThrow(
    'must be an AbortSignal',
  )
  await expect(client.queue('q').stats({ consistent: 'yes' as never })).rejects.toThrow('must be true or false')
})

it('a wrong signal fails a call before it is sent', async () => {
  const { client } = await connected()
  const queue = client.queue('unsent')
  await queue.declare()
  await expect(queue.send(1, { signal: new AbortController() as never })).rejects.toMatchObject({ code: 'Validation' })
  expect(await queue.stats({ consistent: true })).toMatchObject({ ready: 0 })
})
