// @needs nothing
import { describe, expect, it } from 'vitest'
import { RawClient } from '../../../client/raw/raw-client.ts'
import { noProperties, readProperties, writeProperties } from '../../../node/adapters/amqp/codec/properties.ts'
import { Decimal, type Properties, type Table, type Value } from '../../../node/adapters/amqp/codec/types.ts'
import { contentOf, messageOf } from '../../../node/adapters/amqp/mapping/message.ts'
import { TestMesh } from '../../../node/testing/index.ts'
import type { DeadLetterNotice } from '../../../wire/frames/deliver.ts'
import { encodeMessage, type MessageProperties } from '../../../wire/message/message.ts'
import { queueDestination } from '../../../wire/model/destination.ts'
import { fc } from '../../support/property.ts'
import { root } from './root-host.ts'

const body = Buffer.from('{"id":1}')

/** Converts a message for an AMQP consumer. */
function delivered(message: Uint8Array, deaths?: readonly DeadLetterNotice[]) {
  const { properties, body } = contentOf(root, {
    id: 'm-1',
    row: { message, topic: 'key', wallMs: 1_700_000_000_999, deaths },
  })
  return { ...readProperties(properties), body: Buffer.from(body), bytes: Buffer.from(properties) }
}

/** Converts an AMQP message for an SDK consumer. */
async function received(properties: Properties, bytes: Uint8Array = body) {
  await using mesh = await TestMesh.start()
  const client = await mesh.connect({ logger: false })
  await client.queue('q').declare()
  const message = messageOf(root, { properties: writeProperties(properties), body: bytes })
  await RawClient.of(client).send(queueDestination('q'), message)
  return (await client.queue('q').receive())[0]!
}

const { letrec } = fc
const text = fc.string({ unit: 'grapheme', maxLength: 20 })
const { value } = letrec<{ value: Value }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    ...[fc.boolean(), fc.integer(), fc.double(), fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n), text, fc.constant(null)],
    fc.uint8Array({ maxLength: 9 }),
    fc.date({ min: new Date(0), noInvalidDate: true }),
    fc.tuple(fc.nat(), fc.nat(20)).map(([digits, places]) => new Decimal(digits, places)),
    fc.array(tie('value'), { maxLength: 3 }),
    fc.dictionary(text, tie('value'), { maxKeys: 3 }),
  ),
}))
const properties: fc.Arbitrary<Properties> = fc.record(
  {
    ...{ contentType: text, contentEncoding: text, correlationId: text, replyTo: text, messageId: text, type: text },
    ...{ headers: fc.dictionary(text, value), priority: fc.nat(255), deliveryMode: fc.nat(255), timestamp: fc.nat() },
  },
  { requiredKeys: [] },
)

describe('a message from AMQP', () => {
  it('reaches AMQP clients with the same bytes, for any properties and body', async () => {
    const isSame = (sent: Properties, bytes: Uint8Array) => {
      const encoded = writeProperties(sent)
      const content = contentOf(root, {
        id: 'm-1',
        row: { topic: 'key', wallMs: 0, message: messageOf(root, { properties: encoded, body: bytes }) },
      })
      expect([Buffer.from(content.properties), Buffer.from(content.body)]).toEqual([encoded, Buffer.from(bytes)])
    }
    await fc.assert(fc.property(properties, fc.uint8Array(), isSame))
  })

  it('has no properties if its publisher gave none', () => {
    const { properties } = contentOf(root, {
      id: 'm',
      row: { topic: 'key', wallMs: 0, message: messageOf(root, { properties: noProperties, body }) },
    })
    expect([...properties]).toEqual([0, 0])
  })

  it('is a value for the SDK, with its headers', async () => {
    const at = new Date(1_000_000_000_000)
    const headers = { tenant: 'acme', price: new Decimal(1999, 2), at, list: [1, { deep: null }], large: 2n ** 62n }
    const sent = {
      contentType: 'application/json',
      contentEncoding: 'UTF-8',
      headers,
      correlationId: 'c',
      replyTo: 'r',
    }
    expect(await received({ ...sent, deliveryMode: 2 })).toMatchObject({
      ...{ body: { id: 1 }, contentType: 'application/json', correlationId: 'c', replyTo: 'r' },
      headers: { ...headers, price: 19.99 },
    })
  })

  it('is bytes for the SDK if it is compressed or has no content type', async () => {
    for (const sent of [{}, { contentType: 'application/json', contentEncoding: 'gzip' }]) {
      expect(await received(sent)).toMatchObject({ body: Buffer.from(body), headers: {} })
    }
  })
})

describe('a message from the SDK', () => {
  it.each<[string, unknown, string | undefined, string]>([
    [
      'an object',
      { id: 1, at: new Date(0), by: Buffer.from('a') },
      'application/json',
      '{"id":1,"at":"1970-01-01T00:00:00.000Z","by":"YQ=="}',
    ],
    ['a Map', new Map([['a', 2n ** 64n]]), 'application/json', '{"a":"18446744073709551616"}'],
    ['undefined', undefined, 'application/json', 'null'],
    ['a text', 'żółw', 'text/plain', 'żółw'],
    ['bytes', Buffer.from('raw'), undefined, 'raw'],
  ])('whose body is %s has bytes and a content type for AMQP clients', (_, sent, contentType, bytes) => {
    const got = delivered(encodeMessage(sent, undefined))
    expect({ type: got.contentType, body: got.body.toString() }).toEqual({ type: contentType, body: bytes })
  })

  it('has its headers and ids', () => {
    const headers = {
      tenant: 'acme',
      count: 2,
      tags: new Set(['a']),
      before: new Date(-1),
      ['n'.repeat(256)]: 1,
      none: undefined,
    }
    const sent = { headers, correlationId: 'c', replyTo: 'r'.repeat(256), contentType: 'image/png' }
    const { body, bytes, ...got } = delivered(encodeMessage(Buffer.from('png'), sent))
    expect(got).toEqual({
      ...{ contentType: 'image/png', correlationId: 'c', messageId: 'm-1', timestamp: 1_700_000_000 },
      headers: { tenant: 'acme', count: 2, tags: ['a'], before: '1969-12-31T23:59:59.999Z', none: null },
    })
  })

  it('is converted for any contents', async () => {
    const anything = fc.anything({
      withBigInt: true,
      withDate: true,
      withMap: true,
      withSet: true,
      withTypedArray: true,
    })
    const arrives = (sent: unknown, headers: Record<string, unknown>) => {
      let message: Uint8Array
      try {
        message = encodeMessage(sent, { headers })
      } catch {
        return
      }
      expect(delivered(message)).toMatchObject({ messageId: 'm-1' })
    }
    await fc.assert(fc.property(anything, fc.dictionary(fc.string(), anything), arrives))
    for (const spoiled of [
      Uint8Array.of(0, 0xd9),
      Uint8Array.of(1, 1, 0, 0, 0, 5, 1),
      encodeMessage(1, 'a' as MessageProperties),
    ]) {
      expect(delivered(spoiled)).toMatchObject({ messageId: 'm-1' })
    }
  })
})

describe('a dead letter', () => {
  const death = {
    queue: 'work',
    reason: 'rejected',
    attempts: 1,
    wallMs: 5_000,
    count: 2,
    topic: 'created',
    exchange: 'shop',
  } as const
  const row: Table = {
    count: 2,
    exchange: 'shop',
    queue: 'work',
    reason: 'rejected',
    'routing-keys': ['created'],
    time: new Date(5_000),
  }
  const first = { 'x-first-death-exchange': 'shop', 'x-first-death-queue': 'work', 'x-first-death-reason': 'rejected' }
  const last = { 'x-last-death-exchange': 'shop', 'x-last-death-queue': 'work', 'x-last-death-reason': 'rejected' }

  it('has its dead-letter history, and no expiration', () => {
    const sent = writeProperties({ headers: { tenant: 'acme' }, expiration: '60000', messageId: '7' })
    const deaths = [
      death,
      {
        queue: 'pause%20b',
        reason: 'expired',
        attempts: 0,
        wallMs: 9_000,
        firstWallMs: 1_000,
        topic: 'a.b',
        isFirst: true,
        count: 1,
      },
    ] as const
    const { bytes, body: _, ...got } = delivered(messageOf(root, { properties: sent, body }), deaths)
    const oldest = { exchange: 'amq.topic', queue: 'pause b', reason: 'expired' }
    expect(got).toEqual({
      messageId: '7',
      headers: expect.objectContaining({ tenant: 'acme', 'x-first-death-queue': 'pause b', ...last }),
    })
    expect(got.headers!['x-death']).toMatchObject([
      row,
      { ...oldest, 'original-expiration': '60000', time: new Date(1_000) },
    ])
  })

  it('keeps its counts if a client republishes it with its headers', () => {
    const other = { ...row, queue: 'other' }
    const headers = {
      'x-death': [{ ...row, count: 5, time: new Date(0) }, other],
      ...first,
      'x-last-death-queue': 'other',
    }
    const got = delivered(messageOf(root, { properties: writeProperties({ headers }), body }), [death])
    expect(got.headers).toEqual({ ...first, ...last, 'x-death': [{ ...row, count: 7, time: new Date(0) }, other] })
  })
})
