/**
 * Reports the requests that the SQS adapter itself rejects to the metrics and the audit log. Requests that the cluster
 * rejects are already reported by the node.
 */
import { unescape as decodeLeniently } from 'node:querystring'
import type { ErrorCode } from '../../../wire/errors.ts'
import { recoverable } from '../../logging/audit.ts'
import type { BatchResult } from './batch.ts'
import { AwsError } from './codec/errors.ts'
import type { Call } from './operation.ts'

const publishes = new Set(['SendMessage', 'SendMessageBatch', 'Publish', 'PublishBatch'])

/**
 * The operations that change or delete something, each with its action name in the audit log. Every failure of these
 * operations is audited.
 */
const changes: Readonly<Record<string, string>> = {
  DeleteQueue: 'deleteQueue',
  PurgeQueue: 'purgeQueue',
  SetQueueAttributes: 'configureQueue',
  TagQueue: 'configureQueue',
  UntagQueue: 'configureQueue',
  StartMessageMoveTask: 'redrive',
  CancelMessageMoveTask: 'endRedrive',
  DeleteTopic: 'deleteExchange',
  SetTopicAttributes: 'configureExchange',
  TagResource: 'configureExchange',
  UntagResource: 'configureExchange',
  SetSubscriptionAttributes: 'bindExchange',
  Unsubscribe: 'unbindExchange',
}
/**
 * The operations that create something, each with its action name in the audit log. Their failures are audited only if
 * a permission is missing. The same holds for operations that have no action name.
 */
const declarations: Readonly<Record<string, string>> = {
  CreateQueue: 'configureQueue',
  CreateTopic: 'declareExchange',
  Subscribe: 'bindExchange',
}

const errorCodes: Readonly<Record<string, ErrorCode>> = {
  AccessDenied: 'Forbidden',
  AuthorizationError: 'Forbidden',
  QueueDoesNotExist: 'NotFound',
  NotFound: 'NotFound',
  ResourceNotFound: 'NotFound',
  ResourceNotFoundException: 'NotFound',
  BatchRequestTooLong: 'PayloadTooLarge',
  ServiceUnavailable: 'NoQuorum',
}

type Input = Readonly<Record<string, unknown>>

interface Request {
  readonly action: string
  readonly input: unknown
  /** The caller's IP address. */
  readonly from: string | undefined
}

/** Runs the handler of an operation, and reports its rejections to the metrics or the audit log. */
export function reported(call: Call, request: Request, handle: () => unknown): Promise<unknown> {
  return publishes.has(request.action) ? counted(call, request.input as Input, handle) : audited(call, request, handle)
}

async function counted({ host }: Call, input: Input, handle: () => unknown): Promise<unknown> {
  try {
    const result = await handle()
    // Count only the entries that are the sender's fault. The others have failed in the cluster, which counts them
    // itself.
    const invalid = (result as Partial<BatchResult<object>>).Failed?.filter(({ SenderFault }) => SenderFault)
    if (invalid?.length) host.countRefused('Validation', invalid.length)
    return result
  } catch (error) {
    const entries = input.Entries ?? input.PublishBatchRequestEntries
    if (error instanceof AwsError) host.countRefused(errorCodeOf(error), Array.isArray(entries) ? entries.length : 1)
    throw error
  }
}

async function audited(call: Call, { action, input, from }: Request, handle: () => unknown): Promise<unknown> {
  const audit = call.host.auditOf(call.client.session)
  const command = changes[action] ?? declarations[action]
  const line = () => ({ from, action: command ?? action, subject: subjectOf(call, input as Input) })
  const end = command === undefined ? undefined : audit?.begin(line())
  try {
    const result = await (end === undefined ? handle() : recoverable(audit, line(), Promise.resolve(handle())))
    end?.()
    return result
  } catch (error) {
    const code = error instanceof AwsError ? errorCodeOf(error) : undefined
    if (end !== undefined) end(code === 'Forbidden' || action in changes ? code : undefined)
    else if (code === 'Forbidden') audit?.rejected({ ...line(), isRoutine: true }, code)
    throw error
  }
}

function errorCodeOf({ type }: AwsError): ErrorCode {
  return errorCodes[type] ?? 'Validation'
}

/** Returns the name of the queue or topic that a request concerns, even if the input is invalid. */
function subjectOf({ path }: Call, input: Input): string {
  const arn = input.TopicArn ?? input.ResourceArn ?? input.SubscriptionArn ?? input.SourceArn
  if (typeof arn === 'string') return arn.split(':', 6)[5] ?? arn
  const name = input.QueueName ?? input.Name ?? input.TaskHandle
  if (typeof name === 'string') return name
  const url = String(input.QueueUrl || path)
  return decodeLeniently(url.slice(url.lastIndexOf('/', url.length - 2) + 1).replace(/\/$/, ''))
}
