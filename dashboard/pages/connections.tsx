/** The clients that are connected to any node of the cluster. */

import { count } from '../format.ts'
import type { PageProps } from '../page.ts'
import { type Column, List, listOptions, Pager, Search } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { useClient } from '../session.ts'

const sorts = ['client', 'node', 'consumers', 'unsettled'] as const

const columns: readonly Column[] = [
  { label: 'Client', sort: 'client' },
  { label: 'User', isMinor: true },
  { label: 'Node', sort: 'node' },
  { label: 'Session', isNumber: true, isMinor: true, title: 'Part of the ids of its messages' },
  { label: 'Consumers', sort: 'consumers', isNumber: true },
  { label: 'Responders', isNumber: true, isMinor: true, title: 'Patterns that it answers requests for' },
  { label: 'In flight', sort: 'unsettled', isNumber: true, title: 'Messages delivered to it and not settled yet' },
]

export function Connections({ route }: PageProps) {
  const client = useClient()
  const options = listOptions(route, sorts)
  const { value, error } = usePoll(() => client.admin.connections(options), 2 * SECOND, JSON.stringify(options))
  return (
    <>
      <div class="title">
        <h1>Connections</h1>
        <Search route={route} label="Search clients and nodes" />
      </div>
      <Failure error={error} />
      {value !== undefined && (
        <>
          <List route={route} columns={columns} sort={options.sort} descending={options.descending}>
            {value.connections.map(({ session, client: name, user, node, consumers, listeners, unsettled }) => (
              <tr key={session}>
                <td class="name">{name === '' ? <span class="quiet">without a name</span> : name}</td>
                <td class="name minor">{user}</td>
                <td class="name">{node}</td>
                <td class="number minor">{session}</td>
                <td class="number">{count(consumers)}</td>
                <td class="number minor">{count(listeners)}</td>
                <td class="number">{count(unsettled)}</td>
              </tr>
            ))}
          </List>
          {value.total === 0 && <Nothing>No client matches.</Nothing>}
          <Pager route={route} offset={options.offset} total={value.total} />
        </>
      )}
    </>
  )
}
