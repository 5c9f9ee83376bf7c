/** The clients that are connected to any node of the cluster. */

import type { Connection } from '../../client/browser.ts'
import { RawClient } from '../../client/raw/index.ts'
import { count, duration } from '../format.ts'
import type { PageProps } from '../page.ts'
import { Action } from '../parts/action.tsx'
import { type Column, List, listOptions, Pager, Search } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { PermissionHint } from '../parts/permission-hint.tsx'
import { useMay } from '../permissions.ts'
import { SECOND, usePoll } from '../poll.ts'
import { changeParams } from '../route.ts'
import { useClient } from '../session.ts'

const sorts = ['client', 'node', 'consumers', 'unsettled'] as const

const columns: readonly Column[] = [
  { label: 'Client', sort: 'client' },
  { label: 'User', isMinor: true },
  { label: 'Node', sort: 'node', isMinor: true },
  { label: 'Age', isNumber: true, title: 'The time since it connected' },
  { label: 'Session', isNumber: true, isMinor: true, title: 'Part of the ids of its messages' },
  { label: 'Consumers', sort: 'consumers', isNumber: true, isMinor: true },
  { label: 'Responders', isNumber: true, isMinor: true, title: 'Patterns that it answers requests for' },
  {
    label: 'In flight',
    sort: 'unsettled',
    isNumber: true,
    title: 'Messages delivered to it and not acknowledged or rejected yet',
  },
  { label: '', isNumber: true },
]

export function Connections({ route }: PageProps) {
  const [client, may] = [useClient(), useMay()]
  const options = { ...listOptions(route, sorts), throttled: route.params.get('throttled') === 'true' }
  const { value, error } = usePoll(() => client.admin.connections(options), 2 * SECOND, JSON.stringify(options))
  return (
    <>
      <div class="title">
        <h1>Connections</h1>
        <Search route={route} label="Search names and addresses" />
        <label class="choice">
          <input
            type="checkbox"
            checked={options.throttled}
            onChange={({ currentTarget }) => changeParams(route, { offset: 0, throttled: currentTarget.checked })}
          />
          Only throttled
        </label>
      </div>
      <Failure error={error} />
      {value !== undefined && !may('manage') && <PermissionHint action="Disconnecting a client" needs="‘manage’" />}
      {value !== undefined && (
        <>
          <List route={route} columns={columns} sort={options.sort} descending={options.descending}>
            {value.connections.map((connection) => (
              <Row key={connection.session} connection={connection} />
            ))}
          </List>
          {value.total === 0 && <Nothing>No client matches.</Nothing>}
          <Pager route={route} offset={options.offset} total={value.total} />
        </>
      )}
    </>
  )
}

function Row({ connection }: { readonly connection: Connection }) {
  const {
    session,
    client: name,
    user,
    identity,
    node,
    consumers,
    listeners,
    unsettled,
    protocol,
    address,
    sockets = 1,
    ageMs,
    isThrottled,
  } = connection
  const client = useClient()
  const may = useMay()
  const from = address === undefined ? '' : ` from ${address}${sockets > 1 ? ` and ${count(sockets - 1)} more` : ''}`
  const effect =
    protocol === 'sdk'
      ? 'If the client is still running, it connects again and keeps its messages in flight.'
      : 'The client may connect again.'
  const close = async (): Promise<string> => {
    await client.admin.closeConnection(session)
    return 'The connection is closed.'
  }
  return (
    <tr>
      <td class="name">
        {name === '' ? <span class="quiet">without a name</span> : name}
        {protocol === undefined ? (
          <div class="bad">may be gone: {node} does not report it</div>
        ) : (
          <div class="quiet">{protocol + from}</div>
        )}
        {user && <div class="narrow">user {user}</div>}
        {isThrottled && (
          <span class="badge warning" title="A quota on its user's rates slows it down">
            throttled
          </span>
        )}
      </td>
      <td class="name minor">
        {user}
        {identity !== undefined && <div class="quiet">{identity}</div>}
      </td>
      <td class="name minor">{node}</td>
      <td class="number">{duration(ageMs)}</td>
      <td class="number minor">{session}</td>
      <td class="number minor">{count(consumers)}</td>
      <td class="number minor">{count(listeners)}</td>
      <td class="number">{count(unsettled)}</td>
      <td class="number">
        {session === RawClient.of(client).session ? (
          <span class="quiet">this page</span>
        ) : (
          may('manage') &&
          protocol !== undefined && (
            <Action
              label="Disconnect"
              isDangerous
              question={`Closes the connection of ${name || 'a client'}${from}. ${effect}`}
              run={close}
            />
          )
        )}
      </td>
    </tr>
  )
}
