/** The flow of a message, drawn as a tree with the state of each job. */

import { useState } from 'preact/hooks'
import { type FlowStatus, MeshError } from '../../client/browser.ts'
import { count } from '../format.ts'
import { Failure } from '../parts/notice.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

/** A parent shows this many children at first, and this many more with each click. */
const CHILDREN_SHOWN = 20
/** In a larger flow, only the paths to the current message and to the first failure are expanded at first. */
const EXPANDED_JOBS_MAX = 100

const states: Readonly<Record<FlowStatus['state'], string>> = {
  blocked: 'blocked by children',
  waiting: 'ready',
  delayed: 'delayed',
  running: 'in flight',
  completed: 'completed',
  failed: 'failed',
}

export function FlowTree({ queue, id }: { readonly queue: string; readonly id: string }) {
  const client = useClient()
  const { value: root, error } = usePoll(
    () => client.queue(queue).flowOf(id).catch(unlessUnavailable),
    2 * SECOND,
    `${queue} ${id}`,
  )
  if (root === undefined) return <Failure error={error} />
  return (
    <>
      <h2>Flow</h2>
      <ul class="flow">
        <Branch job={root} current={id} expanded={expandedIn(root, id)} />
      </ul>
    </>
  )
}

/** The cluster may predate flows, and a user may see its own dead letters in a queue that it cannot read. */
function unlessUnavailable(error: unknown): undefined {
  if (error instanceof MeshError && (error.code === 'Unsupported' || error.code === 'Forbidden')) return undefined
  throw error
}

function expandedIn(root: FlowStatus, current: string): ReadonlySet<FlowStatus> {
  const jobsOf = (job: FlowStatus): FlowStatus[] => [job, ...job.children.flatMap(jobsOf)]
  const jobs = jobsOf(root)
  if (jobs.length <= EXPANDED_JOBS_MAX) return new Set(jobs)
  return new Set([...pathTo(root, ({ id }) => id === current), ...pathTo(root, ({ state }) => state === 'failed')])
}

/** The jobs from `job` down to the first match that has no match below it. Empty without a match. */
function pathTo(job: FlowStatus, isMatch: (job: FlowStatus) => boolean): FlowStatus[] {
  for (const child of job.children) {
    const path = pathTo(child, isMatch)
    if (path.length > 0) return [job, ...path]
  }
  return isMatch(job) ? [job] : []
}

interface BranchProps {
  readonly job: FlowStatus
  readonly current: string
  /** The jobs that show their children without a click. */
  readonly expanded: ReadonlySet<FlowStatus>
}

function Branch({ job, current, expanded }: BranchProps) {
  const { id, queue, state, reason, children } = job
  const [chosen, setMost] = useState<number>()
  const most = chosen ?? (expanded.has(job) ? CHILDREN_SHOWN : 0)
  const shown = chooseChildren(children, current, most)
  const completed = children.filter((child) => child.state === 'completed').length
  const hasMessage = state !== 'completed' && reason !== 'removed'
  return (
    <li aria-current={id === current}>
      <span class={state === 'failed' ? 'badge warning' : 'badge'}>
        {reason === 'length' ? 'dropped' : (reason ?? states[state])}
      </span>{' '}
      {id === current ? <strong>{id}</strong> : hasMessage ? <a href={linkTo('messages', id)}>{id}</a> : id}
      {queue !== undefined && (
        <>
          {' '}
          in <a href={linkTo('queues', queue)}>{queue}</a>
        </>
      )}
      {children.length > 0 && (
        <>
          <span class="quiet">
            , {count(completed)} of {count(children.length)} completed
          </span>{' '}
          <button type="button" aria-expanded={most > 0} onClick={() => setMost(most > 0 ? 0 : CHILDREN_SHOWN)}>
            {most > 0 ? 'Collapse' : 'Expand'}
          </button>
          <ul>
            {shown.map((child) => (
              <Branch key={child.id} job={child} current={current} expanded={expanded} />
            ))}
            {most > 0 && shown.length < children.length && (
              <li>
                <button type="button" onClick={() => setMost(most + CHILDREN_SHOWN)}>
                  Show more ({count(children.length - shown.length)} hidden)
                </button>
              </li>
            )}
          </ul>
        </>
      )}
    </li>
  )
}

/** Prefers the path to the current message, then failed children, then unfinished ones. Keeps their order. */
function chooseChildren(children: readonly FlowStatus[], current: string, most: number): FlowStatus[] {
  const leadsToCurrent = (job: FlowStatus): boolean => job.id === current || job.children.some(leadsToCurrent)
  const failed = children.filter(({ state }) => state === 'failed')
  const incomplete = children.filter(({ state }) => state !== 'completed')
  const ranked = new Set([...children.filter(leadsToCurrent), ...failed, ...incomplete, ...children])
  const chosen = new Set([...ranked].slice(0, most))
  return children.filter((child) => chosen.has(child))
}
