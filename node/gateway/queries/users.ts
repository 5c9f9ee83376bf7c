/**
 * Answers the queries about users and their credentials. `hashPassword` and `digestToken` compute hashes on the node,
 * since browsers cannot and the state machine must not. So a password is sent to one node only, over the socket on
 * which clients log in, and never reaches the log.
 */
import { MeshError } from '../../../wire/errors.ts'
import type { Query, UserInfo } from '../../../wire/frames/session.ts'
import type { Access } from '../../auth/access.ts'
import type { Machine } from '../../machine/index.ts'

const SECRET_CHARS_MAX = 1_024
/** The minimum length of a user's token. Tokens must be long, because logins with wrong tokens are not throttled. */
const TOKEN_CHARS_MIN = 16

/** Returns the function that answers the query, or undefined if the query is not about users. */
export function userQuery(
  { what, secret = '' }: Query,
  machine: Machine,
  access: Access,
  address: string | undefined,
): (() => Promise<unknown>) | undefined {
  switch (what) {
    case 'users':
      return async () => ({ users: infosOf(machine), isOpen: access.isOpen })
    case 'hashPassword':
      return async () => access.hashPassword(checked('password', secret, 1), address)
    case 'scramVerifiers':
      return async () => access.deriveVerifiers(checked('password', secret, 1), address)
    case 'digestToken':
      return async () => access.digestToken(checked('token', secret.trim(), TOKEN_CHARS_MIN))
    case 'generateAccessKey':
      return async () => access.generateAccessKey()
    default:
      return undefined
  }
}

function infosOf(machine: Machine): UserInfo[] {
  return machine.users.all().map(({ name, password, scram, tokens, accessKeys, rights, denied, quotas, metadata }) => ({
    user: name,
    hasPassword: password !== '',
    ...(scram !== '' && { hasScram: true }),
    tokens: [...tokens.keys()],
    ...(accessKeys.size > 0 && { accessKeys: [...accessKeys] }),
    rights,
    ...(Object.keys(denied).length > 0 && { denied }),
    ...(Object.keys(metadata).length > 0 && { metadata }),
    ...(Object.keys(quotas).length > 0 && { quotas, usage: machine.users.usage(name) }),
  }))
}

function checked(noun: string, secret: string, charsMin: number): string {
  if (secret.length >= charsMin && secret.length <= SECRET_CHARS_MAX) return secret
  throw new MeshError('Validation', `a ${noun} must have ${charsMin} to ${SECRET_CHARS_MAX} characters`)
}
