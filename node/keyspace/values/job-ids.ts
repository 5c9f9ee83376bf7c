/**
 * Identifies a job of Sidekiq or huey. Their schedulers serialize a due job again before they push it, which may change
 * its bytes. The ids belong to the machine version.
 */
import { HUEY_QUEUE_KEY } from './framework-keys.ts'
import { memberOf } from './members.ts'

const JID = /^"jid":\s*"?([\w+=.:-]{1,64})/
const UUID = /[\da-f]{8}(?:-?[\da-f]{4}){3}-?[\da-f]{12}/
const HEAD_BYTES = 256
/** A compressed task ends with a checksum, and gzip's header has the time of compression. */
const TAIL_BYTES = 16
const GZIP_HEADER_BYTES = 10
const DIGEST_PREFIX = '#'

/** `job` is a Latin-1 string. A task of huey without a readable id, as after compression, gets a digest instead. */
export function jobIdOf(queue: string, job: string): string | undefined {
  if (!HUEY_QUEUE_KEY.test(queue)) {
    // Sidekiq writes a job's id after its arguments, which may contain the ids of other jobs.
    const at = job.lastIndexOf('"jid":')
    return at < 0 ? undefined : JID.exec(job.slice(at, at + HEAD_BYTES))?.[1]
  }
  const head = job.slice(0, HEAD_BYTES)
  return (
    UUID.exec(head)?.[0] ??
    `${DIGEST_PREFIX}${memberOf(head.slice(GZIP_HEADER_BYTES)).hash}:${memberOf(job.slice(-TAIL_BYTES)).hash}`
  )
}

export function isDigest(jobId: string): boolean {
  return jobId.startsWith(DIGEST_PREFIX)
}
