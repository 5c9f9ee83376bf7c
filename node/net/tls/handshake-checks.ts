/**
 * Tests a certificate before the node uses it. The node runs a TLS handshake with itself in memory, so OpenSSL applies
 * all of its rules: dates, key usage, key size, name constraints.
 *
 * A renewed certificate must pass each check that the current certificate passes. The current certificate may fail a
 * check harmlessly: for example, a node without `ca` does not know the private CA that its clients trust. With a single
 * combined check, that failure would let any renewal pass, even an expired one. So the checks are separate.
 */
import { duplexPair } from 'node:stream'
import { type ConnectionOptions, checkServerIdentity, connect, createServer, type TLSSocket } from 'node:tls'
import { hostOf } from '../../config/address.ts'
import type { CheckedCredentials, Credentials } from './credentials.ts'

export interface Problem {
  /** Describes the problem, as the continuation of the sentence "the certificate …". */
  readonly text: string
  /** True if the problem is that the certificate has expired, or is not valid yet. */
  readonly isOfDates: boolean
}

type Check = (checked: CheckedCredentials) => Promise<Problem | undefined> | Problem | undefined

const DATE_ERRORS = ['CERT_HAS_EXPIRED', 'CERT_NOT_YET_VALID']

/** Returns the first problem that only the `renewed` certificate has. `url` is this node's URL. */
export async function findRegression(
  current: CheckedCredentials,
  renewed: CheckedCredentials,
  url: string | undefined,
): Promise<string | undefined> {
  const checks: Check[] = [checkHandshake, checkValidity, checkTrust, (each) => checkHost(each, url), checkAsClient]
  for (const check of checks) {
    const problem = await check(renewed)
    if (problem !== undefined && (await check(current)) === undefined) return problem.text
  }
  return undefined
}

/** Checks that a TLS handshake succeeds with a client that verifies nothing. */
async function checkHandshake({ credentials }: CheckedCredentials): Promise<Problem | undefined> {
  return problemOf('fails a TLS handshake', (await handshake(credentials, {})).failure)
}

/** Checks that a client which trusts the certificate's issuer accepts the certificate. */
async function checkValidity({ credentials, top }: CheckedCredentials): Promise<Problem | undefined> {
  const { ofServer } = await handshake(credentials, { ca: top.toString(), allowPartialTrustChain: true })
  return problemOf('would be refused by clients', ofServer)
}

/** Checks that a client which trusts the node's CAs accepts the certificate. */
async function checkTrust({ credentials }: CheckedCredentials): Promise<Problem | undefined> {
  const { ofServer } = await handshake(credentials, credentials)
  return problemOf('would not be trusted by clients and members', ofServer)
}

function checkHost({ leaf }: CheckedCredentials, url: string | undefined): Problem | undefined {
  if (url === undefined) return undefined
  const host = hostOf(url)
  return problemOf(`is not for the host ${host}`, checkServerIdentity(host, leaf.toLegacyObject())?.message)
}

/** With `ca`, members verify the certificate of a node that dials them. */
export async function checkAsClient({ credentials }: CheckedCredentials): Promise<Problem | undefined> {
  if (credentials.ca === undefined) return undefined
  const { ofClient } = await handshake(credentials, credentials)
  const hint = ofClient === 'INVALID_PURPOSE' ? ', since its extended key usage lacks clientAuth' : ''
  return problemOf(`is refused by the members that this node dials${hint}`, ofClient)
}

function problemOf(what: string, why: string | undefined): Problem | undefined {
  return why === undefined ? undefined : { text: `${what} (${why})`, isOfDates: DATE_ERRORS.includes(why) }
}

/**
 * The result of a test handshake: why it failed, and why the server's and the client's certificate could not be
 * verified. Each field is undefined if there was no such problem.
 */
interface Outcome {
  readonly failure?: string
  readonly ofServer: string | undefined
  readonly ofClient: string | undefined
}

async function handshake(server: Credentials, client: ConnectionOptions): Promise<Outcome> {
  const [serverEnd, clientEnd] = duplexPair()
  try {
    const [accepted, dialed] = await Promise.all([
      new Promise<TLSSocket>((resolve, reject) => {
        createServer({ ...server, requestCert: true, rejectUnauthorized: false }, resolve)
          .on('tlsClientError', reject)
          .emit('connection', serverEnd)
      }),
      new Promise<TLSSocket>((resolve, reject) => {
        const options = { ...client, rejectUnauthorized: false, checkServerIdentity: () => undefined }
        const socket = connect({ ...options, socket: clientEnd }, () => resolve(socket)).on('error', reject)
      }),
    ])
    return { ofServer: verificationError(dialed), ofClient: verificationError(accepted) }
  } catch (error) {
    // Prefer `reason` to OpenSSL's full message. That message contains a memory address, so the same problem would look
    // new at each poll.
    const { reason, message } = error as Error & { reason?: string }
    const failure = reason ?? message
    return { failure, ofServer: failure, ofClient: failure }
  } finally {
    serverEnd.destroy()
    clientEnd.destroy()
  }
}

function verificationError({ authorized, authorizationError }: TLSSocket): string | undefined {
  return authorized ? undefined : String(authorizationError)
}
