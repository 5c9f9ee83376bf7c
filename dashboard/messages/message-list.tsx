/** The messages of a queue in one state, a page at a time, each with its actions. */

import type { ListedMessage } from '../../client/browser.ts'
import { count } from '../format.ts'
import { type Column, CursorPager, Table } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { Time } from '../parts/time.tsx'
import { useMay } from '../permissions.ts'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo, type Route } from '../route.ts'
import { useClient } from '../session.ts'
import { bodyPreview } from './body-text.ts'
import { MessageActions, originOf } from './message-actions.tsx'
import { TaskOr, useTask } from './task.tsx'

const PAGE_ROWS = 20

interface MessageListProps {
  /** The route of the page. Its parameter `after` is the cursor at which the list begins. */
  readonly route: Route
  readonly queue: string
  readonly state: ListedMessage['state']
}

const times = {
  ready: { label: 'Published', of: (message: ListedMessage) => message.timestamp },
  dead: { label: 'Dead-lettered', of: (message: ListedMessage) => deathOf(message)?.timestamp ?? message.timestamp },
  delayed: { label: 'Due', of: (message: ListedMessage) => message.dueAt },
  blocked: { label: 'Published', of: (message: ListedMessage) => message.timestamp },
  'in-flight': { label: 'Delivered', of: (message: ListedMessage) => message.since },
}

export const deathOf = ({ isDeadLetter, deadLetters }: ListedMessage) => (isDeadLetter ? deadLetters[0] : undefined)

export function MessageList({ route, queue, state }: MessageListProps) {
  const client = useClient()
  const after = route.params.get('after') ?? undefined
  const options = { state, after, max: PAGE_ROWS }
  const key = JSON.stringify([queue, options])
  const may = useMay()
  const load = async () => {
    const list = state === 'ready' && may('read', queue) ? await client.admin.redisKey(queue, { limit: 1 }) : undefined
    const newestFirst = list?.isNewestFirst
    return { key, newestFirst, ...(await client.queue(queue).list({ ...options, newestFirst })) }
  }
  const poll = usePoll(load, 2 * SECOND, key)
  // The previous list stays on screen until the requested one arrives. Its rows must not offer actions meanwhile, since
  // they may belong to another queue.
  const isCurrent = poll.value?.key === key
  const { messages, next } = poll.value ?? {}
  const time = times[state === 'ready' && messages?.some(({ isDeadLetter }) => isDeadLetter) ? 'dead' : state]
  const columns: readonly Column[] = [
    { label: 'Id' },
    { label: 'Message' },
    { label: 'Attempt', isNumber: true, isMinor: true },
    { label: time.label, isNumber: true },
    { label: '', isNumber: true },
  ]
  return (
    <div class="messages" aria-busy={!isCurrent}>
      <Failure error={poll.error} />
      {messages?.length === 0 && (
        <Nothing>{`No ${after === undefined ? '' : 'further '}messages are ${state.replace('-', ' ')}.`}</Nothing>
      )}
      {poll.value?.newestFirst && (
        <p class="quiet">The newest first, as LRANGE lists them. RPOP takes from the end of this list.</p>
      )}
      <Table columns={columns}>
        {messages?.map((message) => (
          <tr key={`${message.id} ${originOf(message)}`}>
            <td class="name">
              <a href={linkTo('messages', message.id, { queue, origin: originOf(message) })}>
                <code>{message.id}</code>
              </a>
            </td>
            <td class="content">
              <Excerpt message={message} queue={queue} />
            </td>
            <td class="number minor">{count(deathOf(message)?.attempts ?? message.attempt)}</td>
            <td class="number">
              <Time at={time.of(message)} />
            </td>
            <td class="number">{isCurrent && <MessageActions queue={queue} message={message} />}</td>
          </tr>
        ))}
      </Table>
      <CursorPager route={route} next={isCurrent ? next : undefined} />
    </div>
  )
}

export function Excerpt({ message, queue }: { readonly message: ListedMessage; readonly queue: string }) {
  const { topic, client, node } = message
  const death = deathOf(message)
  const task = useTask(death?.queue ?? queue, message)
  const reason = death?.reason === 'length' ? 'dropped at the length limit' : death?.reason
  const error = death === undefined ? message.lastError?.message : (death.error ?? reason)
  return (
    <>
      <div class="excerpt">
        {topic !== queue && topic !== '' && (
          <span class="badge" title="The topic">
            {topic}
          </span>
        )}{' '}
        {message.holdsDedupId && (
          <>
            <span class="badge" title="The dedup id that this job holds">
              {message.dedupId}
            </span>{' '}
          </>
        )}
        <TaskOr task={task}>
          <code>{bodyPreview(message)}</code>
        </TaskOr>
      </div>
      {error !== undefined && (
        <div class="excerpt bad">
          {death !== undefined && death.queue !== queue && <span class="quiet">{death.queue}: </span>}
          {error}
        </div>
      )}
      {client !== undefined && <div class="excerpt quiet">with {consumerText(client, node)}</div>}
    </>
  )
}

export function consumerText(client: string, node: string | undefined): string {
  return `${client || 'a client without a name'}${node === undefined ? ', not connected' : ` on ${node}`}`
}
