/** Dead letters: their numbers by origin and reason with buttons to redrive them, and then the messages. */

import { useState } from 'preact/hooks'
import type { Client, LocatedDeadLetterCount, QueueStats } from '../../client/browser.ts'
import { DEAD_LETTERS } from '../../wire/model/names.ts'
import { count, counted } from '../format.ts'
import { unlessNotFound } from '../not-found.ts'
import { Action } from '../parts/action.tsx'
import { type Column, listOptions, Pager, Search, Table } from '../parts/list.tsx'
import { useMay } from '../permissions.ts'
import { linkTo, type Route } from '../route.ts'
import { useClient } from '../session.ts'
import { DeadLetterMessages } from './dead-letter-messages.tsx'
import type { Source } from './dead-letter-pages.ts'

const columns: readonly Column[] = [
  { label: 'From queue' },
  { label: 'Reason' },
  { label: 'Stored in', isMinor: true },
  { label: 'Messages', isNumber: true },
  { label: '', isNumber: true },
]

/** Counts the dead letters from this queue. Also checks the default dead-letter queue, as `deadLetter` can change. */
export async function deadLettersFrom(client: Client, stats: QueueStats): Promise<LocatedDeadLetterCount[]> {
  const { queue, deadLetter } = stats
  const holders = new Set([...(typeof deadLetter === 'string' ? [deadLetter] : []), DEAD_LETTERS])
  const lists = [...holders].map(async (deadLetterQueue) => {
    const rows = (await unlessNotFound(client.queue(deadLetterQueue).deadLetterCounts())) ?? []
    return rows.filter((row) => row.queue === queue).map((row) => ({ ...row, deadLetterQueue }))
  })
  return (await Promise.all(lists)).flat()
}

interface DeadLetterListProps {
  /** The route of the page. Its parameters `in`, `origin`, `reason` and `search` choose which messages are shown. */
  readonly route: Route
  readonly counts: readonly LocatedDeadLetterCount[]
  /** Only dead letters from this queue are shown and redriven. */
  readonly origin?: string
  /** A queue whose ready messages are all listed, including those that are not dead letters. */
  readonly holder?: string
}

export function DeadLetterList({ route, counts, origin, holder }: DeadLetterListProps) {
  const client = useClient()
  const may = useMay()
  const [redrives, setRedrives] = useState(0)
  if (counts.length === 0) return null
  const params = Object.fromEntries(route.params)
  const { offset, limit, search } = listOptions(route, ['name'])
  const chosen = counts.find(
    (row) => row.deadLetterQueue === params.in && row.queue === params.origin && row.reason === params.reason,
  )
  const holders = [...new Set(counts.map((row) => row.deadLetterQueue))]
  const sources = chosen ? sourcesOf([chosen], chosen.queue) : holder ? [{ queue: holder }] : sourcesOf(counts, origin)
  const total = counts.reduce((sum, row) => sum + row.messages, 0)
  const redrive = async (
    queues: readonly string[],
    filter: Partial<Pick<LocatedDeadLetterCount, 'queue' | 'reason'>>,
  ) => {
    let moved = 0
    for (const queue of queues)
      moved += await client.queue(queue).redrive({ origin: filter.queue, reason: filter.reason })
    setRedrives((before) => before + 1)
    return `${counted(moved, 'message')} redriven.`
  }
  const linkOf = (row: LocatedDeadLetterCount) =>
    linkTo(route.page, route.name, {
      tab: params.tab,
      offset,
      search,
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
        <h2>{chosen === undefined ? 'Newest first' : `From ${chosen.queue}, ${chosen.reason}`}</h2>
        <Search route={route} label="Search errors and messages" />
        <p class="buttons">
          {counts.length > 1 && search === '' && may('write', origin) && (
            <Action
              label="Redrive all"
              question={`Moves ${counted(total, 'dead letter')} back to the queues that they came from.`}
              run={() => redrive(holders, { queue: origin })}
            />
          )}
        </p>
      </div>
      <DeadLetterMessages
        key={JSON.stringify([search, redrives, chosen && sources])}
        sources={sources}
        search={search}
        revision={JSON.stringify(counts)}
      />
    </>
  )
}

/** Returns one source for each dead-letter queue and reason. Filtering by reason leaves out ordinary messages. */
function sourcesOf(counts: readonly LocatedDeadLetterCount[], origin: string | undefined): Source[] {
  const sources = counts.map(
    ({ deadLetterQueue: queue, reason }) => [`${reason} ${queue}`, { queue, origin, reason }] as const,
  )
  return [...new Map(sources).values()]
}
