/** Authenticates a request to the management API: `Basic` by the rules of an AMQP login, or `Bearer` with a token. */

import type { IncomingMessage } from 'node:http'
import { MeshError } from '../../../wire/errors.ts'
import type { Credentials, User } from '../../auth/access.ts'
import { credentialsOf, rejectionFor } from '../caller.ts'
import { hostProblemOf } from '../host-check.ts'
import { ApiError, notAuthenticated, unavailable } from './errors.ts'
import type { ManagedNode } from './source.ts'

const GUEST = 'guest'

/** Rejects with ApiError. */
export async function logIn(
  node: ManagedNode,
  request: IncomingMessage,
): Promise<{ readonly user: User; readonly credentials: Credentials }> {
  const { access, report, source } = node
  const given = credentialsOf(request)
  checkOrigin(node, request, given)
  const { token, user, password = '', identity } = given
  if ((token ?? user ?? identity) === undefined) throw notAuthenticated()
  const address = request.socket.remoteAddress
  // A failed login is reported as final only if the node knew all users when the login began. So check that first: the
  // node may catch up while the password is being checked against an outdated user list.
  const readiness = report.knowsUsers()
  try {
    const isAnonymous = user === GUEST && password === GUEST
    const hasPassword = user !== undefined && identity === undefined
    const credentials = hasPassword ? source.credentialsOf({ user, password, isAnonymous }, address) : given
    return { user: await access.authenticate(credentials, address), credentials }
  } catch (thrown) {
    const error = rejectionFor(thrown, readiness)
    if (!(error instanceof MeshError)) throw error
    throw error.code === 'Unauthorized' ? notAuthenticated() : unavailable(error.message)
  }
}

/** Rejects requests from foreign web pages, which could otherwise use the well-known login `guest`. */
function checkOrigin({ access, source: { origins } }: ManagedNode, request: IncomingMessage, given: Credentials): void {
  const { origin, host = '' } = request.headers
  if (origin !== undefined && !origins.accepts(origin, host, access.claimsIdentity(given))) {
    throw forbidden('web pages of this origin may not use the management API')
  }
  const problem = access.isOpen ? hostProblemOf(request, origins) : undefined
  if (problem !== undefined) throw forbidden(problem)
}

function forbidden(reason: string): ApiError {
  return new ApiError(403, { error: 'forbidden', reason })
}
