/**
 * SQS's message move tasks. Each runs as a redrive or move in the cluster, and continues after its request has ended.
 * Details that the cluster does not record are stored in the settings of the source queue. A task is listed for as long
 * as the cluster remembers its redrive.
 */

import * as z from 'zod'
import { parseJson } from '../../../../wire/guards.ts'
import type { Need } from '../../../../wire/model/permissions/decisions.ts'
import { missingPermission } from '../../../../wire/model/permissions/refusals.ts'
import { AwsError, invalidParameter, quoted } from '../codec/errors.ts'
import { integer, list, structure, text } from '../codec/shapes.ts'
import { type Call, inRange, operation, required } from '../operation.ts'
import { checkPermission, isFifo, mayUse, nameInArn, queueArn } from './names.ts'
import { storedValue, updateQueue } from './stored.ts'
import { taskHandleOf, taskOf } from './task-handle.ts'

const TASKS_MAX = 10
const PER_SECOND_MAX = 500
const STORED_AS = 'moveTasks'

const taskSchema = z.object({
  redrive: z.int(),
  startedMs: z.int(),
  total: z.int(),
  /** The name of the destination queue. It is stored here, since the redrive forgets a destination that is deleted. */
  destination: z.string().optional(),
  /** Whether the move task was cancelled. The cluster's redrive records this too. */
  isCancelled: z.literal(true).optional(),
  /**
   * Why the move task will leave messages in the source queue. It is reported as `FailureReason` when the task ends.
   */
  failure: z.string().optional(),
})
const tasksSchema = z.array(taskSchema)

type Task = z.infer<typeof taskSchema>

/** Any client may have written the value, so invalid data gives an empty list. */
function tasksIn(stored: string | undefined): Task[] {
  return tasksSchema.safeParse(parseJson(stored ?? '[]')).data ?? []
}

function queueOf(call: Call, parameter: string, arn: string | undefined, need: Need = 'read') {
  const name = nameInArn(required(parameter, arn))
  if (name === undefined) throw invalidParameter(`${parameter} must be the ARN of a queue.`)
  return statsOf(call, name, need)
}

function statsOf(call: Call, name: string, need: Need = 'read') {
  checkPermission(call, name, need)
  const stats = call.view.queueStats(name)
  if (stats === undefined) throw notFound(`The queue ${quoted(name)} does not exist.`)
  return stats
}

function notFound(message: string): AwsError {
  return new AwsError('ResourceNotFoundException', message, 404)
}

/** Never rejects, since a task runs and can be cancelled without its stored details. */
async function updateTasks(call: Call, queue: string, change: (tasks: Task[]) => Task[]): Promise<void> {
  await updateQueue(call, queue, (stored) => {
    stored.set(STORED_AS, JSON.stringify(change(tasksIn(stored.get(STORED_AS))).slice(-TASKS_MAX)))
    return undefined
  }).catch(() => {})
}

type DeadLetterCounts = readonly { readonly queue: string; readonly messages: number }[]

async function deadLettersIn({ client }: Call, queue: string): Promise<DeadLetterCounts> {
  return await client.query('deadLetters', { name: queue })
}

function missingSource({ host }: Call, counts: DeadLetterCounts): string | undefined {
  const gone = counts.find(({ queue }) => host.publicFacts.kindOf(queue) !== 'queue')
  return gone && `The source queue ${quoted(gone.queue)} no longer exists.`
}

/**
 * Returns the reason why a move task cannot send all ready messages back to their source queues, or undefined if it
 * can. This is checked in advance, because the redrive skips such messages silently. Throws if the caller lacks
 * permission for every source queue.
 */
async function failureOfRedrive(call: Call, queue: string, ready: number): Promise<string | undefined> {
  const { host, client } = call
  const counts = await deadLettersIn(call, queue)
  const origins = counts.map((count) => count.queue)
  const missingFor = (origin: string) => (['read', 'write'] as const).find((need) => !mayUse(call, origin, need))
  const forbidden = host.may(client.session, 'manage') ? [] : origins.filter((origin) => missingFor(origin))
  if (forbidden.length > 0) {
    const reason = `${missingPermission(call.user, missingFor(forbidden[0]!)!, forbidden[0])}, which is a source queue.`
    if (forbidden.length === origins.length) throw new AwsError('AccessDenied', reason, 403)
    return reason
  }
  const gone = missingSource(call, counts)
  if (gone !== undefined) return gone
  // The queue's length may have changed while its dead letters were counted, so the lower length is used.
  const all = Math.min(ready, call.view.queueInfo(queue)?.ready ?? 0)
  const dead = counts.reduce((sum, { messages }) => sum + messages, 0)
  return all > dead ? 'Some messages have no source queue, since they are no dead letters.' : undefined
}

export const startMoveTask = operation({
  input: { SourceArn: text, DestinationArn: text, MaxNumberOfMessagesPerSecond: integer },
  output: { TaskHandle: text },
  async handle(call, { SourceArn, DestinationArn, MaxNumberOfMessagesPerSecond: perSecond }) {
    const { queue, ready: total } = queueOf(call, 'SourceArn', SourceArn)
    const to = DestinationArn ? queueOf(call, 'DestinationArn', DestinationArn, 'write').queue : undefined
    inRange('MaxNumberOfMessagesPerSecond', perSecond, 1, PER_SECOND_MAX)
    if (!call.view.keepsDeadLetters(queue)) throw invalidParameter('The source must be a dead-letter queue.')
    if (to !== undefined && isFifo(to) !== isFifo(queue))
      throw invalidParameter('Both queues must be FIFO queues, or neither.')
    const failure = to === undefined ? await failureOfRedrive(call, queue, total) : undefined
    const { redrives = [] } = statsOf(call, queue)
    if (redrives.some(({ isDone }) => !isDone)) throw invalidParameter('A task for this queue is running already.')
    const shared = { queue, mayStop: true, inOrder: isFifo(queue), ...(perSecond !== undefined && { perSecond }) }
    const result = await call.client.command(
      to === undefined ? { type: 'redrive', ...shared } : { type: 'move', to, ...shared },
    )
    const redrive = result.redrive as number
    await updateTasks(call, queue, (tasks) => [
      ...tasks,
      { redrive, startedMs: call.host.cluster.now(), total, failure, destination: to },
    ])
    return { TaskHandle: taskHandleOf(call, queue, redrive) }
  },
})

export const cancelMoveTask = operation({
  input: { TaskHandle: text },
  output: { ApproximateNumberOfMessagesMoved: integer },
  async handle(call, { TaskHandle }) {
    const { queue, redrive } = taskOf(required('TaskHandle', TaskHandle))
    const find = () => statsOf(call, queue).redrives?.find((each) => each.redrive === redrive)
    if (find()?.isDone !== false) throw notFound('No running task has this handle.')
    await updateTasks(call, queue, (tasks) =>
      tasks.map((task) => (task.redrive === redrive ? { ...task, isCancelled: true } : task)),
    )
    await call.client.command({ type: 'endRedrive', queue, redrive })
    return { ApproximateNumberOfMessagesMoved: find()?.moved }
  },
})

/** As in SQS, the `FailureReason` for a deleted destination is an error code instead of a sentence. */
function failureOfStop({ queue, reason }: { readonly queue: string; readonly reason: string }): string {
  return reason === 'deleted' ? 'AWS.SimpleQueueService.NonExistentQueue' : `The queue '${queue}' is ${reason}.`
}

const taskShape = structure({
  TaskHandle: text,
  Status: text,
  SourceArn: text,
  DestinationArn: text,
  MaxNumberOfMessagesPerSecond: integer,
  ApproximateNumberOfMessagesMoved: integer,
  ApproximateNumberOfMessagesToMove: integer,
  FailureReason: text,
  StartedTimestamp: integer,
})

export const listMoveTasks = operation({
  input: { SourceArn: text, MaxResults: integer },
  output: { Results: list(taskShape, 'ListMessageMoveTasksResultEntry') },
  async handle(call, { SourceArn, MaxResults = 1 }) {
    const stats = queueOf(call, 'SourceArn', SourceArn)
    const tasks = tasksIn(storedValue(stats, STORED_AS))
    const latest = (stats.redrives ?? []).slice(-inRange('MaxResults', MaxResults, 1, TASKS_MAX)).reverse()
    const listed = latest.map((each) => ({ ...tasks.find((task) => task.redrive === each.redrive), ...each }))
    const isShort = ({ isDone, to, moved, total = 0 }: (typeof listed)[number]) =>
      isDone && to === undefined && moved < total
    // If a finished task has moved fewer messages than expected, check whether a source queue was deleted while it ran.
    const gone = listed.some(isShort) ? missingSource(call, await deadLettersIn(call, stats.queue)) : undefined
    const Results = listed.map((task) => {
      const {
        redrive,
        to = task.destination,
        perSecond,
        moved,
        isDone,
        stoppedBy,
        startedMs,
        total,
        isCancelled,
        failure,
      } = task
      const skipped = isDone && !isCancelled ? (failure ?? (isShort(task) ? gone : undefined)) : undefined
      const FailureReason = stoppedBy ? failureOfStop(stoppedBy) : skipped
      const ended = FailureReason !== undefined ? 'FAILED' : isCancelled ? 'CANCELLED' : 'COMPLETED'
      return {
        TaskHandle: isDone ? undefined : taskHandleOf(call, stats.queue, redrive),
        Status: isDone ? ended : isCancelled ? 'CANCELLING' : 'RUNNING',
        SourceArn: queueArn(call, stats.queue),
        DestinationArn: to && queueArn(call, to),
        MaxNumberOfMessagesPerSecond: perSecond,
        ApproximateNumberOfMessagesMoved: moved,
        // A task may move more than its initial total, since messages that were in flight at its start may come back.
        ApproximateNumberOfMessagesToMove: total === undefined ? undefined : Math.max(total, moved),
        FailureReason,
        StartedTimestamp: startedMs,
      }
    })
    return { Results }
  },
})
