/** The groups of a stream, with their lag. Each links to the page of its queue. */
import { count } from '../format.ts'
import { type Column, Table } from '../parts/list.tsx'
import { Failure } from '../parts/notice.tsx'
import { Time } from '../parts/time.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

/** A stream may have more, which the list of queues shows. */
const GROUPS_SHOWN_MAX = 100

const columns: readonly Column[] = [
  { label: 'Group' },
  { label: 'Lag', isNumber: true },
  { label: 'Oldest', isNumber: true, isMinor: true },
  { label: 'Missed', isNumber: true, isMinor: true },
  { label: 'Consumers', isNumber: true },
]

export function StreamGroups({ stream }: { readonly stream: string }) {
  const { admin } = useClient()
  const { value, error } = usePoll(() => admin.queuePage({ search: `${stream}.`, limit: GROUPS_SHOWN_MAX }), 2 * SECOND)
  const groups = value?.queues.flatMap(({ queue, group, consumers }) => {
    return group?.stream === stream ? [{ queue, consumers, ...group }] : []
  })
  if (groups === undefined || groups.length === 0) return <Failure error={error} />
  return (
    <>
      <h2>Groups</h2>
      <Table columns={columns}>
        {groups.map(({ queue, lag, oldestMs, missed, consumers }) => (
          <tr key={queue}>
            <td class="name">
              <a href={linkTo('queues', queue)}>{queue.slice(stream.length + 1)}</a>
            </td>
            <td class="number">{count(lag)}</td>
            <td class="number minor">
              <Time at={oldestMs === undefined ? undefined : new Date(oldestMs)} />
            </td>
            <td class="number minor">{count(missed)}</td>
            <td class="number">{count(consumers)}</td>
          </tr>
        ))}
      </Table>
    </>
  )
}
