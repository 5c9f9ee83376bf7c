/** The links that copy streams into this cluster, with their lag. */
import { LINKS_STORE, linkAlarmsOf } from '../../wire/model/links/link.ts'
import { count, duration } from '../format.ts'
import { type Column, Table } from '../parts/list.tsx'
import { Alerts, Failure } from '../parts/notice.tsx'
import { useMay } from '../permissions.ts'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

const columns: readonly Column[] = [
  { label: 'Link' },
  { label: 'Source stream', isMinor: true },
  { label: 'Into', isMinor: true },
  { label: 'State' },
  { label: 'Lag', isNumber: true },
  { label: 'Behind', isNumber: true, isMinor: true },
  { label: 'Copied', isNumber: true, isMinor: true },
  { label: 'Skipped', isNumber: true, isMinor: true },
]

export function Links() {
  const { admin } = useClient()
  const may = useMay()
  const maySee = may('observe') || may('read stream', LINKS_STORE)
  const { value = [], error } = usePoll(async () => (maySee ? await admin.links() : []), 2 * SECOND)
  if (value.length === 0) return <Failure error={error} />
  return (
    <>
      <h2>Links</h2>
      <Failure error={error} />
      <Alerts alarms={linkAlarmsOf(value)} />
      <Table columns={columns}>
        {value.map(({ link, stream, into, state, lag, lagMs, copied, skipped }) => (
          <tr key={link}>
            <td class="name">{link}</td>
            <td class="minor">{stream}</td>
            <td class="minor">
              <a href={linkTo('streams', into)}>{into}</a>
            </td>
            <td>{state}</td>
            <td class="number">{count(lag)}</td>
            <td class="number minor">{duration(lagMs || undefined)}</td>
            <td class="number minor">{count(copied)}</td>
            <td class="number minor">{count(skipped)}</td>
          </tr>
        ))}
      </Table>
    </>
  )
}
