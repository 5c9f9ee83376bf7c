/** The conversion between Redis's fields and message bodies. */
import { expect, it } from 'vitest'
import { fieldsOf, hashOf, messageOfFields } from '../../../node/adapters/redis/mapping.ts'
import { decodeMessage, withProperties } from '../../../wire/message/message.ts'

it.each(['2', '\xff'])(
  'An entry that has gained properties keeps repeated names, and the name %j in its place',
  (name) => {
    const fields = ['b', '1', name, 'x', 'b', '3'].map((each) => Buffer.from(each, 'latin1'))
    const copy = withProperties(decodeMessage(messageOfFields(fields)).body, { correlationId: 'c' })
    expect(fieldsOf(copy).map((each) => Buffer.from(each))).toEqual(fields)
    expect([hashOf(copy.subarray(0, 2)), hashOf(copy.subarray(0, 7))]).toEqual([undefined, undefined])
  },
)
