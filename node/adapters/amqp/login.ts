/** Parses the SASL response with which an AMQP client logs in. */
import type { Login } from '../shared/login.ts'
import { AmqpError } from './codec/errors.ts'
import { FieldReader } from './codec/field-reader.ts'

/** EXTERNAL is offered only for a certificate that a user trusts, since py-amqp prefers it even to its password. */
export function mechanismsFor(offersExternal: boolean): string {
  return offersExternal ? 'PLAIN AMQPLAIN EXTERNAL' : 'PLAIN AMQPLAIN'
}

/**
 * Most clients log in as guest/guest by default, and RabbitMQ accepts that login from loopback. meshmq treats it as an
 * anonymous login.
 */
const GUEST = 'guest'

/** Parses the response in `connection.start-ok`. Throws AmqpError. */
export function readLogin(mechanism: string, response: Uint8Array, hasCertificate = false): Login {
  if (mechanism === 'EXTERNAL' && hasCertificate) return readExternal(response)
  switch (mechanism) {
    case 'PLAIN':
      return readPlain(response)
    case 'AMQPLAIN':
      return readAmqplain(response)
    default:
      throw new AmqpError(
        503,
        `unknown authentication mechanism '${mechanism}'; there are ${mechanismsFor(hasCertificate)}`,
      )
  }
}

/** The response has an authorization identity, which is ignored, the user and the password, separated by NUL. */
function readPlain(response: Uint8Array): Login {
  const parts = Buffer.from(response).toString().split('\0')
  const [, user, password] = parts
  if (parts.length !== 3 || user === undefined || password === undefined) {
    throw new AmqpError(501, 'the response of the mechanism PLAIN must be an identity, a user and a password')
  }
  return loginOf(user, password)
}

/** Parses a SASL AMQPLAIN response: a field table with `LOGIN` and `PASSWORD`, without its length prefix. */
function readAmqplain(response: Uint8Array): Login {
  const size = Buffer.alloc(4)
  size.writeUInt32BE(response.length)
  const { LOGIN: user, PASSWORD: password } = new FieldReader(Buffer.concat([size, response])).table()
  if (typeof user !== 'string' || typeof password !== 'string') {
    throw new AmqpError(501, 'the response of the mechanism AMQPLAIN must be a table with LOGIN and PASSWORD')
  }
  return loginOf(user, password)
}

/** The response may choose among the users that trust the certificate. Go's client sends a placeholder with NULs. */
function readExternal(response: Uint8Array): Login {
  return loginOf(response.includes(0) ? '' : Buffer.from(response).toString(), '')
}

function loginOf(user: string, password: string): Login {
  return { user, password, isAnonymous: user === GUEST && password === GUEST }
}
