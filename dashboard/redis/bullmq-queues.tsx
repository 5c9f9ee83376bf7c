/** BullMQ's queues, below the cluster's own in the list of queues. */
import type { BullmqQueue, BullmqQueuePage } from '../../client/browser.ts'
import { bullmqStates, stateKeyOf } from '../../wire/frameworks/bullmq.ts'
import { STALLED_MS } from '../../wire/model/management/problems.ts'
import { count, duration } from '../format.ts'
import { type Column, Pager, Table } from '../parts/list.tsx'
import { useMay } from '../permissions.ts'
import { linkTo, type Route } from '../route.ts'

/** The URL's parameter for the position in this list, which has its own pages. */
export const BULLMQ_OFFSET = 'bullmqOffset'

const columns: readonly Column[] = [
  { label: 'Queue' },
  ...bullmqStates.map((state) => ({
    label: state[0]!.toUpperCase() + state.slice(1).replace('-', ' '),
    isNumber: true,
    isMinor: isMinor(state),
  })),
]

function isMinor(state: string): boolean {
  return state !== 'waiting' && state !== 'active' && state !== 'failed'
}

interface BullmqQueuesProps {
  readonly route: Route
  readonly page: BullmqQueuePage
  readonly offset: number
}

export function BullmqQueues({ route, page, offset }: BullmqQueuesProps) {
  if (page.total === 0) return null
  return (
    <section aria-label="BullMQ">
      <h2>BullMQ</h2>
      <Table columns={columns}>
        {page.queues.map((row) => (
          <Row key={row.queue} row={row} />
        ))}
      </Table>
      <Pager route={route} offset={offset} total={page.total} parameter={BULLMQ_OFFSET} />
    </section>
  )
}

function Row({ row: { queue, counts, paused, stalledMs = 0, failures = [] } }: { readonly row: BullmqQueue }) {
  const may = useMay()
  const link = (key: string | undefined, text: string) => {
    if (key === undefined || !may('read', key)) return text
    return (
      <a href={key === stateKeyOf(queue, 'failed') ? linkTo('failed-jobs', queue) : linkTo('redis', key)}>{text}</a>
    )
  }
  return (
    <tr>
      <td class="name">
        {queue} {paused && <span class="badge">paused</span>}
        {!paused && stalledMs >= STALLED_MS && <span class="badge warning">stalled for {duration(stalledMs)}</span>}
        {failures.map(({ reason, jobs, key }) => (
          <div key={reason} class="bad" title="Among the newest failed jobs">
            {count(jobs)} × {link(key, reason)}
          </div>
        ))}
      </td>
      {bullmqStates.map((state) => (
        <td key={state} class={isMinor(state) ? 'number minor' : 'number'}>
          {link(counts[state] > 0 ? stateKeyOf(queue, state) : undefined, count(counts[state]))}
        </td>
      ))}
    </tr>
  )
}
