/** Counts the dead letters that match a search by their errors, and offers to redrive all with one error. */

import { useMemo, useState } from 'preact/hooks'
import type { Client, DeadLetter } from '../../client/browser.ts'
import { type DeadLetterRef, deadLetterRefOf, errorTextOf } from '../../client/chosen-dead-letters.ts'
import { groupsOf } from '../../wire/collections/groups-of.ts'
import { clock, count, counted } from '../format.ts'
import { type Column, Table } from '../parts/list.tsx'
import { ONCE, usePoll } from '../poll.ts'
import { useClient } from '../session.ts'
import type { DeadLetterViewProps } from './dead-letter-messages.tsx'
import { isMatch, readDeadLetters, type Source } from './dead-letter-pages.ts'
import { sizeOf } from './matches.ts'
import { deathOf } from './message-list.tsx'

/** The browser downloads the messages to learn their errors. It reads more than this only on request. */
const MESSAGES_MAX = 10_000
const BYTES_MAX = 32 * 1024 * 1024
const ERRORS_SHOWN = 10
const ERROR_CHARS = 200

const columns: readonly Column[] = [
  { label: 'Error' },
  { label: 'Messages', isNumber: true },
  { label: '', isNumber: true },
]

interface Count {
  readonly matches: readonly (DeadLetterRef & { readonly error: string })[]
  readonly read: number
  readonly isComplete: boolean
}

/** Give the component a new Preact `key` when the search or the filter changes. */
export function DeadLetterErrors({ sources, search, actions }: Omit<DeadLetterViewProps, 'revision'>) {
  const client = useClient()
  // A count downloads the messages, and during an incident they always change. So it is repeated only on request.
  const [request, setRequest] = useState({ turn: 0, readsAll: false })
  const load = async (signal: AbortSignal) => ({
    request,
    at: new Date(),
    ...(await countMatches(client, sources, search, request.readsAll, signal)),
  })
  // The list of messages shows the errors, since it reads the same queues.
  const { value, error } = usePoll(load, ONCE, `${request.turn}`)
  const groups = useMemo(() => byError(value?.matches ?? []), [value])
  if (value === undefined) return error === undefined ? <p class="quiet">Counting…</p> : null
  const { matches, read, isComplete, at } = value
  const countButton = (label: string, readsAll: boolean) => (
    <button
      type="button"
      disabled={value.request !== request}
      onClick={() => setRequest({ turn: request.turn + 1, readsAll })}
    >
      {label}
    </button>
  )
  return (
    <section aria-label="Errors">
      <p class="buttons">
        <span>
          {search === '' ? 'Counted' : `Found ${count(matches.length)} in`} {isComplete ? '' : 'the newest '}
          {counted(read, 'message')}. {value.request === request ? `As of ${clock(at)}.` : 'Counting…'}
        </span>
        {countButton('Count again', request.readsAll)}
        {!isComplete && countButton('Count all', true)}
        {search !== '' && matches.length > 0 && actions(matches, `${count(matches.length)} found`, search)}
      </p>
      <Table columns={columns}>
        {groups.slice(0, ERRORS_SHOWN).map((group) => (
          <tr key={group[0]!.error}>
            <td class="name">{group[0]!.error}</td>
            <td class="number">{count(group.length)}</td>
            <td class="number">{actions(group, '', group[0]!.error)}</td>
          </tr>
        ))}
      </Table>
      {groups.length > ERRORS_SHOWN && (
        <p class="quiet">Not shown: {counted(groups.length - ERRORS_SHOWN, 'rarer error')}. A search finds them.</p>
      )}
    </section>
  )
}

async function countMatches(
  client: Client,
  sources: readonly Source[],
  search: string,
  readsAll: boolean,
  signal: AbortSignal,
): Promise<Count> {
  const matches: Count['matches'][number][] = []
  let [read, bytes] = [0, 0]
  for await (const row of readDeadLetters(client, sources, signal)) {
    if (!readsAll && (read === MESSAGES_MAX || bytes >= BYTES_MAX)) return { matches, read, isComplete: false }
    const death = deathOf(row.message)
    if (death !== undefined && isMatch(row, search)) matches.push({ ...deadLetterRefOf(row), error: errorOf(death) })
    bytes += sizeOf(row.message)
    read++
  }
  return { matches, read, isComplete: true }
}

function errorOf({ errorName, error, reason }: DeadLetter): string {
  return errorTextOf({ errorName, error: error?.slice(0, ERROR_CHARS) }) || `(${reason}, without an error)`
}

/** The largest group first. Errors that differ only in numbers and ids are merged if they are too many to show. */
function byError(matches: Count['matches']): Count['matches'][] {
  const masked = (error: string) => error.replace(/[\w-]+/g, (word) => (/\d/.test(word) ? '#' : word))
  return groupsOf(matches, ({ error }) => masked(error))
    .flatMap((alike) => {
      const exact = groupsOf(alike, ({ error }) => error)
      const error = masked(alike[0]!.error)
      return exact.length <= ERRORS_SHOWN ? exact : [alike.map((each) => ({ ...each, error }))]
    })
    .sort((a, b) => b.length - a.length)
}
