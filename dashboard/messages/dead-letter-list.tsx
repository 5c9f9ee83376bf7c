/** Dead letters: their numbers by origin and reason with buttons to redrive them, and then the messages. */

import { useState } from 'preact/hooks'
import type { LocatedDeadLetterCount } from '../../client/browser.ts'
import type { DeadLetterRef } from '../../client/chosen-dead-letters.ts'
import { sumOf } from '../../wire/model/management/request-counts.ts'
import { count } from '../format.ts'
import { type Column, listOptions, Pager, Search, Table } from '../parts/list.tsx'
import { useProtection } from '../parts/protection.tsx'
import { linkTo, type Route } from '../route.ts'
import { type Choice, DeadLetterActions } from './dead-letter-actions.tsx'
import { DeadLetterErrors } from './dead-letter-errors.tsx'
import { DeadLetterMessages } from './dead-letter-messages.tsx'
import type { Source } from './dead-letter-pages.ts'

const columns: readonly Column[] = [
  { label: 'From queue' },
  { label: 'Reason' },
  { label: 'Stored in', isMinor: true },
  { label: 'Messages', isNumber: true },
  { label: '', isNumber: true },
]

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
  const protectionOf = useProtection()
  const [changes, setChanges] = useState(0)
  if (counts.length === 0) return null
  const params = Object.fromEntries(route.params)
  const { offset, limit, search } = listOptions(route, ['name'])
  const chosen = counts.find(
    (row) => row.deadLetterQueue === params.in && row.queue === params.origin && row.reason === params.reason,
  )
  const sources = chosen ? sourcesOf([chosen], chosen.queue) : holder ? [{ queue: holder }] : sourcesOf(counts, origin)
  const actions = (choice: Choice, subject?: string, about?: string) => (
    <DeadLetterActions
      choice={choice}
      subject={subject}
      about={about}
      isProtected={(name) => protectionOf({ name }) !== undefined}
      onEnd={() => setChanges((before) => before + 1)}
    />
  )
  const listed = {
    sources,
    search,
    revision: JSON.stringify(counts),
    actions: (letters: readonly DeadLetterRef[], subject?: string, about?: string) =>
      actions({ letters }, subject, about),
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
            <td class="number">{actions({ groups: [row] })}</td>
          </tr>
        ))}
      </Table>
      <Pager route={route} offset={offset} total={counts.length} />
      <div class="title">
        <h2>{chosen === undefined ? 'By error' : `From ${chosen.queue}, ${chosen.reason}`}</h2>
        <Search route={route} label="Search errors and messages" />
        <p class="buttons">
          {counts.length > 1 &&
            search === '' &&
            actions({ groups: chosen ? [chosen] : counts }, chosen ? 'these' : 'all')}
        </p>
      </div>
      <div key={JSON.stringify([search, changes, chosen && sources])}>
        <DeadLetterErrors {...listed} total={sumOf((chosen ? [chosen] : counts).map(({ messages }) => messages))} />
        <h2>Newest first</h2>
        <DeadLetterMessages {...listed} />
      </div>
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
