/** SCRAM with the example of RFC 7677, section 3. */
import { expect, it } from 'vitest'
import { deriveVerifiers, ScramExchange, unmatchableVerifier, verifierIn } from '../../node/auth/scram.ts'
import { SCRAM_VERIFIERS } from '../../wire/model/permissions/credentials.ts'

const SALT = 'W22ZaJ0SNY7soEsUEjb6gQ=='
const [CLIENT_NONCE, SERVER_NONCE] = ['rOprNGfwEbeRWgbNEkqO', '%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0']
const FIRST = `n,,n=user,r=${CLIENT_NONCE}`
const FINAL = `c=biws,r=${CLIENT_NONCE}${SERVER_NONCE},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=`
const stored = await deriveVerifiers('pencil', Buffer.from(SALT, 'base64'))

const begin = (message = FIRST, nonce = SERVER_NONCE) =>
  new ScramExchange('sha256', message, () => verifierIn(stored, 'sha256'), nonce)

it("answers with the RFC's messages", () => {
  expect(begin().challenge).toBe(`r=${CLIENT_NONCE}${SERVER_NONCE},s=${SALT},i=4096`)
  expect(begin().finish(FINAL)).toBe('v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=')
  expect(stored).toMatch(SCRAM_VERIFIERS)
})

it('rejects a wrong proof, a replayed one, and a changed header', () => {
  const finals = [FINAL.replace('p=d', 'p=e'), FINAL.slice(0, -8), FINAL.replace('biws', 'eSws'), '']
  expect(finals.map((message) => begin().finish(message))).toEqual(finals.map(() => undefined))
  expect([begin(FIRST, 'another').finish(FINAL), begin(FIRST.replace('n,,', 'y,,')).finish(FINAL)]).toEqual([
    undefined,
    undefined,
  ])
})

it.each(['', 'p=tls-unique,,n=user,r=a', 'n,a=other,n=user,r=a', 'n,,n=a=b,r=a', 'n,,m=x,n=user,r=a', 'n,,n=user,r='])(
  'rejects the first message %j',
  (message) => expect(() => begin(message)).toThrow('malformed'),
)

it('decodes the escapes in a name, and ignores extensions', () => {
  expect(begin('n,,n=a=2Cb=3D2C,r=a,tokenauth=false').user).toBe('a,b=2C')
})

it('shows the same salt each time for a user without verifiers', () => {
  const [first, again, other] = ['ann', 'ann', 'bob'].map((user) =>
    unmatchableVerifier('sha256', 'key', user).salt.toString('hex'),
  )
  expect([first === again, first === other, first!.length]).toEqual([true, false, 32])
})
