/** The tables on the page of a group. */
import type { GroupDetails, GroupKind, GroupPartition } from '../../client/browser.ts'
import { count, counted, countOrDash, dateOf, duration } from '../format.ts'
import { type Column, List, listOptions, Pager, Table } from '../parts/list.tsx'
import { Nothing } from '../parts/notice.tsx'
import { Time } from '../parts/time.tsx'
import { linkTo, type Route } from '../route.ts'
import { isStalled, streamLink } from './group-text.ts'

interface Props {
  readonly group: GroupDetails
}

const partitionColumns: readonly Column[] = [
  { label: 'Partition', sort: 'partition' },
  { label: 'Start', isNumber: true, isMinor: true, title: 'The oldest offset that the stream still has' },
  { label: 'Offset', isNumber: true, title: 'The next offset that the group reads' },
  { label: 'End', isNumber: true, title: 'The offset that the next message will get' },
  { label: 'Lag', sort: 'lag', isNumber: true },
]

export function Partitions({ group, route }: Props & { readonly route: Route }) {
  const { sort, descending, offset, limit } = listOptions(route, ['partition', 'lag'] as const)
  const order = (a: GroupPartition, b: GroupPartition) => (a[sort] - b[sort]) * (descending ? -1 : 1)
  const shown = [...group.partitions].sort(order).slice(offset, offset + limit)
  const fetched = group.partitions.reduce((rest, { lag }) => rest - lag, group.lag)
  return (
    <section aria-label="Partitions">
      <h2>Lag by partition</h2>
      <List route={route} columns={partitionColumns} sort={sort} descending={descending}>
        {shown.map((row) => (
          <tr key={row.partition}>
            <td>
              {row.partition}{' '}
              {isStalled(row) && <span class="badge warning">stalled for {duration(row.stalledMs)}</span>}
            </td>
            <td class="number minor">{row.first}</td>
            <td class="number">{row.offset ?? <span class="quiet">no commit</span>}</td>
            <td class="number">{row.next}</td>
            <td class="number">{row.offset === undefined ? '–' : count(row.lag)}</td>
          </tr>
        ))}
      </List>
      <Pager route={route} offset={offset} total={group.partitions.length} />
      {fetched > 0 && (
        <Nothing>
          The lag also includes {counted(fetched, 'message')} that the group has fetched into its queue.
        </Nothing>
      )}
    </section>
  )
}

const inFlightColumn: Column = { label: 'In flight', isNumber: true }
const memberColumns: Readonly<Record<GroupKind, readonly Column[]>> = {
  sdk: [{ label: 'Member' }, { label: 'Node' }, inFlightColumn],
  kafka: [{ label: 'Member' }, { label: 'Host' }, { label: 'Partitions' }, { label: 'Lag', isNumber: true }],
  redis: [{ label: 'Member' }, { label: 'Last read' }, inFlightColumn],
}

export function Members({ group: { kind, members, memberList, partitions: all } }: Props) {
  return (
    <section aria-label="Members">
      <h2>Members</h2>
      <Table columns={memberColumns[kind]}>
        {memberList.map(({ id, client, host, node, partitions, inFlight, seenMs }) => (
          <tr key={id}>
            <td class="name">
              {client} <span class={client ? 'quiet' : ''}>{id}</span>
            </td>
            <td>{kind === 'redis' ? <Time at={dateOf(seenMs)} /> : (host ?? node ?? 'not connected')}</td>
            {partitions && <td class="name">{partitions.join(', ') || 'none'}</td>}
            <td class="number">
              {countOrDash(inFlight ?? (partitions && lagIn(partitions.map((each) => all[each]!))))}
            </td>
          </tr>
        ))}
      </Table>
      <Remainder shown={memberList.length} total={members} none="The group has no members." />
    </section>
  )
}

function lagIn(partitions: readonly GroupPartition[]): number | undefined {
  const isKnown = partitions.every(({ offset, first, next }) => offset !== undefined || first === next)
  return isKnown ? partitions.reduce((sum, { lag }) => sum + lag, 0) : undefined
}

const deliveryColumns: readonly Column[] = [
  { label: 'Id' },
  { label: 'Member' },
  { label: 'Attempt', isNumber: true },
  { label: 'Delivered', isNumber: true },
]

export function Deliveries({ group }: Props) {
  const { kind, stream, deliveries, memberList, inFlight = 0 } = group
  const linkOf = (id: string) =>
    kind === 'sdk' ? linkTo('messages', id, { queue: `${stream}.${group.group}` }) : streamLink(group, { entry: id })
  const clients = new Map(memberList.map(({ id, client }) => [id, client]))
  return (
    <section aria-label="In flight">
      <h2>In flight</h2>
      <Table columns={deliveryColumns}>
        {deliveries.map(({ id, member, attempt, sinceMs }) => (
          <tr key={id}>
            <td class="name">
              <code>
                <a href={linkOf(id)}>{id}</a>
              </code>
            </td>
            <td class="name">{clients.get(member) || member}</td>
            <td class="number">{count(attempt)}</td>
            <td class="number">
              <Time at={dateOf(sinceMs)} />
            </td>
          </tr>
        ))}
      </Table>
      <Remainder shown={deliveries.length} total={inFlight} none="No message is in flight." />
    </section>
  )
}

function Remainder({ shown, total, none }: { readonly shown: number; readonly total: number; readonly none: string }) {
  if (shown === 0) return <Nothing>{none}</Nothing>
  return total > shown ? <Nothing>{`These are the oldest ${count(shown)} of ${count(total)}.`}</Nothing> : null
}
