/** Maps the user name and password of any protocol to the credentials of an SDK client. */
import { CERTIFICATE_ISSUER } from '../../../wire/model/trust.ts'
import type { Access, Credentials, User } from '../../auth/access.ts'
import type { VerifiedIdentity } from '../../auth/identity.ts'
import type { ScramVerifier } from '../../auth/scram.ts'
import { isLoopbackHost } from '../../config/address.ts'

export interface Login {
  readonly user: string
  /** A password, a token, or a provider's token. If it is empty, the client's certificate logs in. */
  readonly password: string
  /** Whether this is the login that the protocol's clients send when they have no credentials configured. */
  readonly isAnonymous: boolean
}

/**
 * The outcome of a SCRAM exchange. Adapters also pass failed exchanges to the node, so that they are throttled, counted
 * and logged like other failed logins.
 */
export interface ScramLogin {
  readonly user: string
  readonly verifier: ScramVerifier
  readonly isRight: boolean
}

/**
 * Acts as a user whose login has expired or was revoked, to give back messages that its client can no longer get. No
 * request of that client may run in this session.
 */
export interface FormerLogin {
  readonly formerUser: string
  readonly principal?: string | undefined
}

/**
 * Converts a protocol's login to SDK credentials. The password may be a token. A node's token works with any user name,
 * and a user's token only with that user's name. `identity` is that of the client's certificate. Throws MeshError `Unauthorized`.
 *
 * A cluster without users and tokens accepts only anonymous logins, and only from loopback. It rejects other logins,
 * because clients expect a wrong password to fail.
 */
export function credentialsOf(
  access: Access,
  login: Login,
  address: string | undefined,
  identity?: VerifiedIdentity,
): Credentials {
  const { user, password, isAnonymous } = login
  if (access.isOpen) {
    if (isAnonymous && address !== undefined && isLoopbackHost(address)) return {}
    throw access.rejectLogin({ user, password }, address)
  }
  const holder = access.authenticateSync({ token: password })
  if (holder !== undefined && (holder.kind === 'tokenHolder' || holder.name === user)) return { token: password }
  if (password === '' && identity !== undefined) return { user, identity }
  if (access.claimsIdentity({ password })) return { user, password }
  if (user === '' || password === '') throw access.rejectLogin({ user, password }, address)
  return { user, password }
}

/** Whether the login is by a provider's token, which its client must replace before it expires. */
export function isRenewable(user: User | undefined): user is User & Required<Pick<User, 'identity' | 'deadlineMs'>> {
  return user?.identity !== undefined && user.identity.issuer !== CERTIFICATE_ISSUER
}

/** The SDK puts the node's WebSocket URL before some errors. That address is internal, and no use to other clients. */
export function textOf({ message }: Error): string {
  return message.replace(/^wss?:\/\/\S+: /, '')
}
