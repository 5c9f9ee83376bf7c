/** Authenticates a request to the management API: `Basic` by the rules of an AMQP login, or `Bearer` with a token. */
import type { IncomingMessage } from 'node:http'
import { MeshError } from '../../../wire/errors.ts'
import type { Credentials, User } from '../../auth/access.ts'
import { credentialsOf, rejectionFor } from '../caller.ts'
import { ApiError, notAuthenticated, unavailable } from './errors.ts'
import type { ManagedNode } from './source.ts'

const GUEST = 'guest'

/** Authenticates a request to the management API and returns its user and credentials. Rejects with ApiError. */
export async function logIn(
  node: ManagedNode,
  request: IncomingMessage,
): Promise<{ readonly user: User; readonly credentials: Credentials }> {
  const { access, report, source } = node
  checkOrigin(node, request)
  const { token, user, password = '' } = credentialsOf(request.headers.authorization)
  if (token === undefined && user === undefined) throw notAuthenticated()
  const address = request.socket.remoteAddress
  // Check before the login whether the node has loaded all users. If it caught up only during the password check, a
  // rejection caused by its outdated user list would otherwise be reported as final.
  const readiness = report.knowsUsers()
  try {
    const isAnonymous = user === GUEST && password === GUEST
    const credentials = user === undefined ? { token } : source.credentialsOf({ user, password, isAnonymous }, address)
    return { user: await access.authenticate(credentials, address), credentials }
  } catch (thrown) {
    const error = rejectionFor(thrown, readiness)
    if (!(error instanceof MeshError)) throw error
    throw error.code === 'Unauthorized' ? notAuthenticated() : unavailable(error.message)
  }
}

/**
 * Protects against web pages. Any page knows the login `guest`, and a page whose domain resolves to this node (DNS
 * rebinding) sends no `Origin`. So while there is no authentication, a domain in `Host` must also be acceptable as an
 * origin. Host names without a dot are exempt, since they cannot be public domains.
 */
function checkOrigin({ access, source: { origins } }: ManagedNode, { headers }: IncomingMessage): void {
  const { origin, host = '' } = headers
  if (origin !== undefined && !origins.accepts(origin, host)) {
    throw forbidden('web pages of this origin may not use the management API')
  }
  if (access.isOpen && host.includes('.') && !origins.accepts(`http://${host}`, host)) {
    throw forbidden(`without users and tokens, use the node's address, or add http://${host} to its origins`)
  }
}

function forbidden(reason: string): ApiError {
  return new ApiError(403, { error: 'forbidden', reason })
}
