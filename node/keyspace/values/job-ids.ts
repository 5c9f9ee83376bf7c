/**
 * Identifies a job of Sidekiq or huey. Their schedulers serialize a due job again before they push it, which may change
 * its other bytes. The ids belong to the machine version.
 */
import { inflateHead, isCompressed } from '../base/inflate.ts'
import { HUEY_QUEUE_KEY } from './framework-keys.ts'

const SEARCHED_BYTES = 128
const JID = /^"jid":\s*"?([^",}]+)/
/** The id is the first field of a task. The last pattern is for serializers other than pickle and JSON. */
const PICKLED_TASK_ID = /Message\x94\x93\x94\(([^\x94]+)/
const JSON_TASK_ID = /^\{"__huey__": "message", "value": \{"id": ([^,]+)/
const UUID = /([\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12})/

/** `job` is a Latin-1 string. */
export function jobIdOf(queue: string, job: string): string | undefined {
  if (!HUEY_QUEUE_KEY.test(queue)) {
    // Sidekiq writes a job's id after its arguments, which may contain the ids of other jobs.
    const at = job.lastIndexOf('"jid":')
    return at < 0 ? undefined : JID.exec(job.slice(at, at + SEARCHED_BYTES))?.[1]?.replaceAll('\\/', '/')
  }
  const head = isCompressed(job) ? inflateHead(job, SEARCHED_BYTES) : job.slice(0, SEARCHED_BYTES)
  return (PICKLED_TASK_ID.exec(head) ?? JSON_TASK_ID.exec(head) ?? UUID.exec(head))?.[1]
}
