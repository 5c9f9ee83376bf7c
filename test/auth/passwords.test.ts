import { createHash } from 'node:crypto'
import { expect, it } from 'vitest'
import { isPassword, wrapDigest } from '../../node/auth/passwords.ts'
import { WRAPPED_PASSWORD_HASH } from '../../wire/model/permissions/credentials.ts'

it('accepts the password of a wrapped digest byte for byte, and not the digest itself', async () => {
  // NFKC would turn the ligature into two letters, which the other system did not.
  const password = '\ufb01ne'
  const salt = Buffer.of(0, 255, 36, 7)
  const digest = createHash('sha512').update(salt).update(password).digest()
  const stored = await wrapDigest('ann', { algorithm: 'sha512', salt, digest })
  expect(stored).toMatch(WRAPPED_PASSWORD_HASH)
  const attempts = [password, 'fine', digest.toString('latin1')]
  expect(await Promise.all(attempts.map((each) => isPassword(each, stored)))).toEqual([true, false, false])
})
