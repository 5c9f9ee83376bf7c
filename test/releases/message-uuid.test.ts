/** SQS clients store message ids, and get them from nodes of different releases. */
import { expect, test } from 'vitest'
import { COPY_HASHES, messageUuid, publishUuid } from '../../wire/model/message-uuid.ts'
import { fc } from '../support/property.ts'
import { importReleased } from './released.ts'

test.each<[[string, number, number, number?], string, string]>([
  [['', 0, 0], '00000000-0000-4000-8000-000000000000', '40000000-0000-4000-8000-000000000000'],
  [['k3x9', 4096, 1], '71e90000-0000-4008-8000-000000000001', '31e90000-0000-4008-8000-000000000001'],
  [['k3x9', 4096, 1, 0], 'f1e90000-0000-4008-8000-000000000001', '31e90000-0000-4008-8000-000000000001'],
  [
    ['ü-prefix', 2 ** 40 + 5, 2 ** 33 - 1, 2 ** 20 - 1],
    'c8830008-0000-4000-80bf-ffffffffffff',
    '08830008-0000-4000-80a0-0001ffffffff',
  ],
  [['k3x9', 7, 2 ** 33, 9], '71e90000-0000-4000-80e0-000200000000', '31e90000-0000-4000-80e0-000200000000'],
  [['k3x9', 2 ** 53 - 1, 2 ** 53 - 1], '71e9ffff-ffff-4fff-bfff-ffffffffffff', '31e9ffff-ffff-4fff-bfff-ffffffffffff'],
])('the UUIDs of %j are those that release 0.6.0 gave', ([prefix, session, sequence, copy], message, publish) => {
  expect(messageUuid(prefix, session, sequence, copy)).toBe(message)
  expect(publishUuid(prefix, session, sequence)).toBe(publish)
})

test('the UUIDs of messages are those of the previous release', async () => {
  const released = await importReleased('wire/model/message-uuid.js')
  const part = fc.oneof(fc.nat(), fc.maxSafeNat())
  const copy = fc.option(fc.nat(COPY_HASHES - 1), { nil: undefined })
  await fc.assert(
    fc.property(fc.string(), part, part, copy, (prefix, session, sequence, hash) => {
      const args = [prefix, session, sequence, hash] as const
      expect(messageUuid(...args)).toBe(released.messageUuid(...args))
      expect(publishUuid(args[0], args[1], args[2])).toBe(released.publishUuid(...args))
    }),
  )
})
