/** The consumer groups that have committed offsets in a stream, with their lag. */
import { count } from '../format.ts'
import { type Column, Table } from '../parts/list.tsx'
import { Failure } from '../parts/notice.tsx'
import { Time } from '../parts/time.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { useClient } from '../session.ts'

/** The most consumer groups that the table shows. Those with the largest lag are chosen. */
const GROUPS_SHOWN_MAX = 100

const columns: readonly Column[] = [
  { label: 'Consumer group' },
  { label: 'State', isMinor: true },
  { label: 'Lag', isNumber: true },
  { label: 'Oldest', isNumber: true, isMinor: true },
  { label: 'Missed', isNumber: true, isMinor: true },
  { label: 'Members', isNumber: true },
]

export function ConsumerGroups({ stream }: { readonly stream: string }) {
  const { admin } = useClient()
  const { value = [], error } = usePoll(() => admin.consumerGroups({ stream }), 2 * SECOND, stream)
  if (value.length === 0) return <Failure error={error} />
  const shown = value.length > GROUPS_SHOWN_MAX ? [...value].sort((a, b) => b.lag - a.lag) : value
  return (
    <>
      <h2>Consumer groups</h2>
      <Table columns={columns}>
        {shown.slice(0, GROUPS_SHOWN_MAX).map(({ group, state, lag, oldestMs, missed = 0, members }) => (
          <tr key={group}>
            <td class="name">{group}</td>
            <td class="minor">{state}</td>
            <td class="number">{count(lag)}</td>
            <td class="number minor">
              <Time at={oldestMs === undefined ? undefined : new Date(oldestMs)} />
            </td>
            <td class="number minor">{count(missed)}</td>
            <td class="number">{count(members)}</td>
          </tr>
        ))}
      </Table>
    </>
  )
}
