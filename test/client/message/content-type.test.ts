/** Tests bodies that their publisher sent as bytes with a content type. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { type Client, type Message, reply } from '../../../client/index.ts'
import { TestMesh } from '../../../node/testing/index.ts'

let mesh: TestMesh
let client: Client

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  await client.queue('q').declare()
})

afterEach(() => mesh.close())

/** Returns the message as its consumer gets it. */
async function sent(body: Uint8Array, contentType: string): Promise<Message> {
  await client.queue('q').send(body, { contentType })
  const [message] = await client.queue('q').receive()
  await message!.ack()
  return message!
}

const bytesOf = (text: string, encoding: 'utf8' | 'latin1' = 'utf8') => Buffer.from(text, encoding)

describe('a body of bytes', () => {
  it.each([
    ['application/json', bytesOf('{"id":1,"tags":["ż"]}'), { id: 1, tags: ['ż'] }],
    ['Application/Vnd.Shop+JSON; charset=utf-8', bytesOf('[1]'), [1]],
    ['text/plain', bytesOf('żółw 🐢'), 'żółw 🐢'],
    ['text/csv; charset="iso-8859-1"', bytesOf('café', 'latin1'), 'café'],
    ['application/msgpack', Buffer.of(0x81, 0xa1, 0x61, 0x01), { a: 1 }],
    ['application/x-msgpack', Buffer.of(0xc0), null],
    ['image/png', Buffer.of(137, 80), Buffer.of(137, 80)],
  ])('of the type %s arrives as its value', async (contentType, bytes, value) => {
    const message = await sent(bytes, contentType)
    expect(message.body).toEqual(value)
    expect(message).toMatchObject({ contentType, raw: bytes })
  })

  it.each([
    ['application/json', bytesOf('{"id":')],
    ['application/json', bytesOf('')],
    ['text/plain', bytesOf('café', 'latin1')],
    ['text/plain; charset=klingon', bytesOf('a')],
    ['application/msgpack', Buffer.of(0xd9)],
  ])('that is no valid %s cannot be decoded, and its bytes can be read', async (contentType, bytes) => {
    const message = await sent(bytes, contentType)
    expect(() => message.body).toThrow(expect.objectContaining({ code: 'Protocol' }))
    expect(message.raw).toEqual(bytes)
  })

  it('is decoded for requests and replies too', async () => {
    const json = (value: unknown) => bytesOf(JSON.stringify(value))
    const contentType = 'application/json'
    await client.respond('double', ({ body }) => reply(json(2 * body.n), { contentType }))
    expect(await client.request('double', json({ n: 4 }), { contentType })).toMatchObject({ body: 8, contentType })
  })

  it('stays the only kind of body that has a content type', async () => {
    const queue = client.queue('q')
    const isRefused = expect.objectContaining({ code: 'Validation' })
    await expect(queue.send({ id: 1 }, { contentType: 'application/json' })).rejects.toEqual(isRefused)
    await expect(queue.send(bytesOf('1'), { contentType: '' })).rejects.toEqual(isRefused)
    await queue.send(1)
    expect((await queue.peek())[0]).toMatchObject({ body: 1, contentType: undefined })
  })
})

it('Headers have values of any kind', async () => {
  const headers = {
    text: 'a',
    count: 2,
    at: new Date(0),
    bytes: Buffer.of(1),
    list: [{ a: null }],
    large: 2n ** 60n,
  }
  await client.queue('q').send(1, { headers })
  expect((await client.queue('q').receive())[0]!.headers).toEqual(headers)
})
