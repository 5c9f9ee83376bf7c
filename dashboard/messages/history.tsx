/** What has happened to a message, the oldest event first, as far as the cluster keeps it. */
import type { ComponentChildren } from 'preact'
import type { DeadLetter, ListedMessage } from '../../client/browser.ts'
import { count, counted, moment, relative } from '../format.ts'
import { linkTo } from '../route.ts'
import { consumerText } from './message-list.tsx'

const reasons: Readonly<Record<DeadLetter['reason'], string>> = {
  rejected: 'Rejected',
  failed: 'Failed',
  expired: 'Expired',
  length: 'Dropped by the length limit',
}

export function History({ message }: { readonly message: ListedMessage }) {
  const { timestamp, deadLetters, state, failures, lastError, dueAt, since, until, client, node } = message
  return (
    <ol class="history">
      <Event at={timestamp}>Published</Event>
      {deadLetters.toReversed().map((record) => (
        <Event key={`${record.reason} ${record.queue}`} at={record.timestamp} isBad>
          {reasons[record.reason]} in <a href={linkTo('queues', record.queue)}>{record.queue}</a>
          {record.attempts > 0 && ` after ${counted(record.attempts, 'attempt')}`}
          {record.count > 1 && ` (${count(record.count)} times so far)`}
          <ErrorText message={record.error} name={record.errorName} stack={record.errorStack} />
        </Event>
      ))}
      {failures > 0 && (
        <Event isBad>
          {counted(failures, 'attempt')} failed{failures > 1 && lastError !== undefined && ', the last one with'}
          <ErrorText {...lastError} />
        </Event>
      )}
      {state === 'blocked' && <Event>Waits for its children</Event>}
      {state === 'delayed' && <Event at={dueAt}>Due</Event>}
      {state === 'in-flight' && (
        <Event at={since}>
          Delivered to {consumerText(client ?? '', node)}
          {until !== undefined && `. Its lease ends ${relative(until)}`}
        </Event>
      )}
    </ol>
  )
}

interface EventProps {
  readonly at?: Date | undefined
  readonly isBad?: boolean
  readonly children: ComponentChildren
}

function Event({ at, isBad = false, children }: EventProps) {
  return (
    <li>
      <i class={`dot ${isBad ? 'bad' : ''}`} />
      {at !== undefined && (
        <div class="quiet">
          {moment(at)}, {relative(at)}
        </div>
      )}
      {children}
    </li>
  )
}

interface ErrorTextProps {
  readonly message?: string | undefined
  readonly name?: string | undefined
  readonly stack?: string | undefined
}

function ErrorText({ message, name, stack }: ErrorTextProps) {
  const heading = [name, message].filter(Boolean).join(': ')
  // Most stack traces already begin with the error's name and message, so the heading is added only if missing.
  const text = stack?.includes(message ?? '') ? stack : [heading, stack].filter(Boolean).join('\n')
  return text === '' ? null : <pre class="error">{text}</pre>
}
