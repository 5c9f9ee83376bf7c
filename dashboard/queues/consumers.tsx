/** The consumers of a queue. */
import { count } from '../format.ts'
import { type Column, Table } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { useClient } from '../session.ts'

const columns: readonly Column[] = [
  { label: 'Client' },
  { label: 'Node' },
  { label: 'Kind', isMinor: true },
  { label: 'In flight', isNumber: true, title: 'Messages delivered and not settled yet, of the consumer’s prefetch' },
]

export function Consumers({ queue }: { readonly queue: string }) {
  const client = useClient()
  const { value: consumers, error } = usePoll(() => client.queue(queue).consumers(), 2 * SECOND)
  return (
    <>
      <Failure error={error} />
      {consumers?.length === 0 && <Nothing>This queue has no consumers.</Nothing>}
      <Table columns={columns}>
        {consumers?.map(({ consumer, client: name, node, isReceive, unsettled, prefetch }) => (
          <tr key={consumer}>
            <td class="name">{name === '' ? <span class="quiet">without a name</span> : name}</td>
            <td class="name">{node ?? <span class="quiet">not connected</span>}</td>
            <td class="minor">{isReceive ? 'receive' : 'subscription'}</td>
            <td class="number">
              {count(unsettled)} of {count(prefetch)}
            </td>
          </tr>
        ))}
      </Table>
    </>
  )
}
