/**
 * Detects when a job that a client waits for has left its queue. The state machine cannot report that, because it
 * identifies a queued message by its position in the log and not by its id. So the job's position is looked up once,
 * which reads the log. Later checks only look for that position in the in-memory state.
 */
import { limits } from '../../../../wire/limits.ts'
import type { MessageHandle, QueuedMessage } from '../../../../wire/model/queued-message.ts'
import { runInSlices } from '../../../base/time-slice.ts'
import { type JobId, jobKey } from '../../../machine/index.ts'
import { locateMessages } from '../locate.ts'
import type { MessageSource } from '../message-source.ts'

const LOCATIONS_PER_SCAN = 1_000

interface Location extends Pick<QueuedMessage, 'topic' | 'handle' | 'state' | 'attempt'> {
  readonly queue: string
}

export interface SoughtJob {
  readonly id: JobId
  /** Where, and in which state, the job's message was last found. Undefined if it must be searched for. */
  location: Location | undefined
  /** True once the wait for the job's result has ended, so that the search can skip the job. */
  readonly isOver: boolean
}

/** Updates the `location` of each job, which is undefined afterwards if the job's message was not found. */
export async function* searchJobs(
  source: MessageSource,
  queue: string,
  jobs: readonly SoughtJob[],
): AsyncGenerator<undefined> {
  for (const name of new Set(jobs.flatMap(({ location }) => location?.queue ?? []))) {
    const placed = jobs.filter(({ location }) => location?.queue === name)
    for (let at = 0; at < placed.length; at += LOCATIONS_PER_SCAN) {
      await verifyLocations(source, name, placed.slice(at, at + LOCATIONS_PER_SCAN))
      yield
    }
  }
  yield* searchQueue(source, queue, jobs)
  const finding = jobs.some(isSought) ? source.machine.queues.jobs(queue)?.sources() : undefined
  for (const name of finding ? await runInSlices(source.clock, finding) : []) yield* searchQueue(source, name, jobs)
}

function isSought({ location, isOver }: SoughtJob): boolean {
  return location === undefined && !isOver
}

async function verifyLocations(
  { machine, clock }: MessageSource,
  queue: string,
  jobs: readonly SoughtJob[],
): Promise<void> {
  const positions = new Map<number, number[]>()
  for (const { index, position } of jobs.map(({ location }) => location!.handle)) {
    positions.getOrInsert(index, []).push(position)
  }
  const locating = machine.queues.locate(queue, positions)
  const keyOf = ({ index, position }: MessageHandle) => `${index} ${position}`
  const present = new Map(locating && (await runInSlices(clock, locating)).map((copy) => [keyOf(copy.handle), copy]))
  const view = machine.streamGroups.unread('group', queue)
  for (const job of jobs) {
    const { topic, handle } = job.location!
    const { unread } = handle
    if (unread === undefined) {
      const copy = present.get(keyOf(handle))
      job.location = copy && { queue, topic, handle, state: copy.state, attempt: copy.attempt }
    } else if (view?.copiesAt(unread, topic)[0]?.handle.queue !== unread.queue) job.location = undefined
  }
}

async function* searchQueue(
  source: MessageSource,
  name: string,
  jobs: readonly SoughtJob[],
): AsyncGenerator<undefined> {
  // For a stream group, search its queue, then the unread messages of its stream, and then its queue again, since the
  // group may have fetched the message from the stream between the first two searches.
  for (const unread of source.machine.streamGroups.unread('group', name) === undefined
    ? [false]
    : [false, true, false]) {
    const sought = jobs.filter(isSought)
    for (let at = 0; at < sought.length; at += limits.namedMessagesMax) {
      const batch = sought.slice(at, at + limits.namedMessagesMax).filter(isSought)
      const byId = new Map(batch.map((job) => [jobKey(job.id), job]))
      const query = { name, unread, messages: batch.map(({ id }) => id) }
      for (let after: string | undefined; batch.some(isSought);) {
        const page = await locateMessages(source, after === undefined ? query : { ...query, after }, {})
        for (const { topic, handle, state, attempt, ...id } of page?.messages ?? [])
          byId.get(jobKey(id))!.location = { queue: name, topic, handle, state, attempt }
        yield
        after = page?.next
        if (after === undefined) break
      }
    }
  }
}
