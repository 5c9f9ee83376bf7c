/** The failed jobs of a BullMQ queue, the newest first. */
import { RawClient } from '../../client/raw/index.ts'
import { countOrDash, dateOf } from '../format.ts'
import type { PageProps } from '../page.ts'
import { type Column, listOptions, Pager, Table } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { Time } from '../parts/time.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

const columns: readonly Column[] = [
  { label: 'Job' },
  { label: 'Name', isMinor: true },
  { label: 'Reason' },
  { label: 'Attempts', isNumber: true, isMinor: true },
  { label: 'Failed', isNumber: true },
]

export function FailedJobs({ route }: PageProps) {
  const raw = RawClient.of(useClient())
  const queue = route.name ?? ''
  const { offset, limit: max } = listOptions(route, ['time'])
  const load = () => raw.query('bullmqFailedJobs', { name: queue, offset, max, consistent: true })
  const { value, error } = usePoll(load, 2 * SECOND, `${offset}`)
  return (
    <>
      <div class="title">
        <h1>Failed jobs of {queue}</h1>
      </div>
      <Failure error={error} />
      {value?.total === 0 && <Nothing>There are no failed jobs.</Nothing>}
      <Table columns={columns}>
        {value?.jobs.map(({ key, id, name, reason, attempts, failedMs }) => (
          <tr key={key}>
            <td class="name">
              <a href={linkTo('redis', key)}>{id}</a>
            </td>
            <td class="name minor">{name}</td>
            <td class="name bad">{reason}</td>
            <td class="number minor">{countOrDash(attempts)}</td>
            <td class="number">
              <Time at={dateOf(failedMs)} />
            </td>
          </tr>
        ))}
      </Table>
      {value && <Pager route={route} offset={offset} total={value.total} />}
    </>
  )
}
