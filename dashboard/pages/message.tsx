/**
 * One message, found by its id: the queues that have it, its timeline, body and headers, and the actions on it. For any
 * other text, the timelines of the messages that have it as their correlation id, dedup id or key.
 */

import type { Client, ListedMessage, MessageCopy, MessageWhereabouts } from '../../client/browser.ts'
import { isMessageId } from '../../client/queue/timeline.ts'
import { RawClient } from '../../client/raw/index.ts'
import { clientText } from '../../client/timeline-text.ts'
import { headersOf, keyText } from '../../wire/message/record-fields.ts'
import { FlowTree } from '../flows/flow-tree.tsx'
import { bytes, count, moment } from '../format.ts'
import { bodyText, decodingError, valueText } from '../messages/body-text.ts'
import { HeaderList } from '../messages/headers.tsx'
import { History } from '../messages/history.tsx'
import { MessageActions, originOf } from '../messages/message-actions.tsx'
import { TaskOr, useTask } from '../messages/task.tsx'
import { Timelines, useTimeline } from '../messages/timeline.tsx'
import type { PageProps } from '../page.ts'
import { Detail } from '../parts/details.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { isForbidden, useMay } from '../permissions.ts'
import { SECOND, usePoll } from '../poll.ts'
import { JobTable, resultsOf } from '../queues/jobs.tsx'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

/** The explanations that the page shows if no queue has the message, by the state that the search reports. */
const absences: Readonly<Record<MessageWhereabouts['state'], string>> = {
  queued: 'The message has just left its queue.',
  gone: 'No queue has this message any more. It was acknowledged or removed, has expired, or was routed to no queue. Streams are not searched.',
  unpublished: 'The cluster never got a message with this id.',
  unknown: 'No queue has a message with this id. Streams are not searched.',
}

/** If the timeline has the message, it tells the rest. */
const LEFT = 'No queue has this message now.'

const states = { waiting: 'ready', delayed: 'delayed', held: 'in flight', blocked: 'blocked by children' } as const

export function MessagePage(props: PageProps) {
  const text = props.route.name ?? ''
  return isMessageId(text, RawClient.of(useClient()).idPrefix) ? <OneMessage {...props} /> : <Matches text={text} />
}

function Matches({ text }: { readonly text: string }) {
  const { value, error } = useTimeline(text)
  return (
    <>
      <div class="title">
        <h1>Messages with {text}</h1>
      </div>
      <Failure error={error} />
      {value === undefined && error === undefined && <Nothing>Searching…</Nothing>}
      {value !== undefined && <Timelines text={text} timeline={value} />}
    </>
  )
}

function OneMessage({ route }: PageProps) {
  const client = useClient()
  const may = useMay()
  const id = route.name ?? ''
  const wanted = Object.fromEntries(route.params)
  const { value, error } = usePoll(() => load(client, id, wanted), 2 * SECOND, JSON.stringify(wanted))
  const { found, copy, message, refusal, results = [] } = value ?? {}
  const timeline = useTimeline(id)
  const isInJournal = timeline.value?.messages.some(({ matchedBy }) => matchedBy === 'id')
  return (
    <>
      <div class="title">
        <h1>Message {id}</h1>
        <p class="buttons">
          {copy !== undefined && message !== undefined && <MessageActions queue={copy.queue} message={message} />}
        </p>
      </div>
      <Failure error={error ?? refusal} />
      {value === undefined && error === undefined && <Nothing>Searching…</Nothing>}
      {found !== undefined && message === undefined && refusal === undefined && results.length === 0 && (
        <Nothing>{isInJournal && found.state !== 'queued' ? LEFT : absences[found.state]}</Nothing>
      )}
      {copy !== undefined && (
        <dl class="details">
          <Detail label="State">
            <State copy={copy} /> in <a href={linkTo('queues', copy.queue)}>{copy.queue}</a>
          </Detail>
          <Detail label="Publisher">{found!.publisher && clientText(found!.publisher)}</Detail>
          <Detail label="Other copies">
            {found!.copies.length > 1 &&
              found!.copies
                .filter((other) => other !== copy)
                .map((other) => (
                  <div key={`${other.queue} ${originOf(other)}`}>
                    <State copy={other} /> in{' '}
                    <a href={linkTo('messages', id, { queue: other.queue, origin: originOf(other) })}>{other.queue}</a>
                  </div>
                ))}
          </Detail>
        </dl>
      )}
      {results.map(({ queue, job, refusal }) => (
        <section key={queue}>
          <h2>
            Result in <a href={linkTo('queues', queue, { tab: 'results' })}>{queue}</a>
          </h2>
          {job === undefined ? <Failure error={refusal} /> : <JobTable jobs={[job]} />}
        </section>
      ))}
      {copy !== undefined && message !== undefined && (
        <FlowTree queue={may('read', copy.queue) ? copy.queue : (originOf(copy) ?? copy.queue)} id={message.id} />
      )}
      {copy !== undefined && message !== undefined && (
        <Content queue={originOf(copy) ?? copy.queue} message={message} />
      )}
      {(timeline.value ?? timeline.error) !== undefined && <h2>Timeline</h2>}
      {timeline.error !== undefined && <p class="quiet">{timeline.error.message}</p>}
      {timeline.value !== undefined && <Timelines text={id} timeline={timeline.value} />}
    </>
  )
}

/** Finds a message in all queues, and reads the copy that the URL names, or else a dead letter, or else the first. */
async function load(client: Client, id: string, wanted: { readonly queue?: string; readonly origin?: string }) {
  const found = await client.find(id)
  const { copies } = found
  const isWanted = (each: MessageCopy) => each.queue === wanted.queue && originOf(each) === wanted.origin
  // If the dead letter that the URL names was retried, the message is now in its queue of origin.
  const copy =
    copies.find(isWanted) ??
    copies.find(({ queue }) => queue === wanted.origin) ??
    copies.find((each) => each.isDeadLetter) ??
    copies[0]
  // A job may have ended in one queue while it waits in another.
  const results = (await resultsOf(client, id)).filter(({ queue }) =>
    copies.every((each) => (originOf(each) ?? each.queue) !== queue),
  )
  if (copy === undefined) return { found, results }
  try {
    return { found, results, copy, message: await client.queue(copy.queue).get(id, { origin: originOf(copy) }) }
  } catch (error) {
    // The permission `observe` is enough to see where a message is, but not to read it.
    if (isForbidden(error)) return { found, results, copy, refusal: error }
    throw error
  }
}

function State({ copy }: { readonly copy: MessageCopy }) {
  const origin = originOf(copy)
  if (origin === undefined) return <span class="badge">{states[copy.state]}</span>
  return <span class="badge warning">dead letter of {origin}</span>
}

function Content({ queue, message }: { readonly queue: string; readonly message: ListedMessage }) {
  const task = useTask(queue, message)
  const { topic, exchange, timestamp, attempt, priority, kafka } = message
  const unreadable = decodingError(message)
  if (unreadable !== undefined) return <Failure error={unreadable} />
  // The cluster does not check what publishers put into properties, so they may be any value.
  const property = (value: unknown) => (value === undefined ? undefined : valueText(value))
  return (
    <>
      {task !== undefined && (
        <>
          <h2>Task</h2>
          <p class="name">
            <TaskOr task={task} />
          </p>
        </>
      )}
      <h2>History</h2>
      <History message={message} />
      <h2>Body</h2>
      <pre>{bodyText(message)}</pre>
      <div class="halves">
        <section>
          <h2>Properties</h2>
          <dl class="details">
            <Detail label="Exchange">{exchange === '' ? 'the default exchange' : exchange}</Detail>
            <Detail label={exchange === undefined ? 'Topic' : 'Routing key'}>{topic}</Detail>
            <Detail label="Published">{moment(timestamp)}</Detail>
            <Detail label="Kafka timestamp">{kafka?.timestamp && moment(kafka.timestamp)}</Detail>
            <Detail label="Scheduled for">{message.scheduledFor && moment(message.scheduledFor)}</Detail>
            <Detail label="Attempt">{!message.isDeadLetter && count(attempt)}</Detail>
            <Detail label="Ordering key">{keyText(message, valueText)}</Detail>
            <Detail label={message.holdsDedupId ? 'Holds the dedup id' : 'Dedup id'}>{message.dedupId}</Detail>
            <Detail label="Priority">{priority}</Detail>
            <Detail label="Body size">{bytes(message.raw.length)}</Detail>
            <Detail label="Content type">{property(message.contentType)}</Detail>
            <Detail label="Correlation id">{property(message.correlationId)}</Detail>
            <Detail label="Reply to">{property(message.replyTo)}</Detail>
          </dl>
        </section>
        <section>
          <h2>Headers</h2>
          {headersOf(message).length === 0 && <span class="quiet">None.</span>}
          <HeaderList headers={headersOf(message)} />
        </section>
      </div>
    </>
  )
}
