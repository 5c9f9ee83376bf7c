/** A list of peeked messages, each of which expands to its properties and body. */
import type { StoredMessage } from '../../client/browser.ts'
import { duration, moment } from '../format.ts'
import { linkTo } from '../route.ts'
import { bodyText } from './body-text.ts'

/** The first line of a message shows this much of its body. */
const PREVIEW_CHARS = 160

export function MessageList({ messages }: { readonly messages: readonly StoredMessage[] }) {
  return (
    <ul class="messages">
      {messages.map((message) => (
        <MessageItem key={message.id} message={message} />
      ))}
    </ul>
  )
}

function MessageItem({ message }: { readonly message: StoredMessage }) {
  const body = bodyText(message)
  const [record] = message.deadLetters
  return (
    <li>
      <details>
        <summary>
          <span class="topic">{message.topic}</span>
          {record !== undefined && <span class="badge warning">{record.reason}</span>}
          <span class="age quiet">{duration(Math.max(0, Date.now() - message.timestamp.getTime()))}</span>
          <span class="preview">{record?.error ?? body.replace(/\s+/g, ' ').slice(0, PREVIEW_CHARS)}</span>
        </summary>
        <dl class="details">
          <Detail label="Id" value={message.id} />
          <Detail label="Published" value={moment(message.timestamp)} />
          <Detail label="Attempt" value={String(message.attempt)} />
          <Detail label="Key" value={message.key} />
          <Detail label="Priority" value={String(message.priority)} />
          <Detail label="Correlation id" value={message.correlationId} />
          <Detail label="Reply to" value={message.replyTo} />
          {Object.entries(message.headers).map(([name, value]) => (
            <Detail key={name} label={name} value={value} />
          ))}
          {message.deadLetters.map(({ queue, reason, attempts, timestamp, error }, number) => (
            <div key={`${number} ${queue}`}>
              <dt>Dead-lettered from</dt>
              <dd>
                <a href={linkTo('queues', queue)}>{queue}</a>, {reason} after {attempts}{' '}
                {attempts === 1 ? 'attempt' : 'attempts'}, {moment(timestamp)}
                {error !== undefined && <pre>{error}</pre>}
              </dd>
            </div>
          ))}
        </dl>
        <pre>{body}</pre>
      </details>
    </li>
  )
}

function Detail({ label, value }: { readonly label: string; readonly value: string | undefined }) {
  if (value === undefined) return null
  return (
    <div>
      <dt>{label}</dt>
      <dd>{value}</dd>
    </div>
  )
}
