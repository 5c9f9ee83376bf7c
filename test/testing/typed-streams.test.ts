/** Schemas of streams and stores, and the options with which a reader selects messages. */
import { afterEach, beforeEach, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { type Client, type ReadOptions, type Stream, type StreamMessage, topic } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

const invalid = { code: 'Validation', message: expect.stringContaining('does not fit its schema') }
const Digits = z.string().regex(/^\d+$/)
const schemas = [Digits.transform(Number), Digits.transform(async (text) => Number(text))]

let mesh: TestMesh
let client: Client
let plain: Stream

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  plain = client.stream('log')
  await plain.declare({ retention: 'forever' })
})

afterEach(() => mesh.close())

async function read(options?: ReadOptions, stream = plain) {
  const messages: StreamMessage[] = []
  for await (const message of stream.read({ ...options, follow: false })) messages.push(message)
  return messages
}
const bodies = async (options?: ReadOptions) => (await read(options)).map(({ body }) => body)

it.each(schemas)('validates appends with the schemas of topic and stream (%#)', async (schema) => {
  const [stream, short] = [client.stream('log', schema), topic('short', z.string().max(2))]
  for (const body of ['x', '123']) {
    await expect(stream.append(short, body)).rejects.toMatchObject(invalid)
    await expect(client.transaction((tx) => tx.append(stream, short, body))).rejects.toMatchObject(invalid)
  }
  // @ts-expect-error The topic takes strings.
  await expect(plain.append(short, 1)).rejects.toMatchObject(invalid)
  expect(await stream.append(short, '12')).toMatchObject({ offset: 0 })
  await plain.append('t', 'x')
  const [first, second] = await read({}, stream)
  expect([first!.topic, first!.body]).toEqual(['short', 12])
  expect(() => second!.body).toThrow('does not fit its schema')
  await stream.group('g').declare()
  expect((await stream.group('g').receive())[0]!.body).toBe(12)
})

it.each(schemas)('validates the values of a store (%#)', async (schema) => {
  const store = client.store('counts', schema)
  await store.declare()
  await expect(store.set('a', 'x')).rejects.toMatchObject(invalid)
  await expect(client.transaction((tx) => tx.set(store, 'a', 'x'))).rejects.toMatchObject(invalid)
  await store.set('a', '1')
  const { value } = (await store.get('a'))!
  expectTypeOf(value).toEqualTypeOf<number>()
  const changes = store.watch('a')
  expect([value, (await changes.next()).value]).toMatchObject([1, { value: 1 }])
  await store.delete('a')
  expect((await changes.next()).value).toMatchObject({ deleted: true })
  await client.store('counts').set('b', 'x')
  await expect(store.get('b')).rejects.toMatchObject(invalid)
})

it('reads the matching topics, and continues after each of them', async () => {
  for (const name of ['a.1', 'b.1', 'a.2', 'c']) await plain.append(name, name)
  expect(await bodies({ match: ['a.*', 'c'] })).toEqual(['a.1', 'a.2', 'c'])
  expect(await bodies({ match: 'none' })).toEqual([])
  const [first] = await read({ match: 'a.*' })
  expect(await bodies({ from: { after: first!.position } })).toEqual(['b.1', 'a.2', 'c'])
})

it('begins at the last message of each partition', async () => {
  await plain.declare({ retention: 'forever', partitions: 3 })
  expect(await bodies({ from: 'last' })).toEqual([])
  const last: number[] = []
  for (let i = 0; i < 30; i++) last[(await plain.append('t', i, { key: String(i) })).partition!] = i
  expect((await bodies({ from: 'last' })).sort()).toEqual(last.sort())
  await plain.group('g').declare({ start: 'last' })
  expect(await plain.group('g').lag()).toMatchObject({ messages: 3 })
  expect(() => plain.read({ from: 'last', match: 't' })).toThrow('neither key nor match')
})
