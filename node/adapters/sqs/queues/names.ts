/**
 * The URLs and ARNs of queues. Only the queue name is read from a request's URL or ARN. The host and the account are
 * ignored, since programs have Amazon's values hard-coded.
 */

import { limits } from '../../../../wire/limits.ts'
import type { Need } from '../../../../wire/model/permissions/decisions.ts'
import { missingPermission } from '../../../../wire/model/permissions/refusals.ts'
import type { QueueSettings } from '../../../../wire/model/queue-settings.ts'
import { reportNameConflict } from '../../shared/names.ts'
import { AwsError, invalidParameter, missingParameter, quoted } from '../codec/errors.ts'
import { ACCOUNT, type Call } from '../operation.ts'

const FIFO_SUFFIX = '.fifo'

/** A queue's name, and its settings at the time of the lookup in the local replica. */
export interface NamedQueue {
  readonly name: string
  readonly settings: QueueSettings
}

export function isFifo(name: string): boolean {
  return name.endsWith(FIFO_SUFFIX)
}

export function queueUrl({ baseUrl }: Call, name: string): string {
  return `${baseUrl}/${ACCOUNT}/${encodeURIComponent(name)}`
}

export function queueArn({ region }: Call, name: string): string {
  return `arn:aws:sqs:${region}:${ACCOUNT}:${name}`
}

export function nameInArn(arn: string): string | undefined {
  return /^arn:[\w-]+:sqs:[^:]*:[^:]*:(.+)$/.exec(arn)?.[1]
}

/** Older clients send the request to the queue's URL, and leave the parameter `QueueUrl` out. */
export function nameInUrl({ path }: Call, url: string | undefined): string {
  const address = url || path
  let end = address.length
  while (address[end - 1] === '/') end--
  const encoded = address.slice(address.lastIndexOf('/', end - 1) + 1, end)
  if (encoded === '') throw missingParameter('QueueUrl')
  try {
    return decodeURIComponent(encoded)
  } catch {
    throw new AwsError('InvalidAddress', `The address ${quoted(encoded)} is not valid.`)
  }
}

export function checkNewName(name: string, wantsFifo: boolean): void {
  if (name.length > 80 || !/^[\w-]+(\.fifo)?$/.test(name)) {
    throw invalidParameter('The name of a queue must have 1 to 80 letters, digits, hyphens and underscores.')
  }
  if (isFifo(name) === wantsFifo) return
  throw invalidParameter(
    `The name of a queue ends with ${FIFO_SUFFIX} if its attribute FifoQueue is true, and only then.`,
  )
}

/** Any permission implies `see`. An overlong name is refused without matching it against the caller's patterns. */
export function mayUse({ view }: Call, name: string, need: Need = 'see'): boolean {
  return name.length <= limits.nameBytesMax && view.may(need, name)
}

/** Call this before reporting a missing queue: callers without permission must not learn whether it exists. */
export function checkPermission(call: Call, name: string, need: Need = 'see'): void {
  if (mayUse(call, name, need)) return
  if (name.length > limits.nameBytesMax) throw invalidParameter(`The name ${quoted(name)} is too long for a queue.`)
  if (!call.host.isAttached(call.client.session))
    throw new AwsError('ServiceUnavailable', 'The node has lost its cluster.', 503)
  throw new AwsError('AccessDenied', missingPermission(call.user, need, name), 403)
}

/**
 * Looks the queue up in the local replica, so its settings may be slightly outdated. If the queue is not there, waits
 * for the replica to catch up and looks again. Throws if the queue does not exist, or if the caller may not see it.
 *
 * The permission `need` is only named in that error. The cluster enforces it later, when it applies the command.
 */
export async function queueNamed(call: Call, name: string, need: Need = 'see'): Promise<NamedQueue> {
  const known = call.view.queueInfo(name)
  if (known !== undefined) return { name, settings: known }
  await call.host.cluster.catchUp()
  if (!mayUse(call, name)) checkPermission(call, name, need)
  const settings = call.view.queueInfo(name)
  if (settings !== undefined) return { name, settings }
  const conflict = reportNameConflict(call.host, 'sqs', name, 'queue')
  throw new AwsError('QueueDoesNotExist', `The specified queue does not exist: ${conflict ?? quoted(name)}.`)
}

export function queueAt(call: Call, url: string | undefined, need?: Need): Promise<NamedQueue> {
  return queueNamed(call, nameInUrl(call, url), need)
}
