/**
 * The queries about users and their credentials. `hashPassword` and `digestToken` compute hashes on the node,
 * since browsers cannot and the state machine must not. So a password is sent to one node only, over the socket on
 * which clients log in, and never reaches the log.
 */

import { MeshError } from '../../../../wire/errors.ts'
import type { UserInfo } from '../../../../wire/frames/queries.ts'
import { CREDENTIAL_CHARS_MIN } from '../../../../wire/model/permissions/credentials.ts'
import { runInTimeSlices } from '../../../base/time-slice.ts'
import type { Machine } from '../../../machine/index.ts'
import { flag, text } from '../../query-fields.ts'
import { usageOf } from '../health/usage.ts'
import { anyone, needs, type Permission } from '../permissions.ts'
import type { QueryTable } from './row.ts'

const SECRET_CHARS_MAX = 1_024

/** Any logged-in user may ask the node to hash a password, since users may change their own passwords. */
const isLoggedIn: Permission<unknown> = (_, { session }) => {
  if (session.user.kind !== 'user') session.require('admin')
}

const credentials = { isCheckedOnce: true, isSerial: true } as const

export const userQueries = {
  users: {
    ...credentials,
    parse: { omitsUsers: flag },
    permission: needs('admin'),
    audit: { subject: 'cluster', denials: 'first' },
    isLarge: true,
    answer: ({ omitsUsers }, { machine, access }) => ({
      users: omitsUsers ? [] : infosOf(machine),
      isOpen: access.needsAdmin,
      // The SDK of 0.8.0 takes all braces for literal ones without this flag. It goes after the release 0.9.0.
      hasPlaceholders: true,
    }),
  },
  hashPassword: {
    ...credentials,
    parse: { secret: text },
    permission: isLoggedIn,
    audit: 'none',
    answer: ({ secret = '' }, { access, session }) =>
      access.hashPassword(checked('password', secret, 1), session.socket.address),
  },
  scramVerifiers: {
    ...credentials,
    parse: { secret: text },
    permission: isLoggedIn,
    audit: 'none',
    answer: ({ secret = '' }, { access, session }) =>
      access.deriveVerifiers(checked('password', secret, 1), session.socket.address),
  },
  digestToken: {
    ...credentials,
    parse: { secret: text },
    permission: needs('admin'),
    audit: 'none',
    answer: ({ secret = '' }, { access }) => access.digestToken(checked('token', secret.trim(), CREDENTIAL_CHARS_MIN)),
  },
  renewLogin: {
    parse: { secret: text },
    permission: anyone,
    audit: 'none',
    async answer({ secret: token = '' }, { session: { login } }) {
      // The cluster marks a session as that of a trusted identity when it attaches, and a renewal cannot add the mark.
      if (login.user.identity === undefined) throw new MeshError('Precondition', 'this login does not expire')
      await login.renew({ user: login.user.name, token })
      const { expiresInMs } = login
      return expiresInMs === undefined ? {} : { expiresInMs }
    },
  },
  generateAccessKey: {
    ...credentials,
    permission: needs('admin'),
    audit: { subject: 'cluster', denials: 'first' },
    answer: (_, { access }) => access.generateAccessKey(),
  },
  usage: {
    permission: ({ name }, { session }) => {
      if (name !== '' && name !== session.user.name) session.require('observe')
    },
    audit: 'none',
    isSerial: true,
    answer: ({ name }, { machine, clock, permissions, session: { user } }) =>
      runInTimeSlices(clock, usageOf(machine, name || (user.kind === 'user' ? user.name : ''), permissions)),
  },
} satisfies Partial<QueryTable>

function infosOf(machine: Machine): UserInfo[] {
  return machine.users
    .all()
    .map(({ name, password, scram, tokens, accessKeys, trust, rights, denied, quotas, metadata }) => ({
      user: name,
      hasPassword: password !== '',
      ...(scram !== '' && { hasScram: true }),
      tokens: [...tokens.keys()],
      ...(accessKeys.size > 0 && { accessKeys: [...accessKeys] }),
      ...(trust.size > 0 && { trust: [...trust.keys()] }),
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
