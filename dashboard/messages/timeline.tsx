/** What has happened to the messages with an id, a correlation id, a dedup id or a key, by the node's journal. */
import { MeshError, type Timeline, type TimelineCopy, type TimelineMessage } from '../../client/browser.ts'
import { limitsOf, matchNames, nothingFoundText, publishText, stepsOf } from '../../client/timeline-text.ts'
import { localTime, moment, relative } from '../format.ts'
import { Nothing } from '../parts/notice.tsx'
import { type Polled, SECOND, usePoll } from '../poll.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

/** A look-up may read the whole journal, so it is repeated less often than others. */
const EVERY_MS = 5 * SECOND

export function useTimeline(text: string): Polled<Timeline> {
  const client = useClient()
  return usePoll((signal) => client.timeline(text, { signal }).catch(asAnswer), EVERY_MS)
}

/** A balancer may lead to a node of the previous release. Its refusal must not make the whole page stale. */
function asAnswer(error: unknown): never {
  throw error instanceof MeshError && error.code === 'Unsupported' ? new Error(error.message) : error
}

export function Timelines({ text, timeline }: { readonly text: string; readonly timeline: Timeline }) {
  return (
    <>
      {timeline.messages.length === 0 && <Nothing>{nothingFoundText(text, timeline)}</Nothing>}
      {timeline.messages.map((message) => (
        <MessageTimeline key={message.id} message={message} />
      ))}
      <p class="quiet">{limitsOf(timeline, moment).join(' ')}</p>
    </>
  )
}

function MessageTimeline({ message }: { readonly message: TimelineMessage }) {
  const { id, matchedBy, topic, timestamp, streams, copies } = message
  return (
    <article class="timeline">
      <h3>
        {topic} {matchedBy !== 'id' && <span class="badge">by {matchNames[matchedBy]}</span>}
      </h3>
      <p class="quiet">
        <a href={linkTo('messages', id)}>{id}</a>, {moment(timestamp)}, {relative(timestamp)}
      </p>
      <ol>
        <li>
          <StepTime at={timestamp} start={timestamp} />
          <span class="step">{publishText(message)}</span>
        </li>
        {streams.map((stream) => (
          <li key={stream}>
            <StepTime at={timestamp} start={timestamp} />
            <a href={linkTo('streams', stream)}>{stream}</a>
            <span class="step">stored in the stream</span>
          </li>
        ))}
        {copies.map((copy, i) => (
          <CopySteps key={i} copy={copy} start={timestamp} />
        ))}
        {streams.length + copies.length === 0 && (
          <li>
            <span class="step bad">routed to no queue</span>
          </li>
        )}
      </ol>
    </article>
  )
}

function CopySteps({ copy, start }: { readonly copy: TimelineCopy; readonly start: Date }) {
  return stepsOf(copy, moment).map(({ at, text, error, isBad }, i) => (
    <li key={i}>
      {at !== undefined && <StepTime at={at} start={start} />}
      <a href={linkTo('queues', copy.queue)}>{copy.queue}</a>
      <span class={`step ${isBad ? 'bad' : ''}`}>
        {text}
        {error !== undefined && `: ${error}`}
      </span>
    </li>
  ))
}

/** The time of day in milliseconds, and the date too if the message was published on another day. */
function StepTime({ at, start }: { readonly at: Date; readonly start: Date }) {
  const [day, time] = localTime(at).split('T')
  return (
    <time dateTime={at.toISOString()} title={moment(at)}>
      {localTime(start).startsWith(day!) ? time : `${day} ${time}`}
    </time>
  )
}
