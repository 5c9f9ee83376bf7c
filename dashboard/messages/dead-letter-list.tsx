/** Dead letters: their numbers by origin and reason with buttons to redrive them, and then the messages. */
import type { Client, LocatedDeadLetterCount, QueueStats } from '../../client/browser.ts'
import { count, counted } from '../format.ts'
import { unlessNotFound } from '../not-found.ts'
import { Action } from '../parts/action.tsx'
import { type Column, listOptions, Pager, Table } from '../parts/list.tsx'
import { useMay } from '../permissions.ts'
import { DEFAULT_DEAD_LETTERS } from '../queues/settings.tsx'
import { linkTo, type Route } from '../route.ts'
import { useClient } from '../session.ts'
import { MessageList } from './message-list.tsx'

const columns: readonly Column[] = [
  { label: 'From queue' },
  { label: 'Reason' },
  { label: 'Stored in', isMinor: true },
  { label: 'Messages', isNumber: true },
  { label: '', isNumber: true },
]

/** Counts the dead letters that came from this queue. Those from before a change of its setting may be in the default queue. */
export async function deadLettersFrom(client: Client, stats: QueueStats): Promise<LocatedDeadLetterCount[]> {
  const { queue, deadLetter } = stats
  const holders = new Set([...(typeof deadLetter === 'string' ? [deadLetter] : []), DEFAULT_DEAD_LETTERS])
  const lists = [...holders].map(async (deadLetterQueue) => {
    const rows = (await unlessNotFound(client.queue(deadLetterQueue).deadLetterCounts())) ?? []
    return rows.filter((row) => row.queue === queue).map((row) => ({ ...row, deadLetterQueue }))
  })
  return (await Promise.all(lists)).flat()
}

interface DeadLetterListProps {
  /** The route of the page. Its parameters `in`, `origin` and `reason` choose which messages are shown. */
  readonly route: Route
  readonly counts: readonly LocatedDeadLetterCount[]
  /** Only dead letters from this queue are shown and redriven. */
  readonly origin?: string
  readonly refresh: () => void
}

export function DeadLetterList({ route, counts, origin, refresh }: DeadLetterListProps) {
  const client = useClient()
  const may = useMay()
  if (counts.length === 0) return null
  const params = Object.fromEntries(route.params)
  const { offset, limit } = listOptions(route, ['name'])
  const chosen = counts.find(
    (row) => row.deadLetterQueue === params.in && row.queue === params.origin && row.reason === params.reason,
  )
  const holders = [...new Set(counts.map((row) => row.deadLetterQueue))]
  const holder = chosen?.deadLetterQueue ?? holders[0]!
  const total = counts.reduce((sum, row) => sum + row.messages, 0)
  const redrive = async (
    queues: readonly string[],
    filter: Partial<Pick<LocatedDeadLetterCount, 'queue' | 'reason'>>,
  ) => {
    let moved = 0
    for (const queue of queues)
      moved += await client.queue(queue).redrive({ origin: filter.queue, reason: filter.reason })
    refresh()
    return `${counted(moved, 'message')} redriven.`
  }
  const linkOf = (row: LocatedDeadLetterCount) =>
    linkTo(route.page, route.name, {
      tab: params.tab,
      offset,
      ...(row !== chosen && { in: row.deadLetterQueue, origin: row.queue, reason: row.reason }),
    })
  return (
    <>
      <Table columns={columns}>
        {counts.slice(offset, offset + limit).map((row) => (
          <tr key={`${row.deadLetterQueue} ${row.queue} ${row.reason}`} aria-selected={row === chosen}>
            <td class="name">
              <a href={linkOf(row)} title={row === chosen ? 'Show all messages' : 'Show only these messages'}>
                {row.queue}
              </a>
            </td>
            <td>{row.reason}</td>
            <td class="name minor">
              <a href={linkTo('queues', row.deadLetterQueue)}>{row.deadLetterQueue}</a>
            </td>
            <td class="number">{count(row.messages)}</td>
            <td class="number">
              {may('write', row.queue) && (
                <Action
                  label="Redrive"
                  question={`Moves ${counted(row.messages, 'dead letter')} (${row.reason}) back to the queue ${row.queue}.`}
                  run={() => redrive([row.deadLetterQueue], row)}
                />
              )}
            </td>
          </tr>
        ))}
      </Table>
      <Pager route={route} offset={offset} total={counts.length} />
      <div class="title">
        <h2>{chosen === undefined ? `In ${holder}` : `From ${chosen.queue}, ${chosen.reason}`}</h2>
        <p class="buttons">
          {counts.length > 1 && may('write', origin) && (
            <Action
              label="Redrive all"
              question={`Moves ${counted(total, 'dead letter')} back to the queues that they came from.`}
              run={() => redrive(holders, { queue: origin })}
            />
          )}
        </p>
      </div>
      <MessageList
        route={route}
        queue={holder}
        state="ready"
        origin={chosen?.queue ?? origin}
        reason={chosen?.reason}
        refresh={refresh}
      />
    </>
  )
}
