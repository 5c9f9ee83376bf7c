/** Authenticates an HTTP request by a token (`Bearer`), by a user and a password (`Basic`), or by its certificate. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { MeshError } from '../../wire/errors.ts'
import { limits } from '../../wire/limits.ts'
import type { Access, Credentials, User } from '../auth/access.ts'
import { socketIdentity } from '../auth/identity.ts'
import type { ProbeResult } from './source.ts'

/** Rejects with MeshError: Unauthorized, Overloaded or NoQuorum. */
export function callerOf(request: IncomingMessage, access: Access): Promise<User> {
  return access.authenticate(credentialsOf(request), request.socket.remoteAddress)
}

/**
 * Counts a request and its announced body toward the quotas on rates. If the caller is over them, sets the header
 * `Retry-After` and returns the error.
 */
export function checkRates(
  request: IncomingMessage,
  response: ServerResponse,
  { rateQuotas }: Access,
  user: User,
): MeshError | undefined {
  const bytes = Math.min(Number(request.headers['content-length'] ?? 0), limits.messageBytesMax)
  const refusal = rateQuotas.admit(user, 'messages', 1, bytes)
  if (refusal !== undefined) response.setHeader('Retry-After', refusal.retryAfterSeconds)
  else if (request.headers['transfer-encoding'] !== undefined) {
    const { socket } = request
    const before = socket.bytesRead - request.readableLength
    request.once('close', () => rateQuotas.addBytes(user, socket.bytesRead - before))
  }
  return refusal?.toError('LimitExceeded')
}

export function hasCredentials({ headers, socket }: IncomingMessage): boolean {
  return headers.authorization !== undefined || socketIdentity(socket) !== undefined
}

/**
 * Returns the error for rejected credentials or missing permissions. A node that has never been ready may not know all
 * users yet, for example after its disk was emptied. Clients do not retry after 401 or 403, so such a node returns 503.
 */
export function rejectionFor(error: unknown, { ok, reason }: ProbeResult): unknown {
  const isRejection = error instanceof MeshError && (error.code === 'Unauthorized' || error.code === 'Forbidden')
  if (ok || !isRejection) return error
  const message = `${error.message}, but this node may not know all users and permissions yet: ${reason}`
  return new MeshError('NoQuorum', message, { outcome: 'not-applied' })
}

/** `Basic` makes browsers prompt for a password, so it is offered only if the cluster has users. */
export function setChallenge(response: ServerResponse, access: Access): void {
  response.setHeader(
    'WWW-Authenticate',
    access.hasUsers ? ['Bearer', 'Basic realm="meshmq", charset="UTF-8"'] : 'Bearer',
  )
}

export function credentialsOf({ headers: { authorization }, socket }: IncomingMessage): Credentials {
  const identity = socketIdentity(socket)
  if (authorization === undefined) return { identity }
  const token = /^Bearer +(\S+)$/i.exec(authorization)?.[1]
  const basic = /^Basic +([\w+/=-]+)$/i.exec(authorization)?.[1]
  if (basic === undefined) return { token }
  const [user = '', ...rest] = Buffer.from(basic, 'base64').toString().split(':')
  const password = rest.join(':')
  return password === '' && identity !== undefined ? { user, identity } : { user, password }
}
