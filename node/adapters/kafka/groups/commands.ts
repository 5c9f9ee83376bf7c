/** Helpers for the requests about Kafka groups: group names, sending commands, and Kafka's error codes. */

import { MeshError } from '../../../../wire/errors.ts'
import type { ControlCommand } from '../../../../wire/frames/control.ts'
import { limits } from '../../../../wire/limits.ts'
import type { KafkaGroupView, MemberIdentity } from '../../../../wire/model/consumer-group.ts'
import { encodeName } from '../../../../wire/model/name-escape.ts'
import { queueNameProblem } from '../../../../wire/model/names.ts'
import { attempt, Code, KafkaError, type Translation } from '../errors.ts'
import { refusal } from '../reporting.ts'
import type { RequestContext } from '../request-context.ts'

/**
 * The size limit for the JSON of a Kafka group's command. It ensures that the command fits into a frame, since a frame
 * that is too large would end the session.
 */
const COMMAND_BYTES_MAX = limits.smallMessageBytesMax
/** A client id is truncated to this length, so that a member id has room for the client id and a UUID. */
const CLIENT_CHARS_MAX = 200

export const groupErrors: Translation = {
  UnknownMember: Code.unknownMemberId,
  MemberFenced: Code.fencedInstanceId,
  StaleGeneration: Code.illegalGeneration,
  Rebalancing: Code.rebalanceInProgress,
  InconsistentProtocol: Code.inconsistentGroupProtocol,
  Forbidden: Code.groupAuthorizationFailed,
  Validation: Code.invalidRequest,
  PayloadTooLarge: Code.messageTooLarge,
  LimitExceeded: Code.groupMaxSizeReached,
  Overloaded: Code.coordinatorLoadInProgress,
  otherwise: Code.coordinatorNotAvailable,
}

/** Returns the cluster's name for a Kafka group id, or undefined if the id is empty or too long. */
export function groupNameOf(id: string): string | undefined {
  const name = id.length > limits.nameBytesMax ? '' : encodeName(id)
  return queueNameProblem(name) === undefined ? name : undefined
}

/** The permission that a request needs for a group: `read` to use it, `configure` to delete it or its offsets. */
type GroupPermission = 'read' | 'configure'

/** Returns the name of the group. Throws KafkaError unless the id is valid, and the user has the permission for it. */
export function permittedGroup(
  context: RequestContext,
  id: string,
  permission: GroupPermission = 'read',
  invalid: Code = Code.invalidGroupId,
): string {
  const name = groupNameOf(id)
  if (name === undefined) throw new KafkaError(invalid, `the id of a group has 1 to ${limits.nameBytesMax} bytes`)
  if (context.may(permission === 'read' ? 'read group' : 'configure group', name)) return name
  throw refusal(context, Code.groupAuthorizationFailed, permission, name)
}

/**
 * Returns the Kafka group after catching up with the leader, or undefined if there is none. Throws KafkaError if the id
 * is invalid or forbidden. The permission is checked again after the wait, since the group would look missing to a user
 * who has lost the permission meanwhile.
 */
export async function currentGroup(
  context: RequestContext,
  id: string,
  permission?: GroupPermission,
  invalid?: Code,
): Promise<KafkaGroupView | undefined> {
  permittedGroup(context, id, permission, invalid)
  await context.catchUp()
  return context.view.consumerGroup(permittedGroup(context, id, permission, invalid))
}

/** Throws KafkaError if the group id is invalid or forbidden. */
export function identityOf(
  context: RequestContext,
  request: { readonly groupId: string; readonly memberId: string; readonly groupInstanceId: string | null },
): MemberIdentity {
  const group = permittedGroup(context, request.groupId)
  return { group, member: request.memberId, instance: request.groupInstanceId || undefined }
}

/** Sends a command about a group, and resolves when this node's replica has applied it. Rejects with MeshError. */
export async function send(
  { raw, warn, isLarge }: RequestContext,
  command: ControlCommand & { readonly group: string },
): Promise<void> {
  try {
    if (isLarge || Buffer.byteLength(JSON.stringify(command)) > COMMAND_BYTES_MAX) {
      throw new MeshError('PayloadTooLarge', `the request has more than ${COMMAND_BYTES_MAX} bytes when it is encoded`)
    }
    await raw.command(command)
  } catch (error) {
    // Log the reason, because the responses have no field that could tell the client which limit it has hit.
    const isLimit =
      error instanceof MeshError && ['LimitExceeded', 'PayloadTooLarge', 'Validation'].includes(error.code)
    if (isLimit) warn('refused a request of a consumer group', { group: command.group, reason: error.message })
    throw error
  }
}

export async function codeOf(work: () => Promise<void>, translation = groupErrors): Promise<Code> {
  return (await attempt(work, translation))?.errorCode ?? Code.none
}

/** Does not split a surrogate pair. */
export function shortened(id: string): string {
  return id.slice(0, CLIENT_CHARS_MAX).replace(/[\ud800-\udbff]$/, '')
}
