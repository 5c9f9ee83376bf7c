/** A small OpenID provider on loopback. It signs tokens without jose, so that a test can also make invalid ones. */
import { createHmac, generateKeyPairSync, type KeyObject, randomUUID, sign } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { closeAfterTest } from './close-after-test.ts'

export interface SigningKey {
  readonly alg: 'ES256' | 'RS256'
  readonly kid: string
  readonly publicKey: KeyObject
  readonly privateKey: KeyObject
}

export interface TokenOptions {
  /** The lifetime. Connections end 30 s after it, so with -29 they last a second. Default: 600. */
  readonly seconds?: number
  readonly key?: SigningKey
  readonly header?: object
}

export function newKey(alg: SigningKey['alg'] = 'ES256'): SigningKey {
  const pair =
    alg === 'RS256'
      ? generateKeyPairSync('rsa', { modulusLength: 2048 })
      : generateKeyPairSync('ec', { namedCurve: 'P-256' })
  return { alg, kid: randomUUID(), ...pair }
}

export class IdentityProvider {
  /** The published keys. The first one signs. */
  keys = [newKey()]
  readonly requests: IncomingMessage[] = []
  /** If set, this answers all requests in place of the provider. */
  misbehave: ((response: ServerResponse, request: IncomingMessage) => void) | undefined
  wallNow = Date.now
  url = ''
  readonly #server = createServer((request, response) => {
    this.requests.push(request)
    if (this.misbehave) return this.misbehave(response, request)
    const document = this.document(`http://${request.headers.host}${request.url}`)
    response.writeHead(document ? 200 : 404).end(JSON.stringify(document))
  })

  /** The provider is closed after the test. */
  static async start(): Promise<IdentityProvider> {
    return closeAfterTest(await IdentityProvider.listen())
  }

  /** For a provider that several tests share. The caller closes it. */
  static async listen(): Promise<IdentityProvider> {
    const provider = new IdentityProvider()
    await once(provider.#server.listen(0, '127.0.0.1'), 'listening')
    provider.url = `http://127.0.0.1:${(provider.#server.address() as AddressInfo).port}/realms/staff`
    return provider
  }

  /** The node option `issuers`, with this provider as `corp`. */
  get issuers() {
    return { corp: { url: this.url, audience: 'meshmq' } }
  }

  document(url: string): object | undefined {
    const keysUrl = `${this.url}/keys`
    if (url === `${this.url}/.well-known/openid-configuration`) return { issuer: this.url, jwks_uri: keysUrl }
    const keys = this.keys.map(({ alg, kid, publicKey }) => ({ ...publicKey.export({ format: 'jwk' }), alg, kid }))
    return url === keysUrl ? { keys } : undefined
  }

  /** A token with `sub: 'ann'`, unless `claims` say otherwise. An undefined claim is left out. */
  token(claims: object = {}, { seconds = 600, key = this.keys[0]!, header }: TokenOptions = {}): string {
    const head = { alg: key.alg as string, kid: key.kid, typ: 'JWT', ...header }
    const exp = Math.ceil(this.wallNow() / 1000) + seconds
    const body = { iss: this.url, aud: 'meshmq', sub: 'ann', exp, jti: randomUUID(), ...claims }
    const text = [head, body].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
    if (head.alg === 'none') return `${text}.`
    const signature =
      head.alg === 'HS256'
        ? createHmac('sha256', key.publicKey.export({ type: 'spki', format: 'pem' }))
            .update(text)
            .digest()
        : sign('sha256', Buffer.from(text), { key: key.privateKey, dsaEncoding: 'ieee-p1363' })
    return `${text}.${signature.toString('base64url')}`
  }

  async close(): Promise<void> {
    await new Promise((closed) => this.#server.close(closed).closeAllConnections())
  }
}
