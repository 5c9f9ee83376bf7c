/**
 * Values that only some clients write: bytes in place of text, large and negative numbers, and headers above a frame.
 */

import { describe, expect, it } from 'vitest'
import { bytesOfText, textOfBytes } from '../../../node/adapters/amqp/codec/byte-text.ts'
import { FieldReader } from '../../../node/adapters/amqp/codec/field-reader.ts'
import { FieldWriter } from '../../../node/adapters/amqp/codec/field-writer.ts'
import { fitHeaders } from '../../../node/adapters/amqp/codec/fit-headers.ts'
import { readProperties, writeProperties } from '../../../node/adapters/amqp/codec/properties.ts'
import { propertyTable } from '../../../node/adapters/amqp/codec/specification.ts'
import { type Content, Decimal, type Method } from '../../../node/adapters/amqp/codec/types.ts'
import { headersOf } from '../../../node/adapters/amqp/mapping/headers.ts'
import { hasLoneSurrogate } from '../../../wire/model/name-checks.ts'
import { eventually } from '../../support/eventually.ts'
import { fc } from '../../support/property.ts'
import { newName, nextOf, openChannel, openRaw, sdk } from './rabbit.ts'
import type { RawClient } from './raw-client.ts'

const hex = (digits: string) => Buffer.from(digits.replaceAll(' ', ''), 'hex')
const publish = (exchange: string, routingKey: string): Method => ({
  ...{ name: 'basic.publish', exchange, routingKey, mandatory: false, immediate: false },
})
const message = (properties: Uint8Array = new Uint8Array(2)): Content => ({ properties, body: Buffer.from('body') })

async function take(client: RawClient, queue: string, noAck = true) {
  client.send(1, { name: 'basic.get', queue, noAck })
  return await client.next('basic.get-ok')
}

describe('a short string', () => {
  // Partial and whole characters, a surrogate, a byte-order mark, U+FFFD, and one of the escapes themselves.
  const piece = fc.oneof(
    fc.uint8Array({ maxLength: 3 }),
    fc.constantFrom(...['c3a9', 'f09f9880', 'f09f', 'eda080', 'efbbbf', 'efbfbd', 'f48fbfa9'].map(hex)),
  )

  it('is a well-formed string for any bytes, and is encoded as the same bytes', async () => {
    await fc.assert(
      fc.property(fc.array(piece, { maxLength: 60 }), (pieces) => {
        const bytes = Buffer.concat(pieces)
        const field = Buffer.concat([Buffer.of(bytes.length), bytes])
        const text = new FieldReader(field).shortstr()
        expect(hasLoneSurrogate(text)).toBe(false)
        const writer = new FieldWriter()
        writer.shortstr(text)
        expect(writer.take()).toEqual(field)
      }),
    )
  })

  it('keeps the characters between bytes that are not UTF-8', () => {
    expect(textOfBytes(hex('c3a9 2e e9 2e efbbbf'))).toBe('é.\u{10ffe9}.\ufeff')
  })
})

describe('a routing key that is not text', () => {
  async function bound(type: string, key: string) {
    const [channel, client, name] = [await openChannel(), await openRaw(), newName()]
    await channel.assertExchange(name, type)
    await channel.assertQueue(name)
    client.send(1, { name: 'queue.bind', queue: name, exchange: name, routingKey: key, noWait: true, arguments: {} })
    return { channel, client, name }
  }

  it.each([
    ['Latin-1', 'direct', '636166e9', '636166e9', ['636166e8', '636166c3a9', '636166efbfbd']],
    ['a binary id with NUL', 'direct', '00ff80fe0041', '00ff80fe0041', ['ff80fe41', '00']],
    ['a word of a pattern', 'topic', '2a 2e e9', 'ff 2e e9', ['ff 2e e8']],
  ])('%s matches its binding alone, and arrives unchanged', async (_, type, pattern, key, others) => {
    const { client, name } = await bound(type, textOfBytes(hex(pattern)))
    for (const each of [...others, key]) client.send(1, publish(name, textOfBytes(hex(each))), message())
    const { routingKey, messageCount } = await take(client, name)
    expect([bytesOfText(routingKey), messageCount]).toEqual([hex(key), 0])
  })

  it('works in CC and for dead letters, and is in x-death', async () => {
    const [first, copy, last] = [hex('e9'), hex('ea'), hex('eb')]
    const { channel, client, name } = await bound('direct', textOfBytes(last))
    const { queue } = await channel.assertQueue(newName(), {
      arguments: { 'x-message-ttl': 0, 'x-dead-letter-exchange': name, 'x-dead-letter-routing-key': last },
    })
    const binding = { queue, exchange: name, routingKey: textOfBytes(copy), noWait: true, arguments: {} }
    client.send(1, { name: 'queue.bind', ...binding })
    client.send(1, publish(name, textOfBytes(first)), message(writeProperties({ headers: { CC: [copy] } })))
    await eventually(async () => (await channel.checkQueue(name)).messageCount === 1)
    const { routingKey, content } = await take(client, name)
    expect(bytesOfText(routingKey)).toEqual(last)
    expect(readProperties(content!.properties).headers).toMatchObject({
      'x-death': [{ 'routing-keys': [first, copy] }],
    })
  })

  it('closes only its channel if its escapes are too long, and the error says why', async () => {
    const client = await openRaw()
    client.send(1, publish('amq.fanout', textOfBytes(Buffer.alloc(64, 0xff))), message())
    const replyText = expect.stringContaining('not UTF-8')
    expect(await client.next('channel.close')).toMatchObject({ replyCode: 406, replyText })
  })
})

describe('a number', () => {
  it('of the type L reaches amqplib, which knows only l, also in a list', async () => {
    const [channel, client, queue] = [await openChannel(), await openRaw(), newName()]
    await channel.assertQueue(queue)
    const properties = hex('2000 0000001b 014c 4c 0000000100000000 0162 41 00000009 4c 0000000080000000')
    client.send(1, publish('', queue), message(properties))
    expect((await nextOf(channel, queue)).properties.headers).toEqual({ L: 2 ** 32, b: [2 ** 31] })
  })

  it('of the type L that is negative keeps its type', async () => {
    const [channel, client, queue] = [await openChannel(), await openRaw(), newName()]
    await channel.assertQueue(queue)
    const properties = hex('2000 0000000b 0161 4c ffffffff00000000')
    client.send(1, publish('', queue), message(properties))
    expect((await take(client, queue)).content!.properties).toEqual(properties)
  })

  it.each([
    [-15, 1, -1.5],
    [-(2 ** 31), 0, -(2 ** 31)],
    [2 ** 31 - 1, 9, 2.147483647],
  ])('as the decimal %i with %i places is %d for the SDK', (digits, places, number) => {
    expect(headersOf({ list: [new Decimal(digits >>> 0, places)] })).toEqual({ list: [number] })
  })
})

describe('headers above frame_max', () => {
  it('are omitted, largest first, and stay in the stored message', async () => {
    const [client, raw] = [await sdk(), await openRaw()]
    const queue = client.queue(newName())
    await queue.declare()
    const headers = { small: 'kept', huge: 'x'.repeat(200_000), large: 'y'.repeat(100_000) }
    await queue.send('job', { headers })
    const { content, deliveryTag } = await take(raw, queue.name, false)
    expect(readProperties(content!.properties).headers).toEqual({
      ...{ small: 'kept', large: headers.large },
      ...{ 'x-omitted-headers': ['huge'], 'x-omitted-header-count': 1 },
    })
    raw.send(1, { name: 'basic.reject', deliveryTag, requeue: true })
    const [again] = await queue.receive({ waitMs: 10_000 })
    expect(again!.headers).toEqual(headers)
  })

  it('of a publisher with larger frames do not stop the consumer', async () => {
    const [channel, client, queue] = [await openChannel(), await openRaw({ frameMax: 4096 }), newName()]
    await channel.assertQueue(queue)
    channel.sendToQueue(queue, Buffer.from('first'), { headers: { trace: 'x'.repeat(5000) }, correlationId: '7' })
    await channel.waitForConfirms()
    const { content } = await take(client, queue)
    expect(String(content!.body)).toBe('first')
    expect(readProperties(content!.properties)).toMatchObject({
      correlationId: '7',
      headers: { 'x-omitted-headers': ['trace'] },
    })
  })

  it('fit into the smallest frame, however many there are and however long the other properties are', async () => {
    const texts = Object.entries(propertyTable).filter(([, type]) => type === 'shortstr')
    const others = { ...Object.fromEntries(texts.map(([name]) => [name, 'x'.repeat(255)])), timestamp: 1, priority: 1 }
    const size = { size: 'max' } as const
    const name = fc.string({ maxLength: 255, ...size })
    const table = fc.dictionary(name, fc.string({ maxLength: 300, ...size }), { maxKeys: 60, ...size })
    await fc.assert(
      fc.property(table, (headers) => {
        const fitted = fitHeaders(writeProperties({ ...others, headers }), 4076)
        expect(fitted.length).toBeLessThanOrEqual(4076)
        const { headers: found, ...rest } = readProperties(fitted)
        const { 'x-omitted-headers': _, 'x-omitted-header-count': count = 0, ...kept } = found!
        expect(rest).toEqual(others)
        expect(Object.entries(headers)).toEqual(expect.arrayContaining(Object.entries(kept)))
        expect(Object.keys(kept).length + Number(count)).toBe(Object.keys(headers).length)
      }),
      // Shrinking such large tables takes minutes.
      { endOnFailure: true },
    )
  })
})
