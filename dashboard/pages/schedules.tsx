/** The list of schedules. */
import { searching } from '../../wire/model/management/search.ts'
import type { ScheduleProblemKind } from '../../wire/model/schedule.ts'
import { count } from '../format.ts'
import type { PageProps } from '../page.ts'
import { BadgeList } from '../parts/badge-list.tsx'
import { type Column, listOptions, Pager, Search, Table } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { Time } from '../parts/time.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo } from '../route.ts'
import { AddSchedule, ScheduleActions } from '../schedules/schedule-actions.tsx'
import { Destination, Rule } from '../schedules/schedule-text.tsx'
import { useClient } from '../session.ts'

const problemTexts: Readonly<Record<ScheduleProblemKind, string>> = {
  forbidden: 'its owner may not publish',
  unroutable: 'no queue gets its messages',
  skipped: 'its last run was skipped',
  orphaned: 'its owner was removed',
  full: 'its destination is full',
  never: 'never due again',
  clock: 'the clock was set back',
  unreadable: 'its rule is unreadable',
  late: 'runs late',
}

const columns: readonly Column[] = [
  { label: 'Schedule' },
  { label: 'Rule' },
  { label: 'Publishes to', isMinor: true },
  { label: 'Next run', isNumber: true },
  { label: 'Last run', isNumber: true, isMinor: true },
  { label: 'Runs', isNumber: true, isMinor: true },
  { label: '', isNumber: true, isMinor: true },
]

export function Schedules({ route }: PageProps) {
  const client = useClient()
  const { value: schedules, error } = usePoll(() => client.schedules(), 2 * SECOND)
  const { search, offset, limit } = listOptions(route, ['name'])
  const fits = searching(search)
  const found = schedules?.filter(({ id }) => fits(id))
  return (
    <>
      <div class="title">
        <h1>Schedules</h1>
        <Search route={route} label="Search schedules" />
        <p class="buttons">
          <AddSchedule />
        </p>
      </div>
      <Failure error={error} />
      <Table columns={columns}>
        {found?.slice(offset, offset + limit).map((schedule) => {
          const { id, problem, dueAt, lastRun, runs } = schedule
          return (
            <tr key={id}>
              <td class="name">
                <a href={linkTo('schedules', id)}>{id}</a>{' '}
                {problem && (
                  <BadgeList badges={[{ text: problemTexts[problem.kind], title: problem.message, isWarning: true }]} />
                )}
              </td>
              <td class="name">
                <Rule schedule={schedule} />
              </td>
              <td class="name minor">
                <Destination schedule={schedule} />
              </td>
              <td class="number">{schedule.paused ? 'paused' : <Time at={dueAt} />}</td>
              <td class="number minor">
                <Time at={lastRun?.at} />
              </td>
              <td class="number minor">{count(runs)}</td>
              <td class="number minor">
                <ScheduleActions schedule={schedule} />
              </td>
            </tr>
          )
        })}
      </Table>
      {found?.length === 0 && (
        <Nothing>
          {search === ''
            ? 'There are no schedules. A schedule publishes a message by a cron expression, or at an interval.'
            : 'No schedule matches.'}
        </Nothing>
      )}
      {found !== undefined && <Pager route={route} offset={offset} total={found.length} />}
    </>
  )
}
