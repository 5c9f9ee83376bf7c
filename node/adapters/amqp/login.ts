/** Reads who wants to log in, and finds the credentials with which the SDK client of the connection does it. */
import type { Access, Credentials } from '../../auth/access.ts'
import { isLoopbackHost } from '../../config/address.ts'
import { AmqpError } from './codec/errors.ts'
import { FieldReader } from './codec/field-reader.ts'

/** The mechanisms that clients may choose from. */
export const MECHANISMS = 'PLAIN AMQPLAIN'

/** With this name and password RabbitMQ lets programs of its own machine in, and most clients use them by default. */
const GUEST = 'guest'

export interface Login {
  readonly user: string
  readonly password: string
}

/** Reads what a client answers to `connection.start`. Throws AmqpError. */
export function readLogin(mechanism: string, response: Uint8Array): Login {
  switch (mechanism) {
    case 'PLAIN':
      return readPlain(response)
    case 'AMQPLAIN':
      return readAmqplain(response)
    default:
      throw new AmqpError(503, `unknown authentication mechanism '${mechanism}'; there are ${MECHANISMS}`)
  }
}

/** An identity to act as, which nobody uses, then the user and the password, each behind a NUL. */
function readPlain(response: Uint8Array): Login {
  const parts = Buffer.from(response).toString().split('\0')
  const [, user, password] = parts
  if (parts.length !== 3 || user === undefined || password === undefined) {
    throw new AmqpError(501, 'the response of the mechanism PLAIN must be an identity, a user and a password')
  }
  return { user, password }
}

/** A table without its length. */
function readAmqplain(response: Uint8Array): Login {
  const size = Buffer.alloc(4)
  size.writeUInt32BE(response.length)
  const { LOGIN: user, PASSWORD: password } = new FieldReader(Buffer.concat([size, response])).table()
  if (typeof user !== 'string' || typeof password !== 'string') {
    throw new AmqpError(501, 'the response of the mechanism AMQPLAIN must be a table with LOGIN and PASSWORD')
  }
  return { user, password }
}

/**
 * Returns the credentials for a user of the cluster. In place of a password a client may show a token: one of the node's
 * options with any name, or one of the user's own. Throws MeshError Unauthorized.
 *
 * A cluster without users and tokens serves everybody. But clients expect a wrong password to be refused, so it takes
 * only `guest` with the password `guest`, and only from this machine.
 */
export function credentialsOf(access: Access, { user, password }: Login, address: string | undefined): Credentials {
  if (access.isOpen) {
    if (user === GUEST && password === GUEST && address !== undefined && isLoopbackHost(address)) return {}
    throw access.refusal({ user, password }, address)
  }
  const holder = access.recognise({ token: password })
  if (holder !== undefined && (holder.kind === 'tokenHolder' || holder.name === user)) return { token: password }
  if (user === '' || password === '') throw access.refusal({ user, password }, address)
  return { user, password }
}
