/**
 * Redrives and deletes dead letters that the dashboard or the CLI has chosen one by one. The cluster can choose only by
 * origin and reason, so a choice by error needs a list of the messages. The list may be old by then, so a dead letter
 * is changed only if it still has the error with which it was chosen.
 */
import { groupsOf } from '../wire/collections/groups-of.ts'
import { MeshError } from '../wire/errors.ts'
import { errorLabelOf } from '../wire/model/management/error-groups.ts'
import { checkQueueName } from '../wire/model/name-checks.ts'
import { Client } from './client.ts'
import { deadLettersOf } from './message/dead-letter.ts'
import { type FlowStatus, jobsOf } from './message/flow-reads.ts'
import type { LocatedDeadLetterCount } from './queue/dead-letter-counts.ts'
import type { StoredMessage } from './queue/peek.ts'
import type { RedriveOptions } from './queue/redrive.ts'
import { SingleMessageCall } from './queue/single-messages.ts'

/** One dead letter, without its content. */
export interface DeadLetterRef extends Pick<LocatedDeadLetterCount, 'deadLetterQueue' | 'queue'> {
  readonly id: string
  /** Its error when it was read, from `errorLabelOf`. */
  readonly error: string
  /** True if it has failed because its child in a flow has. */
  readonly failedByChild: boolean
}

/** A call that resolves with the number of dead letters that it has changed. */
export type Step = (options?: Pick<RedriveOptions, 'onProgress' | 'signal'>) => Promise<number>

const CONCURRENT_CALLS = 50

export function deadLetterRefOf({
  queue,
  message,
}: {
  readonly queue: string
  readonly message: StoredMessage
}): DeadLetterRef {
  const death = message.deadLetters[0]!
  const failedByChild = death.child !== undefined
  return { deadLetterQueue: queue, queue: death.queue, id: message.id, error: errorLabelOf(death), failedByChild }
}

/** Keeps the order of `letters`, but returns children first, since a parent that returns before them fails again. */
export async function stepsToRedrive(
  client: Client,
  letters: readonly DeadLetterRef[],
  { to, onChildFailure }: Pick<RedriveOptions, 'to' | 'onChildFailure'> = {},
): Promise<Step[]> {
  if (to !== undefined) checkQueueName(to)
  const parents = letters.filter(({ failedByChild }) => failedByChild)
  const levels = byHeight(letters, await readJobs(client, parents))
  // The origin tells apart the copies of a message that has failed in several queues.
  const batches = levels.flatMap((level) =>
    groupsOf(level, (each) => JSON.stringify([each.deadLetterQueue, each.queue])),
  )
  return batches.map((batch) => (options) => {
    const ids = batch.map(({ id }) => id)
    return callOn(client, batch).redrive(ids, { ...options, to, origin: batch[0]!.queue }, onChildFailure && true)
  })
}

/**
 * The removal of a parent in a flow also removes its descendants, which nobody has chosen. So children are deleted
 * first, and a parent stays if a descendant is left. `onKept` is called for each such parent.
 */
export async function stepsToDelete(
  client: Client,
  letters: readonly DeadLetterRef[],
  onKept: () => void,
): Promise<Step[]> {
  const jobs = await readJobs(client, letters)
  const isParent = (letter: DeadLetterRef) => heightOf(letter, jobs) > 0
  const batches = byHeight(letters, jobs).flatMap(batchesOf)
  return batches.map((batch) => async (options) => {
    const parents = await readJobs(client, batch.filter(isParent))
    const removals = batch.map(async (letter) => {
      const { id, queue: origin } = letter
      if (!hasDescendants(letter, parents))
        return await callOn(client, [letter]).remove(id, { origin, signal: options?.signal })
      onKept()
      return false
    })
    const results = await Promise.allSettled(removals)
    const deleted = results.filter((each) => each.status === 'fulfilled' && each.value).length
    const errors = results.flatMap((each): MeshError[] => (each.status === 'rejected' ? [each.reason] : []))
    const error = errors.find(({ outcome }) => outcome === 'unknown') ?? errors[0]
    if (error === undefined) return deleted
    if (deleted === 0 || error.outcome === 'unknown') throw error
    throw new MeshError(error.code, `only some were deleted: ${error.message}`, { outcome: 'applied', cause: error })
  })
}

/** A call on dead letters of one queue, which sees only those that still have their errors. */
function callOn(client: Client, letters: readonly DeadLetterRef[]): SingleMessageCall {
  const session = Client.sessionOf(client)
  const { idPrefix } = session.settles
  const chosen = new Set(letters.map(({ id, error }) => `${id} ${error}`))
  const call = new SingleMessageCall(letters[0]!.deadLetterQueue, session, Client.settingsOf(client).publishTimeoutMs)
  call.only = ({ session, sequence, isDead, deaths }) =>
    isDead && chosen.has(`${idPrefix}${session}-${sequence} ${errorLabelOf(deadLettersOf(deaths, idPrefix)[0]!)}`)
  return call
}

function batchesOf<T>(items: readonly T[]): T[][] {
  return groupsOf(items, (_, i) => Math.floor(i / CONCURRENT_CALLS))
}

interface Job {
  readonly status: FlowStatus
  /** How many levels of descendants the job has. */
  readonly height: number
}

/** Jobs of flows by their ids. Null if the user may not read the job's flow. */
type Jobs = ReadonlyMap<string, Job | null>

/** Reads all jobs of the flows that these dead letters belong to. */
async function readJobs(client: Client, letters: readonly DeadLetterRef[]): Promise<Jobs> {
  const jobs = new Map<string, Job | null>()
  const measure = (status: FlowStatus): number => {
    const height = status.children.reduce((most, child) => Math.max(most, measure(child) + 1), 0)
    jobs.set(status.id, { status, height })
    return height
  }
  const read = async ({ id, queue }: DeadLetterRef) => {
    try {
      const root = await client.queue(queue).flowOf(id)
      if (root !== undefined) measure(root)
    } catch (error) {
      const { code } = error as MeshError
      if (code !== 'Forbidden' && code !== 'NotFound') throw error
      if (code === 'Forbidden' && !jobs.has(id)) jobs.set(id, null)
    }
  }
  for (const batch of batchesOf(letters)) await Promise.all(batch.filter(({ id }) => !jobs.has(id)).map(read))
  return jobs
}

function heightOf({ id, failedByChild }: DeadLetterRef, jobs: Jobs): number {
  return jobs.get(id)?.height ?? Number(failedByChild)
}

/** Splits dead letters into those without children, their parents, and so on. Each part keeps the order. */
function byHeight(letters: readonly DeadLetterRef[], jobs: Jobs): DeadLetterRef[][] {
  const height = (letter: DeadLetterRef) => heightOf(letter, jobs)
  return groupsOf(letters, height).sort((a, b) => height(a[0]!) - height(b[0]!))
}

/** Whether the parent has descendants that wait, run or are dead letters, or may have some that the user cannot see. */
function hasDescendants({ id }: DeadLetterRef, jobs: Jobs): boolean {
  const job = jobs.get(id)
  if (job === undefined) return false
  return job === null || jobsOf(job.status).some((each) => each.id !== id && each.state !== 'completed' && !each.isGone)
}
