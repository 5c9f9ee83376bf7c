/**
 * Maps keys, which are bytes in one of 16 databases, to the names of the cluster, and back. A key of database 0 such as
 * `orders.new` or `jobs:7` has the same name on both sides. The other databases have a prefix, such as `db3.`.
 */

import { isUtf8 } from 'node:buffer'
import { limits } from '../../../wire/limits.ts'
import { encodeName } from '../../../wire/model/name-escape.ts'
import { bytesOfLatin1, latin1Of } from './bytes.ts'
import { quoted, refusal } from './errors.ts'

export const DATABASES = 16
const PREFIX = /^db([1-9]|1[0-5])\./
/**
 * The name in the cluster for the empty Redis key. It cannot collide with another key's name: real escapes are in upper
 * case, and `encodeName` escapes any percent sign that precedes two hex digits.
 */
const EMPTY = '%ee'
/** Matches most keys that need no escapes: up to eight words of printable ASCII without `#`, `%` and `*`. */
const PLAIN_PREFIX = /^(?!db\d+\.)[!"$&-)+-\-/-~]+(?:\.[!"$&-)+-\-/-~]+){0,7}/
const PLAIN = new RegExp(`${PLAIN_PREFIX.source}$`)
const SURROGATE = 0xdc00

/**
 * The length limit for the name of a resident key. It is generous, because job frameworks put long job ids, such as
 * URLs, into keys. They later add suffixes, as for the job's lock. A queue would stall if a job's key fit but its
 * lock's key did not.
 */
export const RESIDENT_NAME_BYTES_MAX = 8_192

/**
 * Converts a Redis key to its name in the cluster. Throws an error reply if the name is too long for a queue, a stream,
 * or a value that is stored in the log.
 */
export function nameOf(key: Buffer, database: number): string {
  return nameOfKey(latin1Of(key), database, limits.nameBytesMax)
}

/**
 * Converts a Redis key to its name in the cluster. Unlike `nameOf`, it takes a Latin-1 string, and by default applies
 * the length limit of resident keys.
 */
export function nameOfKey(key: string, database: number, bytesMax = RESIDENT_NAME_BYTES_MAX): string {
  if (key.length + 'db15.'.length > bytesMax || !PLAIN.test(key))
    return escapedName(bytesOfLatin1(key), database, bytesMax)
  return database > 0 ? `db${database}.${key}` : key
}

export function validNameOf(key: Uint8Array | string, database: number): string | undefined {
  try {
    return nameOfKey(typeof key === 'string' ? key : latin1Of(key), database)
  } catch {
    return undefined
  }
}

/**
 * Whether the name is too long for a queue or stream. Only a resident Redis key can have such a name, and other
 * protocols do not see that key.
 */
export function isLongName(name: string): boolean {
  return 3 * name.length > limits.nameBytesMax && Buffer.byteLength(name) > limits.nameBytesMax
}

/**
 * Converts a prefix of Redis keys to a prefix of their names in the cluster. Last bytes whose escapes depend on the rest
 * of a key are left out, so the result may match other keys too. The prefix may have `limits.nameBytesMax` bytes.
 */
export function namePrefixOf(prefix: string, database: number): string {
  const whole = isUtf8(bytesOfLatin1(prefix)) ? prefix : prefix.replace(/[\x80-\xff]+$/, '')
  const certain = whole.replace(/(?:\.|%[\dA-F]?)+$/i, '')
  return certain === '' ? '' : nameOfKey(certain, database)
}

/**
 * Like `namePrefixOf`, but ends before the first byte that needs an escape. The state machine uses it, since the work
 * that a script is charged for must not change.
 */
export function plainNamePrefixOf(prefix: string, database: number): string {
  const plain = PLAIN_PREFIX.exec(prefix)?.[0] ?? ''
  return database > 0 ? `db${database}.${plain}` : plain
}

function escapedName(key: Buffer, database: number, bytesMax: number): string {
  const escaped = key.length > bytesMax ? undefined : escapeBytes(key, Math.sign(database))
  const name = database > 0 ? `db${database}.${escaped}` : escaped?.replace(PREFIX, 'db$1%2E')
  if (escaped !== undefined && Buffer.byteLength(name!) <= bytesMax) return name!
  throw refusal(`${quoted(key)} is too long: a name may have ${bytesMax} bytes, and a special byte counts as three`)
}

export function databaseOf(name: string): number {
  return name.startsWith('db') ? Number(PREFIX.exec(name)?.[1] ?? 0) : 0
}

export function withoutDatabase(name: string): string {
  return name.replace(PREFIX, '')
}

/** Converts the name of a Redis group or consumer to its name in the cluster, which has no database prefix. */
export function labelOf(bytes: Buffer): string {
  return nameOf(bytes, 0)
}

/** Converts a channel to the name of its topic. Throws an error reply if the name would be too long. */
export function channelOf(bytes: Buffer): string {
  const name = bytes.length > limits.nameBytesMax ? undefined : escapeBytes(bytes, 0)
  return name !== undefined && Buffer.byteLength(name) <= limits.nameBytesMax ? name : labelOf(bytes)
}

function escapeBytes(bytes: Buffer, wordsBefore: number): string {
  if (bytes.length === 0) return EMPTY
  if (isUtf8(bytes)) return encodeName(bytes.toString(), wordsBefore)
  return encodeName(withSurrogates(bytes), wordsBefore).replace(
    /\p{Surrogate}/gu,
    (char) => `%${(char.charCodeAt(0) - SURROGATE).toString(16).toUpperCase()}`,
  )
}

/** Decodes the bytes as UTF-8. Each invalid byte becomes a lone surrogate, which `encodeName` leaves unchanged. */
function withSurrogates(bytes: Buffer): string {
  let text = ''
  for (let at = 0; at < bytes.length;) {
    const length = [1, 2, 3, 4].find((each) => isUtf8(bytes.subarray(at, at + each)))
    text += length === undefined ? String.fromCharCode(SURROGATE + bytes[at]!) : bytes.toString('utf8', at, at + length)
    at += length ?? 1
  }
  return text
}

/** Converts a name back to the client's bytes. The name must not have the prefix of a database. */
export function bytesOfName(name: string): Buffer {
  if (name === EMPTY) return Buffer.alloc(0)
  const raw = Buffer.from(name).toString('latin1')
  return Buffer.from(
    raw.replace(/%([\dA-F]{2})/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16))),
    'latin1',
  )
}

/** Like `bytesOfName`, but returns a Latin-1 string. */
export function textOfName(name: string): string {
  return PLAIN.test(name) ? name : latin1Of(bytesOfName(name))
}

/** Like `keyOf`, but returns a Latin-1 string. */
export function keyTextOf(name: string, database: number): string | undefined {
  const rest = database > 0 ? withoutDatabase(name) : name
  if (PLAIN.test(rest)) return databaseOf(name) === database ? rest : undefined
  const key = keyOf(name, database)
  return key && latin1Of(key)
}

/** Converts a name back to a key. Returns undefined if no key of this database maps to the name. */
export function keyOf(name: string, database: number): Buffer | undefined {
  const [prefix = '', number = 0] = PREFIX.exec(name) ?? []
  if (Number(number) !== database) return undefined
  const key = bytesOfName(name.slice(prefix.length))
  return validNameOf(key, database) === name ? key : undefined
}
