/** The messages of a stream or of one partition, a page at a time, from the newest to the oldest. */

import { useState } from 'preact/hooks'
import type { StreamMessage, StreamStats } from '../../client/browser.ts'
import { RawClient } from '../../client/raw/index.ts'
import { taskOf } from '../../wire/frameworks/task.ts'
import { headersOf, keyText, keyTexts } from '../../wire/message/record-fields.ts'
import { endsOf } from '../../wire/model/stream.ts'
import { count, localTime, moment } from '../format.ts'
import { bodyPreview, bodyText, decodingError, valueText } from '../messages/body-text.ts'
import { HeaderList } from '../messages/headers.tsx'
import { TaskOr } from '../messages/task.tsx'
import { Detail } from '../parts/details.tsx'
import { type Column, PageLink, Table } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { ONCE, SECOND, usePoll } from '../poll.ts'
import { linkTo, type Params, type Route } from '../route.ts'
import { useClient } from '../session.ts'
import { offsetsText, readPage } from './record-page.ts'

const columns: readonly Column[] = [{ label: 'Key' }, { label: 'Message' }, { label: 'Published', isNumber: true }]

interface StreamMessagesProps {
  /** The route, whose parameters choose the page of records, as `readPage` describes. */
  readonly route: Route
  readonly stream: StreamStats
  /** The partition to show, or undefined for all partitions. */
  readonly partition: number | undefined
}

export function StreamMessages({ route: { page: path, name, params }, stream, partition }: StreamMessagesProps) {
  const client = useClient()
  // A page is read once, so that its rows stay in place. The previous page is shown until the next one has arrived.
  const [reloads, setReloads] = useState(0)
  const key = `${params} ${reloads}`
  const read = async (signal: AbortSignal) => ({
    key,
    ...(await readPage(client, stream.stream, partition, params, signal)),
  })
  const { value: page, error } = usePoll(read, ONCE, key)
  const shown = [...stream.partitions.entries()].filter(([each]) => each === (partition ?? each))
  const hasOlder = page && shown.some(([each, { first }]) => first < (page.starts[each] ?? 0))
  const hasNewer = page && shown.some(([each, stats]) => endsOf(stats).readableEnd > (page.ends[each] ?? 0))
  const isNewest = !['at', 'before', 'from', 'time', 'entry'].some((each) => params.has(each))
  const to = (place: Params): string =>
    linkTo(path, name, { partition: partition?.toString(), offset: params.get('offset') ?? 0, ...place })
  return (
    <div class="messages of-stream" aria-busy={page?.key !== key && error === undefined}>
      <Failure error={error} />
      {page === undefined && error === undefined && <Nothing>Reading the partitions…</Nothing>}
      {page?.note !== undefined && page.messages.length > 0 && <p class="notice">{page.note}</p>}
      {page?.messages.length === 0 && (
        <Nothing>{`There are no ${isNewest || page.note ? '' : params.has('before') ? 'older ' : 'later '}messages.`}</Nothing>
      )}
      <MessageTable
        stream={stream.stream}
        messages={page?.messages ?? []}
        showsPartitions={shown.length > 1}
        target={page?.target}
      />
      <nav class="pager" aria-label="Pages of messages">
        <a href={to({})} onClick={() => isNewest && setReloads(reloads + 1)}>
          Newest
        </a>
        <PageLink href={hasNewer ? to({ from: offsetsText(page.ends, partition) }) : undefined}>← Newer</PageLink>
        <PageLink href={hasOlder ? to({ before: offsetsText(page.starts, partition) }) : undefined}>Older →</PageLink>
        <PageLink href={hasOlder ? to({ from: '0' }) : undefined}>Oldest</PageLink>
      </nav>
    </div>
  )
}

interface MessageTableProps {
  readonly stream: string
  readonly messages: readonly StreamMessage[]
  readonly showsPartitions: boolean
  /** The message to mark. */
  readonly target?: StreamMessage | undefined
}

export function MessageTable({ stream, messages, showsPartitions, target }: MessageTableProps) {
  const raw = RawClient.of(useClient())
  const offsets = messages.filter(({ partition }) => partition === 0).map(({ offset }) => offset)
  const readIds = async () => {
    const ids = offsets.length === 0 ? [] : await raw.query('entryIds', { name: stream, offsets })
    return new Map(ids.map((id, i) => [offsets[i], id]))
  }
  const redisIds = usePoll(readIds, ONCE, `${offsets}`).value
  return (
    <Table columns={[{ label: showsPartitions ? 'Partition:offset' : 'Offset' }, ...columns]}>
      {messages.map((message) => {
        const { partition, offset, key, timestamp, kafka } = message
        const redisId = partition === 0 ? redisIds?.get(offset) : undefined
        return (
          <tr key={`${partition} ${offset}`} aria-current={message === target ? 'true' : undefined}>
            <td>
              <a
                href={linkTo('streams', stream, { partition: String(partition), at: String(offset) })}
                title="Show it in its partition"
              >
                {showsPartitions ? `${partition}:${offset}` : count(offset)}
              </a>
              {redisId && (
                <div class="quiet name" title="The id for Redis clients">
                  <code>{redisId}</code>
                </div>
              )}
            </td>
            <td class="content excerpt">
              {key && (
                <a href={linkTo('streams', stream, { key })} title="Find all messages with this key">
                  {keyTexts(message, valueText)[0]}
                </a>
              )}
            </td>
            <td class="content">
              <Content message={message} />
            </td>
            <td class="number">
              <time dateTime={timestamp.toISOString()} title={moment(timestamp)}>
                {localTime(timestamp).replace('T', ' ')}
              </time>
              {kafka?.timestamp && Math.abs(kafka.timestamp.getTime() - timestamp.getTime()) >= SECOND && (
                <div class="quiet" title="The record's own timestamp, which Jump to time uses">
                  Kafka: {localTime(kafka.timestamp).replace('T', ' ')}
                </div>
              )}
            </td>
          </tr>
        )
      })}
    </Table>
  )
}

/** Shows the start of a message's body, which the user can expand to the whole message. */
export function Content({ message }: { readonly message: StreamMessage }) {
  const [isOpen, setOpen] = useState(false)
  return (
    <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary class="excerpt">
        {message.topic !== '' && (
          <span class="badge" title="The topic">
            {message.topic}
          </span>
        )}{' '}
        {message.deleted ? (
          <span class="quiet">the key is deleted</span>
        ) : (
          <TaskOr task={taskOf(message)}>
            <code>{bodyPreview(message)}</code>
          </TaskOr>
        )}
      </summary>
      {isOpen && (
        <>
          <pre>{bodyText(message)}</pre>
          <dl class="details">
            <Detail label="Id">{message.id}</Detail>
            <Detail label="Key">{keyText(message, valueText)}</Detail>
            <Detail label="Kafka timestamp">
              {message.kafka?.timestamp && localTime(message.kafka.timestamp).replace('T', ' ')}
            </Detail>
          </dl>
          {decodingError(message) === undefined && <HeaderList headers={headersOf(message)} />}
        </>
      )}
    </details>
  )
}
