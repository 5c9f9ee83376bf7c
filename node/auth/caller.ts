/** What responders are told of the login that has sent a request. */
import type { Caller } from '../../wire/frames/requests.ts'
import { placeholdersOf } from '../../wire/model/permissions/principal.ts'
import type { User } from './access.ts'

/** Returns a `Caller` as JSON. It is empty unless the login is that of a user of the cluster. */
export function callerJsonOf({ kind, name, identity, principal }: User): string {
  if (kind !== 'user') return ''
  const caller: Caller = {
    user: name,
    issuer: identity?.issuer,
    subject: identity?.subject,
    ...(principal && { placeholders: placeholdersOf(principal) }),
  }
  return JSON.stringify(caller)
}
