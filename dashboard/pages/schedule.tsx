/** One schedule: its rule, runs and message, and the actions on it. */

import type { Schedule } from '../../client/browser.ts'
import { count, exactDuration, moment, relative } from '../format.ts'
import { bodyText } from '../messages/body-text.ts'
import { HeaderList } from '../messages/headers.tsx'
import type { PageProps } from '../page.ts'
import { Detail } from '../parts/details.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo } from '../route.ts'
import { missedLabels, ScheduleActions } from '../schedules/schedule-actions.tsx'
import { Destination, Rule } from '../schedules/schedule-text.tsx'
import { useClient } from '../session.ts'

export function SchedulePage({ route }: PageProps) {
  const client = useClient()
  const id = route.name!
  const { value: schedule, error } = usePoll(async () => (await client.getSchedule(id)) ?? null, 2 * SECOND)
  return (
    <>
      <div class="title">
        <h1>{id}</h1>
        <p class="buttons">{schedule && <ScheduleActions schedule={schedule} />}</p>
      </div>
      <Failure error={error ?? (schedule?.problem && new Error(schedule.problem.message))} />
      {schedule === null && <Nothing>There is no such schedule.</Nothing>}
      {schedule && <Details schedule={schedule} />}
    </>
  )
}

function Details({ schedule }: { readonly schedule: Schedule }) {
  const { dueAt, lastRun, runs, skipped, missed, owner, priority, ttlMs, message } = schedule
  return (
    <>
      <dl class="details">
        <Detail label="Rule">
          <Rule schedule={schedule} />
        </Detail>
        <Detail label="Publishes to">
          <Destination schedule={schedule} />
        </Detail>
        <Detail label="Next run">
          {dueAt === undefined ? (schedule.paused ? 'paused' : 'never') : `${moment(dueAt)}, ${relative(dueAt)}`}
        </Detail>
        <Detail label="Last run">
          {lastRun && (
            <>
              {moment(lastRun.at)}, message <a href={linkTo('messages', lastRun.id)}>{lastRun.id}</a>
            </>
          )}
        </Detail>
        <Detail label="Runs">{`${count(runs)}${skipped > 0 ? `, of which ${count(skipped)} reached no queue or stream` : ''}`}</Detail>
        <Detail label="Missed runs">{missedLabels[missed]}</Detail>
        <Detail label="Owner">{owner || undefined}</Detail>
        <Detail label="Priority">{priority}</Detail>
        <Detail label="TTL">{ttlMs !== undefined && exactDuration(ttlMs)}</Detail>
      </dl>
      {message !== undefined && (
        <>
          <h2>Message</h2>
          <HeaderList headers={Object.entries(message.headers)} />
          <pre>{bodyText(message)}</pre>
        </>
      )}
    </>
  )
}
