/** Validates the fields that several commands of Kafka groups share. No error message quotes invalid input. */

import { isObject } from '../../../../wire/guards.ts'
import { limits } from '../../../../wire/limits.ts'
import type { MemberIdentity } from '../../../../wire/model/consumer-group.ts'
import { queueNameProblem } from '../../../../wire/model/names.ts'
import { invalid } from '../../commands/result.ts'
import type { Fields, Value } from '../../entry/msgpack-reader.ts'
import { deny } from '../../routing/authorize.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { Session, State } from '../../state/state.ts'

/** A member's metadata and assignment must be base64. That is ASCII, so a limit on length also limits the bytes. */
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/
/** The size limit of a member's metadata and assignment in the machine versions that allow only 1,000 partitions. */
const PREVIOUS_MEMBER_DATA_BYTES_MAX = 64 * 1024

/** Returns the name of the Kafka group, or a rejection if the name is invalid or the session lacks the permission. */
export function readGroupName(
  state: State,
  session: Session,
  { group }: Fields,
  permission: 'read' | 'configure',
): string | Rejection {
  if (typeof group !== 'string' || queueNameProblem(group) !== undefined) {
    return invalid('the name of a consumer group must have the form of a queue name')
  }
  return deny(state, session, `${permission} group`, group) ?? group
}

export function readIdentity(state: State, session: Session, fields: Fields): MemberIdentity | Rejection {
  const group = readGroupName(state, session, fields, 'read')
  if (typeof group !== 'string') return group
  const { member, instance } = fields
  if (isShortString(member) && (instance === undefined || (isShortString(instance) && instance !== ''))) {
    return { group, member, instance }
  }
  return invalid(`the ids of a member and of its instance must be strings of up to ${limits.nameBytesMax} characters`)
}

export function isShortString(value: Value): value is string {
  return typeof value === 'string' && value.length <= limits.nameBytesMax
}

export function isInteger(value: Value): value is number {
  return Number.isSafeInteger(value)
}

export function isListOfMaps(value: Value, most: number): value is readonly Fields[] {
  return Array.isArray(value) && value.length <= most && value.every(isObject)
}

/** Validates a member's protocol metadata or assignment, which are opaque bytes in base64 with a size limit. */
export function opaqueRejection({ rules }: State, value: Value, what: string): Rejection | undefined {
  if (typeof value !== 'string' || !BASE64.test(value)) return invalid(`${what} is not in base64`)
  const padding = value.endsWith('==') ? 2 : Number(value.endsWith('='))
  const most = rules.allowsLargeMemberData ? limits.memberDataBytesMax : PREVIOUS_MEMBER_DATA_BYTES_MAX
  if ((3 * value.length) / 4 - padding <= most) return undefined
  return { code: 'PayloadTooLarge', message: `${what} has more than ${most} bytes` }
}
