/** The identity provider of `meshmq dev --issuer`. It signs whatever claims a program or page on this machine asks for. */

import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { MeshError } from '../../../wire/errors.ts'
import { TokenSigner } from '../../auth/token-signer.ts'
import { createServer } from '../../base/http.ts'
import { isLoopbackHost } from '../../config/address.ts'
import type { IssuerOptions } from '../../config/options.ts'

const TOKEN_SECONDS = 3_600

export interface DevIssuerOptions {
  readonly port: number
  readonly audience: IssuerOptions['audience']
  /** The origins whose pages may get tokens, besides those on loopback. */
  readonly origins: readonly unknown[]
}

export interface DevIssuer {
  /** Its entry in the node option `issuers`. */
  readonly options: IssuerOptions
  close(): void
}

export async function startDevIssuer({ port, audience, origins }: DevIssuerOptions): Promise<DevIssuer> {
  const url = `http://127.0.0.1:${port}`
  const signer = new TokenSigner()

  async function answer({ headers: { origin, host }, url: target = '' }: IncomingMessage, response: ServerResponse) {
    const send = (status: number, text: string, type = 'text/plain') =>
      response.writeHead(status, { 'content-type': type, 'cache-control': 'no-store' }).end(text)
    response.setHeader('x-content-type-options', 'nosniff')
    // A foreign page whose domain resolves to this machine sends no origin, but that domain as the host.
    if (!isOnLoopback(`http://${host}`)) return send(403, `ask for tokens at ${url}`)
    if (origin !== undefined) {
      if (!isOnLoopback(origin) && !origins.includes(origin)) return send(403, 'allow this origin with --origin')
      response.setHeader('access-control-allow-origin', origin)
    }
    const { pathname, searchParams } = URL.parse(target, url) ?? new URL(url)
    if (pathname === '/keys') return send(200, JSON.stringify(signer.keySet), 'application/json')
    if (pathname !== '/token') return send(404, `get a token from ${url}/token?sub=NAME`)
    const claims = { aud: audience, ...claimsOf(searchParams), iss: url }
    return send(200, await signer.sign(claims, TOKEN_SECONDS))
  }

  const server = createServer((request, response) => {
    answer(request, response).catch((error: Error) => response.writeHead(400).end(error.message))
  })
  await once(server.listen(port, '127.0.0.1'), 'listening').catch(({ code }: NodeJS.ErrnoException) => {
    const problem = code === 'EADDRINUSE' ? 'is in use' : `cannot be listened on (${code})`
    throw new MeshError('Precondition', `port ${port} ${problem}: choose another with --issuer-port`)
  })
  return { options: { url, jwksUrl: `${url}/keys`, audience }, close: () => server.close().closeAllConnections() }
}

function isOnLoopback(url: string): boolean {
  return isLoopbackHost(URL.parse(url)?.hostname ?? '')
}

/** A repeated parameter becomes a list. An address counts as verified unless the query says otherwise. */
function claimsOf(query: URLSearchParams): Record<string, unknown> {
  const claimOf = (values: string[]) => (values.length === 1 ? values[0] : values)
  const claims = Object.fromEntries(query.keys().map((name) => [name, claimOf(query.getAll(name))]))
  return { ...claims, ...(query.has('email') && { email_verified: query.get('email_verified') !== 'false' }) }
}
