/** The forms of users' names and credentials: password hashes, token digests and access keys. */

/** The stored form of a password, as `hashPassword` returns it. */
export const PASSWORD_HASH = /^\$scrypt\$ln=14,r=8,p=5\$[A-Za-z0-9+/]{22}\$[A-Za-z0-9+/]{43}$/
/**
 * The stored form of a password that was given only as a salted SHA-2 digest. `wrapDigest` returns this form. Since
 * machine version 5.
 */
export const WRAPPED_PASSWORD_HASH = /^\$scrypt-sha(?:256|512)\$ln=14,r=8,p=5\$[A-Za-z0-9+/]{22}\$[A-Za-z0-9+/]{43}$/
/** The stored form of a password's SCRAM verifiers, as `deriveVerifiers` returns it. */
export const SCRAM_VERIFIERS =
  /^\$scram\$i=4096\$[A-Za-z0-9+/]{22}(?:\$[A-Za-z0-9+/]{43}){2}(?:\$[A-Za-z0-9+/]{86}){2}$/
export const TOKEN_DIGEST = /^[0-9a-f]{64}$/
/** The minimum length of a token and of the nodes' secret. They must be long, because wrong ones are not throttled. */
export const CREDENTIAL_CHARS_MIN = 16

/** The credentials with which clients of Amazon SQS and SNS sign their requests. */
export interface AccessKey {
  /** The access key id: 20 upper-case letters and digits. It is not secret. */
  readonly id: string
  /** The secret access key: 40 characters. The cluster does not store it. */
  readonly secret: string
}

/** Changes of a user's access keys, by id: true adds the key, and null removes it. */
export type AccessKeyChanges = Readonly<Record<string, true | null>>

export function accessKeyProblem(id: string, change: unknown): string | undefined {
  // The error does not quote the id, since it may be a secret that was given by mistake.
  if (!/^[A-Z0-9]{20}$/.test(id)) return 'the id of an access key must be 20 upper-case letters and digits'
  return change === true || change === null ? undefined : `the access key ${id} must be true or null`
}

const NAME_CHARS_MAX = 63
/** A name must not contain a colon, because HTTP Basic authentication puts one between the user and the password. */
const loginName = /^[^\s\p{Control}\p{Surrogate}:]+$/u

export function loginNameProblem(noun: 'user' | 'token', name: string): string | undefined {
  if (name === '') return `the name of the ${noun} is empty`
  if (name.length > NAME_CHARS_MAX) return `the name of the ${noun} is longer than ${NAME_CHARS_MAX} characters`
  if (loginName.test(name)) return undefined
  return `the name of the ${noun} has a colon, white space or a control character in it`
}
