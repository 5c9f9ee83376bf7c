/** The values of a store: those that were set longest ago, or that of one key. */
import type { Client, StreamMessage } from '../../client/browser.ts'
import { count } from '../format.ts'
import { type Column, Search, Table } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { Time } from '../parts/time.tsx'
import { SECOND, usePoll } from '../poll.ts'
import type { Route } from '../route.ts'
import { useClient } from '../session.ts'
import { Content } from './stream-messages.tsx'

const ROWS_MAX = 50

const columns: readonly Column[] = [
  { label: 'Key' },
  { label: 'Value' },
  { label: 'Revision', isNumber: true, isMinor: true },
  { label: 'Set', isNumber: true },
]

export function StoreValues({ route, store }: { readonly route: Route; readonly store: string }) {
  const client = useClient()
  const key = route.params.get('search') || undefined
  const { value: rows, error } = usePoll(() => readValues(client, store, key), 5 * SECOND, key)
  return (
    <div class="messages of-stream">
      <Search route={route} label="Look up a key" />
      <Failure error={error} />
      {rows?.length === 0 && <Nothing>{key === undefined ? 'There are no keys.' : 'This key has no value.'}</Nothing>}
      <Table columns={columns}>
        {rows?.map((message) => (
          <tr key={message.offset}>
            <td>{message.key ?? message.topic}</td>
            <td class="content">
              <Content message={message} />
            </td>
            <td class="number minor">{count(message.offset)}</td>
            <td class="number">
              <Time at={message.timestamp} />
            </td>
          </tr>
        ))}
      </Table>
      {rows?.length === ROWS_MAX && (
        <Nothing>{`These are the first ${ROWS_MAX} keys. Look up any other by its name.`}</Nothing>
      )}
    </div>
  )
}

async function readValues(client: Client, store: string, key: string | undefined): Promise<StreamMessage[]> {
  const values = new Map<string, StreamMessage>()
  for await (const message of client.stream(store).read({ key, follow: false })) {
    if (message.deleted) values.delete(message.key!)
    else if (values.set(message.key ?? message.topic, message).size === ROWS_MAX) break
  }
  return [...values.values()]
}
