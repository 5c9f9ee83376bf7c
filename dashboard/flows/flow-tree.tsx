/** The flow of a message, drawn as a tree with the state of each job. */

import { useState } from 'preact/hooks'
import { type FlowStatus, MeshError, type ResumedFlow } from '../../client/browser.ts'
import { count, counted } from '../format.ts'
import { Action } from '../parts/action.tsx'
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
    () => client.queue(queue).flowOf(id).catch(unlessForbidden),
    2 * SECOND,
    `${queue} ${id}`,
  )
  if (root === undefined) return <Failure error={error} />
  return (
    <>
      <div class="title">
        <h2>Flow</h2>
        {jobsOf(root).some(({ state, isGone }) => state === 'failed' && !isGone) && (
          <Action
            label="Resume flow"
            question="Retries the failed jobs of this flow. Their parents wait for them again, and completed jobs keep their results."
            run={() => client.queue(queue).resumeFlow(id).then(resumedText)}
          />
        )}
      </div>
      <ul class="flow">
        <Branch job={root} current={id} expanded={expandedIn(root, id)} />
      </ul>
    </>
  )
}

function resumedText({ resumed, gone, remaining }: ResumedFlow): string {
  const lost =
    gone.length === 0
      ? ''
      : ` These jobs are gone, and cannot run again: ${gone.slice(0, CHILDREN_SHOWN).join(', ')}${gone.length > CHILDREN_SHOWN ? ', …' : '.'}`
  return `${counted(resumed, 'job')} resumed.${remaining === 0 ? '' : ` ${counted(remaining, 'dead letter')} left.`}${lost}`
}

function jobsOf(job: FlowStatus): FlowStatus[] {
  return [job, ...job.children.flatMap(jobsOf)]
}

/** Ignores the error that the user may not read the flow. */
function unlessForbidden(error: unknown): undefined {
  if (error instanceof MeshError && error.code === 'Forbidden') return undefined
  throw error
}

function expandedIn(root: FlowStatus, current: string): ReadonlySet<FlowStatus> {
  const jobs = jobsOf(root)
  if (jobs.length <= EXPANDED_JOBS_MAX) return new Set(jobs)
  return new Set([...pathTo(root, ({ id }) => id === current), ...pathTo(root, isFailing)])
}

function isFailing({ state, error }: FlowStatus): boolean {
  return state === 'failed' || error !== undefined
}

/** Returns the path from `job` down to the first matching job without a matching descendant. Empty if none matches. */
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
  const { id, queue, state, reason, attempts, error, isGone, children } = job
  const [chosen, setMost] = useState<number>()
  const most = chosen ?? (expanded.has(job) ? CHILDREN_SHOWN : 0)
  const shown = chooseChildren(children, current, most)
  const completed = children.filter((child) => child.state === 'completed').length
  const hasMessage = state !== 'completed' && reason !== 'removed' && !isGone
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
      {attempts !== undefined && (
        <span class="quiet">
          , after {counted(attempts, 'attempt')}
          {error !== undefined && (
            <>
              : <bdi>{error}</bdi>
            </>
          )}
        </span>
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

/** Picks the `most` children to show, in order. Prefers the path to `current`, then failing, then unfinished ones. */
function chooseChildren(children: readonly FlowStatus[], current: string, most: number): FlowStatus[] {
  const leadsToCurrent = (job: FlowStatus): boolean => job.id === current || job.children.some(leadsToCurrent)
  const failed = children.filter(isFailing)
  const incomplete = children.filter(({ state }) => state !== 'completed')
  const ranked = new Set([...children.filter(leadsToCurrent), ...failed, ...incomplete, ...children])
  const chosen = new Set([...ranked].slice(0, most))
  return children.filter((child) => chosen.has(child))
}
