/** Finds out who sends an HTTP request: a holder of a token (`Bearer`), or a user with a password (`Basic`). */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { MeshError } from '../../wire/errors.ts'
import type { Access, Credentials, User } from '../auth/access.ts'
import type { Verdict } from './source.ts'

/** Rejects with MeshError: Unauthorized or Overloaded. */
export function callerOf(request: IncomingMessage, access: Access): Promise<User> {
  return access.authenticate(credentialsOf(request.headers.authorization), request.socket.remoteAddress)
}

/**
 * Returns the error for a caller whose credentials or rights were refused. A node that has not been ready yet may lack users and
 * rights, for example after its disk was emptied. Callers give up after 401 and 403, so such a node answers 503.
 */
export function refusalFor(error: unknown, { ok, reason }: Verdict): unknown {
  const isRefusal = error instanceof MeshError && (error.code === 'Unauthorized' || error.code === 'Forbidden')
  if (ok || !isRefusal) return error
  const message = `${error.message}, but this node may not know all users and rights yet: ${reason}`
  return new MeshError('NoQuorum', message, { outcome: 'not-applied' })
}

/** Tells the client how to log in. Browsers then ask for a name and a password, so this needs users. */
export function askForLogin(response: ServerResponse, access: Access): void {
  response.setHeader(
    'WWW-Authenticate',
    access.hasUsers ? ['Bearer', 'Basic realm="meshmq", charset="UTF-8"'] : 'Bearer',
  )
}

function credentialsOf(authorization = ''): Credentials {
  const token = /^Bearer +(\S+)$/i.exec(authorization)?.[1]
  const basic = /^Basic +([\w+/=-]+)$/i.exec(authorization)?.[1]
  if (basic === undefined) return { token }
  const [user = '', ...password] = Buffer.from(basic, 'base64').toString().split(':')
  return { user, password: password.join(':') }
}
