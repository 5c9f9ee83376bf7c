/**
 * Authenticates a request. The access key is checked before the body is read, and the signature before the body is
 * parsed.
 */

import type { IncomingMessage } from 'node:http'
import { MeshError } from '../../../wire/errors.ts'
import { isLoopbackHost } from '../../config/address.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import { AwsError, quoted } from './codec/errors.ts'
import { readSignature, SignatureError, verifySignature } from './signature.ts'

const DEFAULT_REGION = 'us-east-1'

export interface Caller {
  /** The access key with which the request is signed. Undefined if the cluster needs no authentication. */
  readonly accessKeyId: string | undefined
  readonly user: string
  readonly region: string
  /** Throws unless the caller has signed the request with this body. */
  verify(body: Uint8Array): void
}

/** Throws AwsError, or MeshError if the node cannot reach its cluster to check the access key. */
export async function callerOf(host: AdapterHost, request: IncomingMessage): Promise<Caller> {
  const { method = '', url = '/', rawHeaders, headers, socket } = request
  if (headers.origin !== undefined && !host.origins.accepts(headers.origin, headers.host)) {
    throw denied(
      `Web pages from ${quoted(headers.origin)} may not use this node. The node option origins allows others.`,
    )
  }
  const signature = translated(() => readSignature({ method, url, rawHeaders }))
  // The region becomes a part of ARNs, so only plain names are accepted.
  const region = /^[\w-]{1,64}$/.exec(signature?.region ?? '')?.[0] ?? DEFAULT_REGION
  const id = signature?.accessKeyId
  if (host.access.isOpen && isLoopbackHost(socket.remoteAddress ?? '')) {
    // Keep web pages out. The check of the `Origin` header is not enough, since a page can send a GET without that
    // header.
    if (method !== 'POST' && (signature === undefined || mayBeBrowser(request))) {
      throw denied('A cluster without users takes only POST requests, and signed requests that no browser has sent.')
    }
    return { accessKeyId: undefined, user: '', region, verify() {} }
  }
  if (signature === undefined || id === undefined) {
    throw new AwsError('MissingAuthenticationToken', 'The request must be signed with Signature Version 4.', 403)
  }
  // Catch up before rejecting an unknown access key, since another node may have created it a moment ago.
  if (keyOf(host, id) === undefined) await host.cluster.catchUp()
  const key = keyOf(host, id)
  if (key === undefined) {
    host.rejectLogin(id, socket.remoteAddress)
    const advice = "Make one with 'meshmq user add NAME --access-key'."
    throw new AwsError('InvalidClientTokenId', `No user has the access key ${quoted(id)}. ${advice}`, 403)
  }
  const verify = (body: Uint8Array) => {
    try {
      translated(() => verifySignature({ method, url, rawHeaders, body }, signature, key.secret, host.cluster.now()))
    } catch (error) {
      host.rejectLogin(key.user, socket.remoteAddress)
      throw error
    }
  }
  return { accessKeyId: id, user: key.user, region, verify }
}

/**
 * Whether a browser may have sent the request. A web page can fake the User-Agent only in requests to its own origin. A
 * page can have this port as its origin only through DNS rebinding, and then the `Host` header is not a loopback name.
 */
function mayBeBrowser({ headers }: IncomingMessage): boolean {
  const { host = '', 'user-agent': agent = '', 'sec-fetch-site': site } = headers
  return site !== undefined || agent.startsWith('Mozilla/') || !isLoopbackHost(host.replace(/:\d+$/, ''))
}

function keyOf(host: AdapterHost, id: string): ReturnType<AdapterHost['accessKey']> {
  try {
    return host.accessKey(id)
  } catch (error) {
    // The node's `accessKeySecret` is missing, or differs from the value with which this access key was generated.
    // Report that as a failed login, so that the client does not conclude that its message is invalid.
    throw error instanceof MeshError ? new AwsError('InvalidClientTokenId', error.message, 403) : error
  }
}

function denied(message: string): AwsError {
  return new AwsError('AccessDenied', message, 403)
}

function translated<T>(check: () => T): T {
  try {
    return check()
  } catch (error) {
    if (!(error instanceof SignatureError)) throw error
    throw new AwsError(error.code, error.message, error.code === 'IncompleteSignature' ? 400 : 403)
  }
}
