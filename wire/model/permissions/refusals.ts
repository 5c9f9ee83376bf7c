/** The error texts for a missing permission. They are part of the replicated state. */

import {
  checks,
  closedSource,
  decidingPattern,
  type NamedPermissions,
  type Need,
  type StreamNames,
} from './decisions.ts'
import {
  isFinePermission,
  isPatternPermission,
  type Permission,
  type PlainRight,
  patternPermissions,
  plainPermissions,
} from './types.ts'

export function missingPermission(user: string, need: Need, subject?: string): string {
  const action = checks.get(need)?.action
  if (action === undefined)
    return `the user '${user}' lacks the right '${need}', ${plainPermissions[need as PlainRight]}`
  const names = { see: "'read', 'write' or 'configure'", delete: "'configure'", publishTo: "'write' or 'publish'" }
  const [missing, noun] = isPatternPermission(action)
    ? [`'${action}'`, patternPermissions[action]]
    : [names[action], 'queue']
  return `the user '${user}' lacks the right ${missing} for ${subject === undefined ? `any ${noun}` : `'${subject}'`}`
}

/** Returns the error text for a missing permission. If the cause is a denied stream or a binding, the text names it. */
export function refusalText(
  name: string,
  user: NamedPermissions | undefined,
  need: Need,
  subject: string | undefined,
  streams: StreamNames,
): string {
  const text = missingPermission(name, need, subject)
  // Add the cause only if the user has the permission for the name. Other users must not learn that the object exists.
  const closed = user && closedSource(user, need, subject, streams)
  if (closed === undefined || decidingPattern(user!, need, subject!, streams)?.isDenied !== false) return text
  if (closed.feed !== undefined) return `${text}, ${closed.feed}`
  return closed.stream === undefined
    ? `${text}, which holds the messages of denied names, and so must be granted by its own name`
    : `${missingPermission(name, need, closed.stream)}, the stream of the group '${subject}'`
}

/** Returns the permission that an action required before machine version 6, for the error texts of those versions. */
export function coarsePermissionFor(need: Need): Permission {
  const action = checks.get(need)?.action
  if (action === undefined) return need as PlainRight
  if (action === 'delete') return 'manage'
  if (action === 'publishTo') return 'publish'
  return action === 'see' || isFinePermission(action) ? 'queues' : action
}

export function exclusiveMessagesText(queue: string): string {
  return `only the owner of the exclusive queue '${queue}' and admins may read its messages`
}
