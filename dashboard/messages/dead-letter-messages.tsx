/** The list of dead letters, newest first, with the redrive of a selection. */

import type { ComponentChildren } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { type DeadLetterRef, deadLetterRefOf } from '../../client/chosen-dead-letters.ts'
import { count, counted } from '../format.ts'
import { type Column, Table } from '../parts/list.tsx'
import { Failure } from '../parts/notice.tsx'
import { Time } from '../parts/time.tsx'
import { useMay } from '../permissions.ts'
import { ONCE, usePoll } from '../poll.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'
import { type DeadLetterPage, type DeadLetterRow, deadLetterPages, type Source, timeOf } from './dead-letter-pages.ts'
import { MessageActions, originOf } from './message-actions.tsx'
import { deathOf, Excerpt } from './message-list.tsx'

const columns: readonly Column[] = [
  { label: 'Id' },
  { label: 'Message' },
  { label: 'Attempt', isNumber: true, isMinor: true },
  { label: 'Dead-lettered', isNumber: true },
  { label: '', isNumber: true },
]

export interface DeadLetterViewProps {
  readonly sources: readonly Source[]
  readonly search: string
  /** A value that changes whenever the counts of dead letters change. */
  readonly revision: string
  /** Renders the buttons for these dead letters. */
  readonly actions: (letters: readonly DeadLetterRef[], subject?: string, about?: string) => ComponentChildren
}

/** A row's key includes the origin: a message that failed in several queues has several dead letters with one id. */
const keyOf = ({ queue, message }: DeadLetterRow): string => JSON.stringify([queue, message.id, originOf(message)])

/** Lists the dead letters of `sources`. Give the component a new Preact `key` when the search or filter changes. */
export function DeadLetterMessages({ sources, search, revision, actions }: DeadLetterViewProps) {
  const may = useMay()
  const { page, error, isFirst, restart, older, drop } = usePages(sources, search)
  const [selection, setSelection] = useState<readonly string[]>([])
  const selectable = page.rows.filter(
    ({ message }) => message.isDeadLetter && (may('write', originOf(message)) || may('configure', originOf(message))),
  )
  const selected = selectable.filter((row) => selection.includes(keyOf(row)))
  // Refresh the list automatically only on its first page, and not while the user selects rows or searches.
  const isLive = isFirst && search === '' && selected.length === 0 && page.state !== 'running'
  const shownRevision = useRef(revision)
  useEffect(() => {
    if (!isLive || shownRevision.current === revision) return
    shownRevision.current = revision
    restart()
  }, [revision, isLive])
  const changed = (rows: readonly DeadLetterRow[]): void => {
    const keys = rows.map(keyOf)
    drop(keys)
    setSelection((all) => all.filter((key) => !keys.includes(key)))
    shownRevision.current = ''
  }
  const toggle = (key: string): void =>
    setSelection(selection.includes(key) ? selection.filter((each) => each !== key) : [...selection, key])
  const isAll = selected.length === selectable.length
  return (
    <div class="messages dead-letters" aria-busy={page.state === 'running' && search === '' && !error}>
      <Failure error={error} />
      {search !== '' && !error && (
        <p role="status">
          {`Searched ${counted(page.searched, 'message')}. `}
          {
            { running: 'Searching…', paused: 'Older ones may match too.', ended: 'The search has reached the end.' }[
              page.state
            ]
          }
        </p>
      )}
      {selectable.length > 0 && (
        <p class="buttons">
          <button type="button" onClick={() => setSelection(isAll ? [] : selectable.map(keyOf))}>
            {isAll ? 'Select none' : 'Select this page'}
          </button>
          {selected.length > 0 && actions(selected.map(deadLetterRefOf), `${selected.length} selected`)}
        </p>
      )}
      <Table columns={columns}>
        {page.rows.map((row) => {
          const { queue, message } = row
          return (
            <tr key={keyOf(row)} aria-selected={selected.includes(row)}>
              <td class="name">
                {selectable.includes(row) && (
                  <input
                    type="checkbox"
                    aria-label={`Select ${message.id}`}
                    checked={selected.includes(row)}
                    onChange={() => toggle(keyOf(row))}
                  />
                )}
                <a href={linkTo('messages', message.id, { queue, origin: originOf(message) })}>
                  <code>{message.id}</code>
                </a>
              </td>
              <td class="content">
                <Excerpt message={message} queue={sources[0]?.origin ?? queue} />
              </td>
              <td class="number minor">{count(deathOf(message)?.attempts ?? message.attempt)}</td>
              <td class="number">
                <Time at={timeOf(row)} />
              </td>
              <td class="number">
                <MessageActions
                  queue={queue}
                  message={message}
                  onEnd={(hasChanged) => (hasChanged ? changed([row]) : restart())}
                />
              </td>
            </tr>
          )
        })}
      </Table>
      <nav class="pager" aria-label="Pages of messages">
        <button type="button" onClick={restart}>
          Newest
        </button>
        <button type="button" disabled={page.state !== 'paused'} onClick={older}>
          Older →
        </button>
      </nav>
    </div>
  )
}

type Pages = ReturnType<typeof deadLetterPages>

interface ShownPage extends DeadLetterPage {
  /** The number of the click or the refresh that has asked for it. */
  readonly turn: number
  readonly isFirst: boolean
  readonly older: Pages
}

function usePages(sources: readonly Source[], search: string) {
  const client = useClient()
  const [turn, setTurn] = useState(0)
  const [dropped, setDropped] = useState<readonly string[]>([])
  const continued = useRef<Pages | undefined>(undefined)
  const load = async (signal: AbortSignal, report: (page: ShownPage) => void): Promise<ShownPage> => {
    const isFirst = continued.current === undefined
    const older = continued.current ?? deadLetterPages(client, sources, search)
    // An error ends the reading, so another try begins at the newest.
    continued.current = undefined
    for (;;) {
      const page = { ...(await older.next()).value!, turn, isFirst, older }
      if (page.state !== 'running' || signal.aborted) return page
      report(page)
    }
  }
  const { value, error } = usePoll(load, ONCE, `${turn}`)
  useEffect(() => setDropped([]), [value?.turn])
  const read = (pages?: Pages): void => {
    continued.current = pages
    setTurn((last) => last + 1)
  }
  const page: DeadLetterPage = {
    rows: value?.rows.filter((row) => !dropped.includes(keyOf(row))) ?? [],
    searched: value?.searched ?? 0,
    state: error ? 'ended' : value?.turn === turn ? value.state : 'running',
  }
  return {
    page,
    error,
    isFirst: value?.isFirst ?? true,
    restart: () => read(),
    older: () => read(value?.older),
    /** Hides rows whose messages have left their queue. */
    drop: (keys: readonly string[]) => setDropped((all) => [...all, ...keys]),
  }
}
