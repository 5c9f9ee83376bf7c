import { expect, it } from 'vitest'
import { readProperties } from '../../../node/adapters/amqp/codec/properties.ts'
import { contentOf } from '../../../node/adapters/amqp/mapping/message.ts'
import { jsonOf } from '../../../node/adapters/shared/json.ts'
import { largeJsonOf } from '../../../node/adapters/shared/large-json.ts'
import { decodeBody, encodeMessage } from '../../../wire/message/message.ts'
import { fc } from '../../support/property.ts'
import { root } from '../amqp/root-host.ts'

const padding = 'x'.repeat(256 * 1024)
const bodyOf = (value: unknown) => encodeMessage([value, padding], undefined).subarray(1)

it('a large body becomes the same JSON as a decoded one', async () => {
  const scalars = [fc.double(), fc.integer(), fc.boolean(), fc.string({ unit: 'binary' }), fc.string(), fc.uint8Array()]
  const values = [...scalars, fc.constantFrom(null, '\ud800', -1, 200, -200, 70_000, 'ü'.repeat(200))]
  const key = fc.string({ unit: 'binary' }).filter((name) => name !== '__proto__')
  const property = fc.property(fc.anything({ key, values }), (value) => {
    const body = bodyOf(value)
    expect(Buffer.from(largeJsonOf(body)!).equals(Buffer.from(jsonOf(decodeBody(body))))).toBe(true)
  })
  await fc.assert(property, { numRuns: 100 })
})

it('a body that is malformed is left to the decoder', () => {
  expect(largeJsonOf(bodyOf(1).subarray(0, -1))).toBeUndefined()
  expect(largeJsonOf(Buffer.concat([bodyOf(1), Buffer.of(1)]))).toBeUndefined()
})

it.each([[Array(100_000).fill({})], [[new Date(0), new Set([1]), padding]]])(
  'clients of AMQP get it as JSON',
  (value) => {
    const message = encodeMessage(value, { headers: { a: 'b' } })
    const { body, properties } = contentOf(root, { id: '1', row: { message, topic: 't', wallMs: 0 } })
    expect(Buffer.from(body).equals(Buffer.from(jsonOf(value)))).toBe(true)
    expect(readProperties(properties)).toMatchObject({ contentType: 'application/json', headers: { a: 'b' } })
  },
)
