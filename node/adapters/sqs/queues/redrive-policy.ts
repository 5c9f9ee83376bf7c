/**
 * A redrive policy maps to the settings `deadLetter` and `maxAttempts`. The allow policy of a queue says which queues
 * may name it as their dead-letter queue.
 */
import { parseJson } from '../../../../wire/guards.ts'
import type { SettingChanges } from '../../../../wire/model/queue-settings.ts'
import { type AwsError, invalidParameter, quoted } from '../codec/errors.ts'
import type { Call } from '../operation.ts'
import { checkPermission, isFifo, type NamedQueue, nameInArn, queueArn } from './names.ts'
import { type Stored, storedValue } from './stored.ts'

const RECEIVE_COUNT_MAX = 1_000
const DEFAULT_RECEIVE_COUNT = 10
const ALLOWED_SOURCES_MAX = 10
/**
 * The key under which `maxReceiveCount` is stored if a redrive policy names the queue itself as the dead-letter queue.
 * SQS accepts such a policy, and the messages stay in the queue.
 */
const OWN_RECEIVE_COUNT = 'ownReceiveCount'

/**
 * The settings of a queue without a redrive policy: messages are redelivered at once and without limit, and rejected
 * ones go to the default dead-letter queue.
 */
const NO_REDRIVE: SettingChanges = { deadLetter: null, maxAttempts: null, retry: null }

interface AllowPolicy {
  readonly redrivePermission?: unknown
  readonly sourceQueueArns?: unknown
}

export function redrivePolicyOf({ name, settings }: NamedQueue, call: Call): string | undefined {
  const { deadLetter, maxAttempts } = settings
  const hasOther = typeof deadLetter === 'string' && maxAttempts !== undefined
  const maxReceiveCount = hasOther ? maxAttempts : Number(storedValue(settings, OWN_RECEIVE_COUNT))
  if (!maxReceiveCount) return undefined
  return JSON.stringify({ deadLetterTargetArn: queueArn(call, hasOther ? deadLetter : name), maxReceiveCount })
}

export function isPolicyOf({ name, settings }: NamedQueue, policy: string, call: Call): boolean {
  const stored: Stored = new Map()
  const { deadLetter, maxAttempts } = redriveChanges(policy, name, call, stored)
  if (stored.has(OWN_RECEIVE_COUNT)) return stored.get(OWN_RECEIVE_COUNT) === storedValue(settings, OWN_RECEIVE_COUNT)
  return deadLetter === settings.deadLetter && maxAttempts === settings.maxAttempts
}

/** Validates a redrive policy, and returns the settings that it maps to. `policy` is a JSON object, or empty. */
export function redriveChanges(policy: string, queue: string, call: Call, stored: Stored): SettingChanges {
  const changes = settingsOfPolicy(policy, queue, call, stored)
  const chosen = call.view.queueInfo(queue)?.retry
  if (chosen === undefined || chosen.initialMs === 0) return changes
  // A backoff that was chosen through the SDK is no part of a redrive policy, and stays.
  const { retry: _, ...others } = changes
  return others
}

function settingsOfPolicy(policy: string, queue: string, call: Call, stored: Stored): SettingChanges {
  stored.delete(OWN_RECEIVE_COUNT)
  const fields: Readonly<Record<string, unknown>> = JSON.parse(policy || '{}')
  if (Object.keys(fields).length === 0) {
    const settings = call.view.queueInfo(queue)
    if (settings === undefined || storedValue(settings, 'CreatedTimestamp') !== undefined) return NO_REDRIVE
    // Another protocol has declared this queue. Reset its dead-letter settings only if SQS clients see them as a
    // redrive policy.
    return redrivePolicyOf({ name: queue, settings }, call) === undefined ? {} : NO_REDRIVE
  }
  const { deadLetterTargetArn: arn, maxReceiveCount = DEFAULT_RECEIVE_COUNT } = fields
  const maxAttempts = ['string', 'number'].includes(typeof maxReceiveCount) ? Number(maxReceiveCount) : 0
  if (!Number.isInteger(maxAttempts) || maxAttempts < 1 || maxAttempts > RECEIVE_COUNT_MAX) {
    throw invalidPolicy(`maxReceiveCount must be from 1 to ${RECEIVE_COUNT_MAX}`)
  }
  const deadLetter = typeof arn === 'string' ? nameInArn(arn) : undefined
  if (deadLetter === undefined) throw invalidPolicy('deadLetterTargetArn must be the ARN of a queue')
  checkPermission(call, deadLetter)
  const target = call.view.queueInfo(deadLetter)
  if (target === undefined) throw invalidPolicy(`the dead-letter queue ${quoted(deadLetter)} does not exist`)
  if (deadLetter === queue) {
    stored.set(OWN_RECEIVE_COUNT, `${maxAttempts}`)
    return NO_REDRIVE
  }
  if (isFifo(deadLetter) !== isFifo(queue)) throw invalidPolicy('both queues must be FIFO queues, or neither')
  if (!allows(storedValue(target, 'RedriveAllowPolicy'), queue)) {
    throw invalidPolicy(`the RedriveAllowPolicy of ${quoted(deadLetter)} excludes this queue`)
  }
  // SQS redelivers right after a visibility timeout. Setting `maxAttempts` enables a default backoff, so set that to 0.
  return { deadLetter, maxAttempts, retry: { initialMs: 0 } }
}

/** Any client may have stored the dead-letter queue's `RedriveAllowPolicy`, so an invalid one is ignored. */
function allows(policy: string | undefined, queue: string): boolean {
  const { redrivePermission, sourceQueueArns }: AllowPolicy = JSON.parse(checkAllowPolicy(policy) || '{}')
  if (redrivePermission !== 'byQueue') return redrivePermission !== 'denyAll'
  return (sourceQueueArns as string[]).some((arn) => nameInArn(arn) === queue)
}

/** Validates a `RedriveAllowPolicy`, which may be empty. Returns it unchanged, or undefined if it is invalid. */
export function checkAllowPolicy(policy: string | undefined): string | undefined {
  if (!policy) return policy
  const { redrivePermission: permission, sourceQueueArns: arns }: AllowPolicy = Object(parseJson(policy))
  if (permission === 'allowAll' || permission === 'denyAll') return arns === undefined ? policy : undefined
  const isList =
    Array.isArray(arns) && arns.length <= ALLOWED_SOURCES_MAX && arns.every((arn) => typeof arn === 'string')
  return permission === 'byQueue' && isList ? policy : undefined
}

function invalidPolicy(reason: string): AwsError {
  return invalidParameter(`The RedrivePolicy is invalid: ${reason}.`)
}
