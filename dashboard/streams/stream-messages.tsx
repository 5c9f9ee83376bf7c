/** The messages of one partition of a stream, a page at a time, from the newest to the oldest. */
import { useState } from 'preact/hooks'
import type { StreamMessage, StreamStats } from '../../client/browser.ts'
import { count } from '../format.ts'
import { bodyPreview, bodyText, decodingError } from '../messages/body-text.ts'
import { HeaderList } from '../messages/headers.tsx'
import { Detail } from '../parts/details.tsx'
import { NumberField, numberIn } from '../parts/fields.tsx'
import { type Column, PageLink, Table } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { Time } from '../parts/time.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo, type Route } from '../route.ts'
import { useClient } from '../session.ts'
import { readPartition } from './read-partition.ts'

const PAGE_ROWS = 20

const columns: readonly Column[] = [{ label: 'Key' }, { label: 'Message' }, { label: 'Published', isNumber: true }]

interface StreamMessagesProps {
  /** Its parameter `before` is the offset at which the page ends. Without it, the page has the newest messages. */
  readonly route: Route
  readonly stream: StreamStats
  readonly partition: number
}

export function StreamMessages({ route, stream, partition }: StreamMessagesProps) {
  const client = useClient()
  const given = Math.floor(Number(route.params.get('before')))
  const before = given > 0 ? given : Infinity
  const isNewest = before === Infinity
  const key = `${partition} ${before}`
  const { value, error } = usePoll(
    async () => ({ key, ...(await readPartition(client, stream, partition, before, PAGE_ROWS)) }),
    // Only the retention changes an older page.
    (isNewest ? 2 : 30) * SECOND,
    key,
  )
  const isCurrent = value?.key === key
  const older = isCurrent ? value.older : undefined
  const { first, next } = stream.partitions[partition]!
  const newer = Math.max(before, first) + PAGE_ROWS
  const to = (end?: number) => linkTo(route.page, route.name, { ...Object.fromEntries(route.params), before: end })
  return (
    <div class="messages of-stream" aria-busy={!isCurrent}>
      <Failure error={error} />
      {value?.messages.length === 0 && <Nothing>{`There are no ${isNewest ? '' : 'older '}messages.`}</Nothing>}
      <MessageTable messages={value?.messages ?? []} />
      {(!isNewest || older !== undefined) && (
        <nav class="pager" aria-label="Pages of messages">
          <PageLink href={isNewest ? undefined : to()}>Newest</PageLink>
          <PageLink href={isNewest ? undefined : to(newer < next ? newer : undefined)}>← Newer</PageLink>
          <PageLink href={older === undefined ? undefined : to(older)}>Older →</PageLink>
        </nav>
      )}
      <form
        class="inline"
        onSubmit={(event) => {
          event.preventDefault()
          const offset = numberIn(new FormData(event.currentTarget), 'offset')
          location.hash = to(offset === undefined ? undefined : offset + 1)
        }}
      >
        <NumberField label="Offset" name="offset" />
        <button type="submit">Jump</button>
      </form>
    </div>
  )
}

export function MessageTable(props: {
  readonly messages: readonly StreamMessage[]
  readonly showsPartitions?: boolean
}) {
  const { messages, showsPartitions } = props
  return (
    <Table columns={[{ label: showsPartitions ? 'Partition:offset' : 'Offset' }, ...columns]}>
      {messages.map((message) => (
        <tr key={`${message.partition} ${message.offset}`}>
          <td>{showsPartitions ? `${message.partition}:${message.offset}` : count(message.offset)}</td>
          <td class="content excerpt">{message.key}</td>
          <td class="content">
            <Content message={message} />
          </td>
          <td class="number">
            <Time at={message.timestamp} />
          </td>
        </tr>
      ))}
    </Table>
  )
}

/** The start of the body, which opens to the whole message. */
export function Content({ message }: { readonly message: StreamMessage }) {
  const [isOpen, setOpen] = useState(false)
  return (
    <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary class="excerpt">
        {message.topic !== '' && <span class="badge">{message.topic}</span>} <code>{bodyPreview(message)}</code>
      </summary>
      {isOpen && (
        <>
          <pre>{bodyText(message)}</pre>
          <dl class="details">
            <Detail label="Id">{message.id}</Detail>
            <Detail label="Key">{message.key}</Detail>
          </dl>
          {decodingError(message) === undefined && <HeaderList headers={message.headers} />}
        </>
      )}
    </details>
  )
}
