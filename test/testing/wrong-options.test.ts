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
  ['ack', async (client, options) => (await received(client)).ack(options)],
])('%s runs with an unknown option as in release 0.4.0, and warns once', async (name, call) => {
  const { client, warnings } = await connected()
  await call(client, { signal: new AbortController().signal } as never)
  expect(warnings).toEqual([])
  for (let i = 0; i < 2; i++) await call(client, { timeoutMs: 5 } as never)
  expect(warnings).toEqual([expect.stringContaining(`wrong option: ${name} has no option 'timeoutMs'`)])
})

it('an option of the wrong type gets a warning where release 0.4.0 ran the call', async () => {
  const { client, warnings } = await connected()
  await client.admin.problems({ limit: 1, signal: new AbortController() as never })
  await client.queue('q').stats({ consistent: 'yes' as never })
  expect(warnings).toEqual([
    'wrong option: signal of problems must be an AbortSignal, not an AbortController',
    'wrong option: consistent of stats must be true or false, not a string',
  ])
})

it('a wrong signal fails any other call before it is sent', async () => {
  const { client } = await connected()
  const queue = client.queue('unsent')
  await queue.declare()
  await expect(queue.send(1, { signal: new AbortController() as never })).rejects.toMatchObject({ code: 'Validation' })
  expect(await queue.stats({ consistent: true })).toMatchObject({ ready: 0 })
})
