/** The verification of providers' tokens and the cache of their keys, against a provider on loopback, in virtual time. */
import { generateKeyPairSync } from 'node:crypto'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { ServerResponse } from 'node:http'
import { createServer, globalAgent } from 'node:https'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { fetchDocument } from '../../node/auth/fetch-document.ts'
import { InvalidToken, Issuers, TOKEN_CHARS_MAX } from '../../node/auth/issuers.ts'
import { parseNodeOptions } from '../../node/config/config.ts'
import type { IssuerOptions } from '../../node/config/options.ts'
import { silentLogger } from '../../node/logging/logger.ts'
import { TestClock } from '../../node/testing/test-clock.ts'
import { TestAuthority } from '../support/certificates.ts'
import { eventually } from '../support/eventually.ts'
import { IdentityProvider, newKey } from '../support/identity-provider.ts'
import { realDiskFolder } from '../support/place.ts'

const authority = new TestAuthority()
const unavailable = { code: 'NoQuorum', retryable: true, outcome: 'not-applied' }

function open(provider: IdentityProvider, more: Partial<IssuerOptions> = {}) {
  const clock = new TestClock()
  const problems: string[] = []
  const logger = { ...silentLogger, warn: (_: string, { problem } = { problem: '' }) => void problems.push(problem) }
  const ports = { clock, logger, fetchDocument, wallNow: Date.now }
  const issuers = new Issuers({ corp: { ...provider.issuers.corp, ...more } }, ports)
  onTestFinished(() => issuers.stop())
  issuers.start()
  const fetches = () => provider.requests.filter(({ url }) => url!.endsWith('/keys')).length
  return { clock, issuers, problems, fetches, verify: (token: string) => issuers.verify(token, '127.0.0.1') }
}

async function started() {
  const provider = await IdentityProvider.start()
  const scene = open(provider)
  await scene.verify(provider.token())
  return { provider, ...scene }
}

describe('a token', () => {
  it('yields its identity, with RSA too, and with one of several audiences', async () => {
    const provider = await IdentityProvider.start()
    provider.keys.push(newKey('RS256'))
    const { verify } = open(provider, { audience: ['other', 'meshmq'] })
    const claims = { aud: ['account', 'meshmq'], exp: 4_000_000_000, groups: ['ops'] }
    const token = provider.token(claims, { key: provider.keys[1]!, header: { typ: 'application/at+jwt' } })
    expect(await verify(token)).toMatchObject({ issuer: 'corp', subject: 'ann', expiresAtMs: 4e12, claims })
  })

  it.each<[string, (provider: IdentityProvider) => string, RegExp]>([
    ['no signature', (p) => p.token({}, { header: { alg: 'none' } }), /algorithm "none"/],
    ['the public key as a secret', (p) => p.token({}, { header: { alg: 'HS256' } }), /algorithm "HS256"/],
    ['a foreign signature', (p) => p.token({}, { key: { ...newKey(), kid: p.keys[0]!.kid } }), /signature/],
    ['another audience', (p) => p.token({ aud: 'other' }), /"aud" is "other", but .* is "meshmq"/],
    ['another audience, and expired', (p) => p.token({ aud: 'other' }, { seconds: -99 }), /"aud"/],
    ['no audience', (p) => p.token({ aud: undefined }), /"aud"/],
    ['no expiry', (p) => p.token({ exp: undefined }), /"exp"/],
    ['an expiry that is text', (p) => p.token({ exp: '4000000000' }), /"exp"/],
    ['an endless expiry', (p) => p.token({ exp: 1e308 }), /"exp"/],
    ['a start in the future', (p) => p.token({ nbf: Date.now() / 1000 + 3600 }), /"nbf"/],
    ['another purpose', (p) => p.token({}, { header: { typ: 'logout+jwt' } }), /type/],
    ['an unknown critical header', (p) => p.token({}, { header: { crit: ['x'], x: 1 } }), /"x"/],
    ['a broken header', (p) => p.token().replace(/^[^.]+/, 'bm8'), /Header/],
    ['too many characters', (p) => p.token({ pad: 'x'.repeat(TOKEN_CHARS_MAX) }), /more than 11264/],
  ])('is refused with %s, without a fetch', async (_, tokenOf, reason) => {
    const { provider, issuers, verify, fetches } = await started()
    const token = tokenOf(provider)
    expect(issuers.handles(token)).toBe(true)
    const error = await verify(token).catch((thrown) => thrown)
    expect(error).toBeInstanceOf(InvalidToken)
    expect(error.message).toMatch(reason)
    expect(fetches()).toBe(1)
  })

  it('of Cognito has its audience in client_id, unless it has an aud or is no access token', async () => {
    const { provider, verify } = await started()
    const access = { aud: undefined, client_id: 'meshmq', token_use: 'access' }
    expect(await verify(provider.token(access))).toMatchObject({ subject: 'ann' })
    await expect(verify(provider.token({ ...access, client_id: 'wiki' }))).rejects.toThrow('"client_id" is "wiki"')
    await expect(verify(provider.token({ ...access, aud: 'wiki' }))).rejects.toThrow('"aud" is "wiki"')
    await expect(verify(provider.token({ ...access, token_use: undefined }))).rejects.toThrow('"aud" is missing')
  })

  it('supplies no key and no address', async () => {
    const { provider, verify } = await started()
    const other = await IdentityProvider.start()
    const key = other.keys[0]!
    const header = { jku: `${other.url}/keys`, x5u: other.url, jwk: key.publicKey.export({ format: 'jwk' }) }
    await expect(verify(provider.token({}, { key, header }))).rejects.toBeInstanceOf(InvalidToken)
    expect(other.requests).toEqual([])
  })

  it('is left to the other checks if it is malformed or of another issuer', async () => {
    const { provider, issuers, verify } = await started()
    const foreign = provider.token({ iss: `${provider.url}/` })
    for (const text of ['', 'a.b.c', '..', 'e30.bnVsbA.', foreign])
      expect([issuers.handles(text), await verify(text)]).toEqual([false, undefined])
    expect(issuers.whyUnknown(foreign)).toContain(`${provider.url}/`)
  })
})

describe('the keys', () => {
  it('may be listed twice, or share an id', async () => {
    const provider = await IdentityProvider.start()
    const [first, second, foreign] = [newKey(), newKey(), newKey()].map((key) => ({ ...key, kid: 'same' }))
    provider.keys = [first!, first!, second!]
    const { verify } = open(provider)
    for (const key of [first!, second!]) {
      expect(await verify(provider.token({}, { key, seconds: -99 }))).toMatchObject({ subject: 'ann' })
      await expect(verify(provider.token({ exp: undefined }, { key }))).rejects.toThrow('"exp"')
      await expect(verify(provider.token({ aud: 'other' }, { key }))).rejects.toThrow('"aud"')
    }
    await expect(verify(provider.token({}, { key: foreign! }))).rejects.toThrow('signature')
  })

  it('cause a warning while none of them is usable', async () => {
    const provider = await IdentityProvider.start()
    const { publicKey, privateKey } = provider.keys[0]!
    const short = generateKeyPairSync('rsa', { modulusLength: 1024 }).publicKey
    const [own, ...others] = [publicKey, privateKey, short].map((key) => key.export({ format: 'jwk' }))
    const unusable = [{ ...own, use: 'enc' }, { ...own, x: 'AA' }, { kty: 'oct', k: 'AA' }, ...others]
    let keys: object[] = unusable
    provider.misbehave = (response) => response.end(JSON.stringify({ keys }))
    const { clock, issuers, problems } = open(provider, { jwksUrl: `${provider.url}/keys` })
    await eventually(() => expect(issuers.warnings()).toEqual([expect.stringContaining('no key of the issuer corp')]))
    expect([issuers.status()[0]!.isFailing, problems]).toEqual([true, [expect.stringContaining('signing key')]])
    keys = [...unusable, own!]
    await clock.advance(30_000)
    await eventually(() => expect(issuers.warnings()).toEqual([]))
  })

  it('follow a rotation at once, and a withdrawn key ends even a cached token', async () => {
    const { provider, clock, verify } = await started()
    const old = provider.token()
    await verify(old)
    provider.keys = [newKey()]
    await verify(provider.token())
    await expect(verify(old)).rejects.toMatchObject(unavailable)
    await clock.advance(30_000)
    await expect(verify(old)).rejects.toBeInstanceOf(InvalidToken)
  })

  it('follow a rotation just after the periodic refresh', async () => {
    const { provider, clock, verify } = await started()
    provider.keys = [newKey()]
    await clock.advance(600_000)
    await verify(provider.token())
    provider.keys = [newKey()]
    await expect(verify(provider.token())).resolves.toMatchObject({ subject: 'ann' })
  })

  it('are refreshed every ten minutes, and stay while the provider is down', async () => {
    const { provider, clock, issuers, verify } = await started()
    provider.misbehave = (response) => response.writeHead(500).end()
    await clock.advance(599_999)
    expect(provider.requests).toHaveLength(2)
    await clock.advance(1)
    await eventually(() => expect(issuers.warnings()).toEqual([expect.stringContaining('last keys stay in use')]))
    await verify(provider.token())
    await expect(verify(provider.token({}, { key: newKey() }))).rejects.toMatchObject(unavailable)
    provider.misbehave = undefined
    await clock.advance(30_000)
    await eventually(() => expect(issuers.status()).toEqual([{ name: 'corp', isFailing: false }]))
  })

  it('are fetched once for a flood of wrong tokens, which does not keep out other addresses', async () => {
    const { provider, issuers, verify, fetches } = await started()
    const key = newKey()
    const wrong = (kid: string) => verify(provider.token({}, { key: { ...key, kid } })).catch((error) => error)
    for (let i = 0; i < 50; i++) await wrong(`unknown-${i}`)
    expect(fetches()).toBe(2)
    // Several checks run at a time and end in any order, so the test looks at the order in which they begin.
    const checks = vi.spyOn(crypto.subtle, 'verify')
    onTestFinished(() => checks.mockRestore())
    const token = provider.token({ sub: 'bob' })
    const flood = Array.from({ length: 250 }, () => wrong(provider.keys[0]!.kid))
    await issuers.verify(token, '127.0.0.2')
    const isRight = checks.mock.calls.map(([, , , signed]) => token.startsWith(new TextDecoder().decode(signed)))
    expect(isRight.slice(0, 12)).toContain(true)
    await Promise.all(flood)
  })

  it('verify one token once for many logins together', async () => {
    const { provider, verify } = await started()
    const token = provider.token()
    expect(new Set(await Promise.all(Array.from({ length: 1_000 }, () => verify(token)))).size).toBe(1)
  })
})

describe('a provider', () => {
  const json = (value: unknown) => (response: ServerResponse) => response.end(JSON.stringify(value))

  it.each<[string, (provider: IdentityProvider) => (response: ServerResponse) => unknown, RegExp]>([
    ['redirects', (p) => (response) => response.writeHead(302, { location: `${p.url}/keys` }).end(), /status 302/],
    ['sends too much', () => (response) => response.end(Buffer.alloc(2 << 20, ' ')), /longer than/],
    ['sends a page', () => (response) => response.end('<html>'), /not JSON/],
    ['breaks off', () => (response) => response.write('{', () => response.destroy()), /aborted|hang up/],
    ['sends null', () => json(null), /the issuer is undefined/],
    ['is another issuer', (p) => json({ issuer: `${p.url}2`, jwks_uri: `${p.url}/keys` }), /the issuer is/],
    ['names no web address', (p) => json({ issuer: p.url, jwks_uri: 'data:,' }), /jwks_uri must/],
    ['has no keys', (p) => json({ issuer: p.url, jwks_uri: `${p.url}/keys`, keys: [] }), /no keys/],
    ['has wrong keys', (p) => json({ issuer: p.url, jwks_uri: `${p.url}/keys`, keys: [1] }), /malformed/],
  ])('that %s is logged once, and logins can be retried', async (_, answer, problem) => {
    const provider = await IdentityProvider.start()
    provider.misbehave = answer(provider)
    const { verify, problems } = open(provider)
    for (let i = 0; i < 20; i++) await expect(verify(provider.token())).rejects.toMatchObject(unavailable)
    expect(problems).toEqual([expect.stringMatching(problem)])
    // One attempt at the start and one for the logins, of up to two documents each.
    expect(provider.requests.length).toBeLessThanOrEqual(4)
  })

  it.each<[string, (response: ServerResponse) => unknown]>([
    ['hangs', () => {}],
    ['hangs after its headers', (response) => response.write('{')],
    ['switches protocols', (response) => response.writeHead(101, { connection: 'upgrade', upgrade: 'other' }).end()],
  ])('that %s delays a login by three seconds', async (_, answer) => {
    const provider = await IdentityProvider.start()
    provider.misbehave = answer
    const { clock, verify, problems } = open(provider)
    const login = verify(provider.token()).catch((error) => error)
    await eventually(() => expect(provider.requests).toHaveLength(1))
    await clock.advance(3_000)
    expect(await login).toMatchObject(unavailable)
    await clock.advance(7_000)
    await eventually(() => expect(problems).toEqual([expect.stringContaining('no answer within 10000 ms')]))
  })

  it('gets the current token of tokenFile, and an origin that its discovery names does not', async () => {
    const [provider, other] = [await IdentityProvider.start(), await IdentityProvider.start()]
    provider.misbehave = json({ issuer: provider.url, jwks_uri: `${other.url}/keys` })
    const folder = realDiskFolder()
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const tokenFile = path.join(folder, 'token')
    writeFileSync(tokenFile, 'first\n')
    const { clock, verify } = open(provider, { tokenFile })
    await verify(provider.token({}, { key: other.keys[0]! }))
    writeFileSync(tokenFile, 'second\n')
    await clock.advance(600_000)
    await eventually(() => expect(other.requests).toHaveLength(2))
    const sent = ({ requests }: IdentityProvider) => requests.map(({ headers }) => headers.authorization)
    expect([...sent(provider), ...sent(other)]).toEqual(['Bearer first', 'Bearer second', undefined, undefined])
  })

  it('with a private CA needs caFile, is reached through the global agent, and with jwksUrl there is no discovery', async () => {
    const provider = await IdentityProvider.start()
    const { cert, key, ca } = await authority.sign()
    const keys = json(provider.document(`${provider.url}/keys`))
    const server = createServer({ cert: readFileSync(cert), key: readFileSync(key) }, (_, response) => keys(response))
    await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
    onTestFinished(() => void server.close())
    const jwksUrl = `https://127.0.0.1:${(server.address() as AddressInfo).port}/keys`
    await expect(open(provider, { jwksUrl }).verify(provider.token())).rejects.toMatchObject(unavailable)
    // Node.js sends only the requests of its global agent through the proxy of HTTPS_PROXY.
    const connections = vi.spyOn(globalAgent, 'createConnection')
    onTestFinished(() => connections.mockRestore())
    await open(provider, { jwksUrl, caFile: ca }).verify(provider.token())
    expect(connections).toHaveBeenCalledOnce()
    expect(provider.requests).toEqual([])
  })
})

it.each<[object, RegExp]>([
  [{ corp: { url: 'http://login.example', audience: 'a' } }, /issuers.corp.url: must be an https URL/],
  [{ corp: { url: 'x', audience: 'a', jwksUrl: 'https://u:p@login.example' } }, /issuers.corp.jwksUrl: must be/],
  [{ corp: { url: 'https://login.example' } }, /issuers.corp.audience: must be/],
  [{ corp: { url: 'https://login.example', audience: 'a', jwksUri: '' } }, /issuers.corp.jwksUri.*jwksUrl/],
  [{ certificate: { url: 'https://login.example', audience: 'a' } }, /reserved/],
  [{ 'a:b': { url: 'https://login.example', audience: 'a' } }, /the name of an issuer/],
  [{ a: { url: 'https://login.example', audience: 'a' }, b: { url: 'https://login.example', audience: 'b' } }, /same/],
])('the option %j is refused', (issuers, message) => {
  const options = { id: 'n', listen: '127.0.0.1:0', dataDir: '/', cluster: { n: 'ws://127.0.0.1:0' }, issuers }
  expect(() => parseNodeOptions(options)).toThrow(message)
})
