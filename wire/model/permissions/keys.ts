/**
 * Decides who may read one key of a stream or store (ADR 93). Only a node's queries ask this. To all other checks, a
 * granted pattern `#key:STREAM/KEYS` means nothing, and a denied one denies the whole stream.
 */

import { limits } from '../../limits.ts'
import {
  type DecidingPattern,
  decidingPattern,
  isAllowed,
  type NamedPermissions,
  type StreamNames,
} from './decisions.ts'
import { asStreamPattern, covers, keyName, keyPrefixOf, overlaps, splitKind } from './patterns.ts'
import { refusalText } from './refusals.ts'
import type { Permissions } from './types.ts'

/** Whether the user is granted or denied single keys of the stream. */
export function hasKeyPatterns({ rights, denied }: Permissions, stream: string): boolean {
  const prefix = keyPrefixOf(stream)
  return [rights.read, denied?.read].some((patterns) => patterns?.some((each) => each.startsWith(prefix)))
}

export function mayReadKey(user: NamedPermissions, stream: string, key: string, streams?: StreamNames): boolean {
  return isAllowed(forKey(user, stream, key), 'read stream', stream, streams)
}

/** Like `decidingPattern`, for one key. */
export function decidingKeyPattern(user: Permissions, stream: string, key: string): DecidingPattern | undefined {
  const own = forKey(user, stream, key)
  const found = decidingPattern(own, 'read stream', stream)
  if (found?.permission !== 'read' || found.isDenied) return found
  return { ...found, pattern: user.rights.read![own.rights.read!.indexOf(found.pattern)]! }
}

/** The error text for a key that the user may not read. */
export function keyRefusalText(name: string, user: Permissions, stream: string, key: string, streams: StreamNames) {
  if (decidingKeyPattern(user, stream, key)?.isDenied === false)
    return refusalText(name, forKey(user, stream, key), 'read stream', stream, streams)
  return `the user '${name}' lacks the right 'read' for the key '${key.slice(0, limits.nameBytesMax)}' of '${stream}'`
}

/**
 * Returns the permissions as they would be if the stream had only this key. So all rules for reading a stream apply to
 * its keys, such as those for the copies of a denied stream.
 */
function forKey({ name = '', rights, denied }: NamedPermissions, stream: string, key: string): NamedPermissions {
  // A message without a key belongs to nobody, and a longer key cannot exist.
  if (key === '' || key.length > limits.nameBytesMax) return { name, rights, ...(denied && { denied }) }
  // In a key, `*` and `#` are ordinary characters, which only a wildcard of the pattern can match.
  const subject = keyName(stream, key.replace(/[*#]/g, '\0'))
  const prefix = keyPrefixOf(stream)
  const read = rights.read?.map((each) =>
    each.startsWith(prefix) && covers(splitKind(each)[1], subject) ? asStreamPattern(each) : each,
  )
  const deniedRead = denied?.read?.filter((each) => !each.startsWith(prefix) || overlaps(splitKind(each)[1], subject))
  return { name, rights: { ...rights, read }, denied: { ...denied, read: deniedRead?.length ? deniedRead : undefined } }
}
