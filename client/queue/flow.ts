/** Implements `client.flow`, which sends a tree of jobs in one frame. */

import { MeshError } from '../../wire/errors.ts'
import type { JobShape } from '../../wire/frames/flow.ts'
import { PublishFrameBuilder } from '../../wire/frames/publish.ts'
import { limits } from '../../wire/limits.ts'
import { decodeMessage, withProperties } from '../../wire/message/message.ts'
import { queueDestination } from '../../wire/model/destination.ts'
import { checkQueueName } from '../../wire/model/name-checks.ts'
import type { Settings } from '../base/connect-options.ts'
import { callersTrace } from '../base/handler-context.ts'
import { isOptions, rejectUnknown } from '../base/options.ts'
import type { QueueContract } from '../message/contracts.ts'
import { checkSize, encodeChecked } from '../message/encode.ts'
import type { Body } from '../message/message.ts'
import { allValid, validateOutgoing } from '../message/schema.ts'
import type { BodyFor } from '../message/topic.ts'
import type { TransactionOptions } from '../publish/pending-transaction.ts'
import { attributesOf, MESSAGE_OPTIONS, type MessageOptions } from '../publish/publish-options.ts'
import type { Session } from '../session.ts'
import { Queue } from './queue.ts'

/**
 * A job for `client.flow`, with the jobs that must complete before it. Only the root may have a `dedupId`, which covers
 * the whole tree. Only a job without children may have `delayMs` or `deliverAt`.
 */
export interface FlowJob extends Omit<MessageOptions, 'requireQueue' | 'debounce'> {
  /** The job's queue, which must exist. With a contract or the handle of `client.queue`, its schema applies. */
  readonly queue: string | Queue<Body, Body> | QueueContract
  /** The body of the job's message. */
  readonly body: unknown
  /** The jobs that this one waits for. `message.childResults()` returns their results in this order. */
  readonly children?: readonly FlowJob[] | undefined
  /**
   * What happens to this job if one of its children ends without completing. `fail`: it becomes a dead letter.
   * `continue`: it runs when all children have ended, and that child's result is undefined. Default `fail`.
   */
  readonly onChildFailure?: 'fail' | 'continue' | undefined
}

/**
 * The compile-time check of a tree of jobs for `client.flow`: each body must have the type of its queue's handle or
 * contract, and no job may have an unknown field. Bodies are not checked if the tree is typed as a plain `FlowJob`.
 */
export type CheckedFlowJob<Job> = {
  readonly [Field in keyof Job]: Field extends 'body'
    ? Job[keyof Job & 'queue'] extends { send(body: infer Given): unknown }
      ? Given
      : BodyFor<Job[keyof Job & 'queue']>
    : Field extends 'children'
      ? readonly CheckedFlowJob<Extract<Job[Field], readonly unknown[]>[number]>[] | undefined
      : Field extends keyof FlowJob
        ? Job[Field]
        : never
}

/** The result of `client.flow`. */
export interface FlowAck {
  /** The id of the root's message. */
  readonly id: string
  /** The ids of all jobs in depth-first order, parents first. A deduplicated flow has only the root's id. */
  readonly ids: readonly string[]
  /** True if the flow was not stored, because its root's `dedupId` is a duplicate. `id` is then the original's id. */
  readonly duplicate?: true
}

const JOB_FIELDS = [
  'queue',
  'body',
  'children',
  'onChildFailure',
  ...MESSAGE_OPTIONS.filter((name) => name !== 'requireQueue' && name !== 'debounce'),
]

export async function sendFlow(
  root: FlowJob,
  options: TransactionOptions | undefined,
  session: Session,
  { telemetry }: Settings,
): Promise<FlowAck> {
  rejectUnknown('flow', options, ['signal', 'timeoutMs'], 'second')
  const jobs = flatten(root, 0, [])
  const builder = new PublishFrameBuilder({ flow: jobs })
  const callers = callersTrace()
  const trace = telemetry?.activeTrace?.(callers) ?? callers
  const queues = new Set<string>()
  const validations = jobs.map(({ job }, index) =>
    namingJob(index, () => {
      const { name, schema } = Queue.partsOf(job.queue)
      if (!queues.has(name)) checkQueueName(name)
      queues.add(name)
      builder.add(
        queueDestination(name),
        withChildCount(encodeChecked(job.body, job, trace), job),
        attributesOf(job, false),
      )
      return schema && validateOutgoing(schema, job.body, `the job for the queue '${name}'`)
    }),
  )
  if (builder.length > limits.frameBytesMax) throw tooLarge(`${limits.frameBytesMax} bytes`)
  if (queues.size > limits.frameTopicsMax) throw tooLarge(`${limits.frameTopicsMax} queues`)
  const keys = jobs.flatMap(({ job }) => job.key ?? [])
  const content = { builder, messages: jobs.length, keys, isFlow: true, decided() {} }
  const result = await session.publisher.transact(content, options, allValid(validations))
  const id = result.ids[0]!
  return 'duplicate' in result ? { id, ids: [id], duplicate: true } : { id, ids: result.ids }
}

type PlacedJob = JobShape & { readonly job: FlowJob }

/** Validates a tree, and appends its jobs to `jobs` in depth-first order. */
function flatten(job: FlowJob, depth: number, jobs: PlacedJob[]): PlacedJob[] {
  namingJob(jobs.length, () => checkFields(job))
  const { children = [], onChildFailure } = job
  if (depth === limits.flowLevelsMax) throw tooLarge(`${limits.flowLevelsMax} levels, or contains itself`)
  if (jobs.length === limits.jobsPerFlowMax) throw tooLarge(`${limits.jobsPerFlowMax} jobs`)
  jobs.push({ job, depth, continues: onChildFailure === 'continue' })
  for (const child of children) flatten(child, depth + 1, jobs)
  return jobs
}

function checkFields(job: FlowJob): void {
  if (!isOptions(job)) throw new MeshError('Validation', 'a job must be an object with a queue and a body')
  rejectUnknown('a job', job, JOB_FIELDS)
  const { children = [], onChildFailure = 'fail' } = job
  if (!Array.isArray(children)) throw new MeshError('Validation', 'children must be an array of jobs')
  if (onChildFailure !== 'fail' && onChildFailure !== 'continue')
    throw new MeshError('Validation', "onChildFailure must be 'fail' or 'continue'")
}

/** Runs `action`. If it throws a MeshError, prefixes the message with "job N of the flow", as the nodes do. */
function namingJob<T>(index: number, action: () => T): T {
  try {
    return action()
  } catch (cause) {
    if (!(cause instanceof MeshError)) throw cause
    throw new MeshError(cause.code, `job ${index + 1} of the flow: ${cause.message}`, { cause })
  }
}

function withChildCount(message: Uint8Array, { children }: FlowJob): Uint8Array {
  if (!children?.length) return message
  const { body, properties } = decodeMessage(message)
  const parent = withProperties(body, { ...properties, childCount: children.length })
  parent[0] = parent[0]! | message[0]!
  checkSize(parent)
  return parent
}

function tooLarge(most: string): MeshError {
  return new MeshError('PayloadTooLarge', `the flow has more than ${most}`)
}
