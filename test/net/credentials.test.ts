import 'reflect-metadata'
import { KeyObject } from 'node:crypto'
import { X509CertificateGenerator } from '@peculiar/x509'
import { expect, test } from 'vitest'
import { checkCredentials } from '../../node/net/tls/credentials.ts'

type Keys = CryptoKeyPair

const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
const makeKeys = () => crypto.subtle.generateKey(algorithm, true, ['sign', 'verify'])

test('CAs that have signed each other are refused if the node trusts neither of them', async () => {
  const [one, other, node, stranger] = await Promise.all([makeKeys(), makeKeys(), makeKeys(), makeKeys()])
  const sign = async (subject: string, { publicKey }: Keys, issuer: string, { privateKey: signingKey }: Keys) => {
    const names = { subject: `CN=${subject}`, issuer: `CN=${issuer}` }
    const made = await X509CertificateGenerator.create({ ...names, publicKey, signingKey, signingAlgorithm: algorithm })
    return `${made.toString('pem')}\n`
  }
  const leaf = await sign('node', node, 'one', one)
  const cert = leaf + (await sign('one', one, 'other', other)) + (await sign('other', other, 'one', one))
  const key = String(KeyObject.from(node.privateKey).export({ type: 'pkcs8', format: 'pem' }))
  const files = { cert: 'node.pem', key: 'key.pem', ca: 'ca.pem', plain: 'refuse' } as const
  const check = (ca: string) => () => checkCredentials(files, { cert, key, ca })
  expect(check(await sign('stranger', stranger, 'stranger', stranger))).toThrow('no CA in ca.pem has signed')
  expect(check(await sign('other', other, 'other', other))).not.toThrow()
})
