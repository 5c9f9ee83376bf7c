/** The list of streams. */

import { searching } from '../../wire/model/management/search.ts'
import { bytes, count } from '../format.ts'
import type { PageProps } from '../page.ts'
import { type Column, listOptions, Pager, Search, Table } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { ProtectedBadge, useProtection } from '../parts/protection.tsx'
import { Time } from '../parts/time.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'
import { Links } from '../streams/links.tsx'
import { retentionText } from '../streams/retention-text.ts'

const columns: readonly Column[] = [
  { label: 'Stream' },
  { label: 'Retention', isMinor: true },
  { label: 'Messages', isNumber: true },
  { label: 'Size', isNumber: true },
  { label: 'Delayed', isNumber: true, isMinor: true },
  { label: 'Partitions', isNumber: true, isMinor: true },
  { label: 'Oldest', isNumber: true, isMinor: true },
]

export function Streams({ route }: PageProps) {
  const { admin } = useClient()
  const { value: streams, error } = usePoll(() => admin.streams(), 2 * SECOND)
  const protectionOf = useProtection()
  const { search, offset, limit } = listOptions(route, ['name'])
  const fits = searching(search)
  const found = streams?.filter(({ stream }) => fits(stream))
  return (
    <>
      <div class="title">
        <h1>Streams</h1>
        <Search route={route} label="Search streams" />
      </div>
      <Failure error={error} />
      <Table columns={columns}>
        {found?.slice(offset, offset + limit).map((stats) => (
          <tr key={stats.stream}>
            <td class="name">
              <a href={linkTo('streams', stats.stream)}>{stats.stream}</a>{' '}
              <ProtectedBadge pattern={protectionOf({ name: stats.stream })} />
            </td>
            <td class="minor">
              {retentionText(stats.retention)}
              {stats.isCompacted && ', compacted'}
            </td>
            <td class="number">{count(stats.messages)}</td>
            <td class="number">{bytes(stats.bytes)}</td>
            <td class="number minor">{count(stats.delayed)}</td>
            <td class="number minor">{count(stats.partitions.length)}</td>
            <td class="number minor">
              <Time at={stats.oldest} />
            </td>
          </tr>
        ))}
      </Table>
      {found?.length === 0 && (
        <Nothing>
          {search === ''
            ? 'There are no streams. A stream keeps its messages in order, so that they can be read again.'
            : 'No stream matches.'}
        </Nothing>
      )}
      {found !== undefined && <Pager route={route} offset={offset} total={found.length} />}
      <Links />
    </>
  )
}
