/** Release 0.1.0 encoded messages with msgpackr, and queues may still hold them. Its SDK wrote these bytes. */
import { expect, it } from 'vitest'
import { decodeBody, decodeMessage } from '../../wire/message/message.ts'

const order = { id: 7, price: -1.5, tags: ['ü', null, true], big: 2 ** 40 }
const properties = { headers: { tenant: 'acme' }, correlationId: 'c-1' }

it.each([
  ['an object', 'AN4ABKJpZAelcHJpY2XLv/gAAAAAAACkdGFnc5Oiw7zAw6NiaWfLQnAAAAAAAAA=', order, undefined],
  ['undefined', 'ANQAAA==', undefined, undefined],
  ['an undefined field', 'AN4AAadtaXNzaW5n1AAA', { missing: undefined }, undefined],
  ['bytes', 'AMQCAP8=', Buffer.from([0, 255]), undefined],
  ['a date', 'ANf/dzWUAAAAAAE=', new Date(1_500), undefined],
  ['a Map', 'AIGhYQE=', { a: 1 }, undefined],
  ['a BigInt', 'ANMAAAAAAAAABQ==', 5, undefined],
  ['properties', 'ASwAAADeAAKnaGVhZGVyc94AAaZ0ZW5hbnSkYWNtZa1jb3JyZWxhdGlvbklko2MtMaR0ZXh0', 'text', properties],
  ['null as properties', 'AQEAAADAAQ==', 1, undefined],
  ['false as properties', 'AQEAAADCAQ==', 1, undefined],
  ['0 as properties', 'AQEAAAAAAQ==', 1, undefined],
  ['an empty string as properties', 'AQEAAACgAQ==', 1, undefined],
  ['a string as headers', 'AREAAADeAAGnaGVhZGVyc6VwbGFpbgE=', 1, { headers: 'plain' }],
])('reads a message of release 0.1.0 with %s', (_, stored, body, properties) => {
  const message = decodeMessage(Buffer.from(stored, 'base64'))
  expect([decodeBody(message.body), message.properties]).toStrictEqual([body, properties])
})
