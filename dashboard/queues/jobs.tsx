/** The running jobs of a queue with their progress, and its latest results. */

import type { Client, Job } from '../../client/browser.ts'
import { readId, readPublishId } from '../../client/queue/find.ts'
import { RawClient } from '../../client/raw/index.ts'
import { count } from '../format.ts'
import { valueText } from '../messages/body-text.ts'
import { type Column, Table } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { Time } from '../parts/time.tsx'
import { isForbidden } from '../permissions.ts'
import { SECOND, usePoll } from '../poll.ts'
import { useClient } from '../session.ts'

const ROWS = 50
/** The most characters of a job's value that a table row shows. `TOOLTIP_CHARS` is the limit for its tooltip. */
const PREVIEW_CHARS = 200
const TOOLTIP_CHARS = 4_096

const columns: readonly Column[] = [
  { label: 'Id' },
  { label: 'State' },
  { label: 'Progress, result or error' },
  { label: 'Attempt', isNumber: true, isMinor: true },
  { label: 'Since', isNumber: true },
]

export function Jobs({ queue }: { readonly queue: string }) {
  const client = useClient()
  const { value: jobs, error } = usePoll(() => client.queue(queue).jobs({ max: ROWS }), SECOND, queue)
  return (
    <>
      <Failure error={error} />
      {jobs?.length === 0 && <Nothing>No job is running, and there are no results.</Nothing>}
      <JobTable jobs={jobs ?? []} />
    </>
  )
}

/** The results that queues keep of the job with this id. One that the user may not read has a `refusal`. */
export async function resultsOf(client: Client, id: string): Promise<{ queue: string; job?: Job; refusal?: Error }[]> {
  const raw = RawClient.of(client)
  // The id of an SNS publish names no job.
  if (readPublishId(id, raw.idPrefix) !== undefined) return []
  const queues = await raw.query('resultQueues', { message: readId(id, raw.idPrefix) })
  const read = async (queue: string) => {
    try {
      const job = await client.queue(queue).job(id)
      return job === undefined ? [] : { queue, job }
    } catch (error) {
      if (isForbidden(error)) return { queue, refusal: error }
      throw error
    }
  }
  return (await Promise.all(queues.map(read))).flat()
}

export function JobTable({ jobs }: { readonly jobs: readonly Job[] }) {
  return (
    <div class="messages">
      <Table columns={columns}>
        {jobs.map((job) => (
          <JobRow key={`${job.id} ${job.state}`} job={job} />
        ))}
      </Table>
    </div>
  )
}

function JobRow({ job }: { readonly job: Job }) {
  const hasFailed = job.state === 'failed' || job.state === 'rejected'
  const text = textOf(job)
  return (
    <tr>
      <td class="name">
        <code>{job.id}</code>
      </td>
      <td>
        <span class={hasFailed ? 'badge warning' : 'badge'}>{job.state}</span>
      </td>
      <td class="content">
        <div class={hasFailed ? 'excerpt bad' : 'excerpt'} title={(job.errorStack ?? text).slice(0, TOOLTIP_CHARS)}>
          <code>{text.slice(0, PREVIEW_CHARS)}</code>
        </div>
      </td>
      <td class="number minor">{count(job.attempt)}</td>
      <td class="number">
        <Time at={job.timestamp} />
      </td>
    </tr>
  )
}

function textOf({ progress, result = progress, error, omitted }: Job): string {
  if (omitted !== undefined) return `omitted: ${omitted}`
  return error ?? (result === undefined ? '' : valueText(result))
}
