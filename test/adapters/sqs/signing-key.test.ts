/** The key that signs the envelopes of SNS. */
import { hash } from 'node:crypto'
import { expect, it } from 'vitest'
import { certificateOf } from '../../../node/adapters/sqs/topics/certificate.ts'
import { deriveSigningKey } from '../../../node/adapters/sqs/topics/signing-key.ts'

it('A secret gives its own key, and the same certificate in every release', async () => {
  const [key, other] = [await deriveSigningKey('one'), await deriveSigningKey('two')]
  expect([key.asymmetricKeyDetails!.modulusLength, key.equals(other)]).toEqual([2048, false])
  expect(hash('sha256', certificateOf(key))).toBe('63a013fbe4e67b6dcb12eec9cedc2d36cad450c6a4b5a6253317fffbe5d8dc1f')
})
