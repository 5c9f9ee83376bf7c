/**
 * Identifies a job of Sidekiq or huey. Their schedulers serialize a due job again before they push it, which may change
 * its other bytes. The ids belong to the machine version.
 */
import { latin1Of } from '../../../redis-keyspace/base/bytes.ts'
import { inflateHead, isCompressed } from './inflate.ts'
import { HUEY_QUEUE_KEY, QUEUE_KEY } from './keys.ts'

const SEARCHED_BYTES = 128
const JID = /^"jid":\s*"?([^",}]+)/
/** The id is the first field of a task. */
const PICKLED_TASK_ID = /Message\x94\x93\x94\(([^\x94]+)/
const JSON_TASK_ID = /^\{"__huey__": "message", "value": \{"id": ([^,]+)/
const UUID_END = /-[\da-f]{4}-([\da-f]{12})/g

/** The id that the adapter sends with the push of a single element, since the machine does not read that element. */
export function pushedJobIdOf(list: string, element: Uint8Array): string | undefined {
  return QUEUE_KEY.test(list) ? jobIdOf(list, latin1Of(element)) : undefined
}

/** `job` is a Latin-1 string. */
export function jobIdOf(queue: string, job: string): string | undefined {
  if (!HUEY_QUEUE_KEY.test(queue)) {
    // Sidekiq writes a job's id after its arguments, which may contain the ids of other jobs.
    const at = job.lastIndexOf('"jid":')
    return at < 0 ? undefined : JID.exec(job.slice(at, at + SEARCHED_BYTES))?.[1]?.replaceAll('\\/', '/')
  }
  const task = isCompressed(job) ? inflateHead(job, SEARCHED_BYTES) : job
  const head = task.slice(0, SEARCHED_BYTES)
  return (PICKLED_TASK_ID.exec(head) ?? JSON_TASK_ID.exec(head))?.[1] ?? sumOfUuids(task)
}

/** With an application's own serializer, any UUID may be the task's id, and their order may change. */
function sumOfUuids(task: string): string | undefined {
  let sum: number | undefined
  for (const [, digits] of task.matchAll(UUID_END)) sum = ((sum ?? 0) + Number.parseInt(digits!, 16)) % 2 ** 48
  return sum?.toString(16)
}
