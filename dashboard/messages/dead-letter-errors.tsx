/** Counts the dead letters that match a search by their errors, and offers to redrive all with one error. */

import { useMemo, useState } from 'preact/hooks'
import type { Client } from '../../client/browser.ts'
import { type DeadLetterRef, deadLetterRefOf } from '../../client/chosen-dead-letters.ts'
import { groupByError } from '../../wire/model/management/error-groups.ts'
import { truncate } from '../../wire/values/truncate.ts'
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
  readonly matches: readonly DeadLetterRef[]
  readonly read: number
  readonly isComplete: boolean
  /** The number of dead letters in all sources. Undefined if some were not read. */
  readonly found?: number | undefined
}

interface DeadLetterErrorsProps extends Omit<DeadLetterViewProps, 'revision'> {
  /** The number of dead letters that the sources have now. */
  readonly total: number
}

/** Give the component a new Preact `key` when the search or the filter changes. */
export function DeadLetterErrors({ sources, search, actions, total }: DeadLetterErrorsProps) {
  const client = useClient()
  // A count downloads the messages, and during an incident they always change. So it is repeated only on request.
  const [request, setRequest] = useState({ turn: 0, readsAll: false })
  const load = async (signal: AbortSignal) => ({
    request,
    at: new Date(),
    total,
    ...(await countMatches(client, sources, search, request.readsAll, signal)),
  })
  // The list of messages shows the errors, since it reads the same queues.
  const { value, error } = usePoll(load, ONCE, `${request.turn}`)
  const groups = useMemo(() => groupByError(value?.matches ?? []), [value])
  if (value === undefined) return error === undefined ? <p class="quiet">Counting…</p> : null
  const { matches, read, isComplete, at } = value
  // After an action, the count may be newer than the total with which it began, so its own result is the better basis.
  const isOld = value.request === request && total !== (value.found ?? value.total)
  const shown = groups.slice(0, ERRORS_SHOWN)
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
      {isOld && (
        <p class="notice" role="status">
          These counts are old: there {total === 1 ? 'is' : 'are'} {counted(total, 'dead letter')} now.
        </p>
      )}
      <Table columns={columns}>
        {shown.map(({ error, items }) => (
          <tr key={error}>
            <td class="name" title={error}>
              {shortened(error, shown)}
            </td>
            <td class="number">{count(items.length)}</td>
            <td class="number">{actions(items, '', error)}</td>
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
  const matches: DeadLetterRef[] = []
  let [read, bytes, found, hasSkipped] = [0, 0, 0, false]
  for await (const row of readDeadLetters(client, sources, signal, () => (hasSkipped = true))) {
    if (!readsAll && (read === MESSAGES_MAX || bytes >= BYTES_MAX)) return { matches, read, isComplete: false }
    if (deathOf(row.message) !== undefined) {
      found++
      if (isMatch(row, search)) matches.push(deadLetterRefOf(row))
    }
    bytes += sizeOf(row.message)
    read++
  }
  return { matches, read, isComplete: true, found: hasSkipped ? undefined : found }
}

/** Cuts a long error, unless another row would then read the same. */
function shortened(error: string, rows: readonly { readonly error: string }[]): string {
  const cut = truncate(error, ERROR_CHARS)
  const kept = cut.slice(0, cut.lastIndexOf('…'))
  return rows.some((row) => row.error !== error && row.error.startsWith(kept)) ? error : cut
}
