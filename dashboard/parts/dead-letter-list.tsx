/** The dead letters in a queue, by origin and reason, with buttons to redrive them. */
import type { DeadLetterCount } from '../../client/browser.ts'
import { count, counted } from '../format.ts'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo, type Route } from '../route.ts'
import { useClient } from '../session.ts'
import { Action } from './action.tsx'
import { MessageList } from './message-list.tsx'
import { Failure, Nothing } from './notice.tsx'

const SHOWN = 50

interface DeadLetterListProps {
  readonly queue: string
  /** Its parameters `origin` and `reason` choose which messages are shown. */
  readonly route: Route
}

export function DeadLetterList({ queue, route }: DeadLetterListProps) {
  const client = useClient()
  const { value: counts, error, refresh } = usePoll(() => client.queue(queue).deadLetterCounts(), 2 * SECOND)
  const { origin, reason } = Object.fromEntries(route.params)
  const chosen = counts?.find((row) => row.queue === origin && row.reason === reason)
  const { value: messages = [], error: unread } = usePoll(
    () => client.queue(queue).peek({ max: SHOWN, ...(chosen && { origin: chosen.queue, reason: chosen.reason }) }),
    3 * SECOND,
    `${chosen?.queue} ${chosen?.reason}`,
  )
  const redrive = async (row?: DeadLetterCount) => {
    const moved = await client.queue(queue).redrive(row === undefined ? {} : { origin: row.queue, reason: row.reason })
    refresh()
    return `${counted(moved, 'message')} redriven.`
  }
  if (counts === undefined) return <Failure error={error} />
  if (counts.length === 0) return <Nothing>There are no dead letters.</Nothing>
  const total = counts.reduce((sum, row) => sum + row.messages, 0)
  return (
    <>
      <Failure error={error ?? unread} />
      <div class="scroll">
        <table class="list">
          <thead>
            <tr>
              <th>From queue</th>
              <th>Reason</th>
              <th class="number">Messages</th>
              <th class="number">
                <Action
                  label="Redrive all"
                  question={`Moves ${counted(total, 'dead letter')} back to the queues that they came from.`}
                  run={() => redrive()}
                />
              </th>
            </tr>
          </thead>
          <tbody>
            {counts.map((row) => (
              <tr key={`${row.reason} ${row.queue}`} aria-selected={row === chosen}>
                <td class="name">
                  <a
                    href={linkTo(
                      route.page,
                      route.name,
                      row === chosen ? {} : { origin: row.queue, reason: row.reason },
                    )}
                  >
                    {row.queue}
                  </a>
                </td>
                <td>{row.reason}</td>
                <td class="number">{count(row.messages)}</td>
                <td class="number">
                  <Action
                    label="Redrive"
                    question={`Moves ${counted(row.messages, 'dead letter')} (${row.reason}) back to the queue ${row.queue}.`}
                    run={() => redrive(row)}
                  />
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <h2>{chosen === undefined ? 'The oldest ones' : `From ${chosen.queue}, ${chosen.reason}`}</h2>
      <MessageList messages={messages} />
    </>
  )
}
