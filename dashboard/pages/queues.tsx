/** The list of all queues. */

import type { QueueRow } from '../../client/browser.ts'
import { RawClient } from '../../client/raw/index.ts'
import { count, duration, rate } from '../format.ts'
import { PublishOnTopic } from '../messages/publish.tsx'
import type { PageProps } from '../page.ts'
import { type Column, List, listOptions, offsetOf, Pager, Search } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { ProtectedBadge, useProtection } from '../parts/protection.tsx'
import { prefixIn, VirtualHostFilter } from '../parts/virtual-host.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { Badges } from '../queues/badges.tsx'
import { DeclareQueue } from '../queues/declare-queue.tsx'
import { BULLMQ_OFFSET, BullmqQueues } from '../redis/bullmq-queues.tsx'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

const sorts = [
  'name',
  'ready',
  'unsettled',
  'delayed',
  'blocked',
  'published',
  'delivered',
  'settled',
  'consumers',
  'age',
  'failed',
] as const

const columns: readonly Column[] = [
  { label: 'Queue', sort: 'name' },
  { label: 'Ready', sort: 'ready', isNumber: true, title: 'Messages that wait for a consumer' },
  { label: 'In flight', sort: 'unsettled', isNumber: true, title: 'Messages delivered and not acknowledged yet' },
  { label: 'Delayed', sort: 'delayed', isNumber: true, isMinor: true },
  { label: 'Blocked', sort: 'blocked', isNumber: true, isMinor: true, title: 'Jobs that wait for their children' },
  { label: 'In/s', sort: 'published', isNumber: true, isMinor: true, title: 'Published per second' },
  { label: 'Out/s', sort: 'delivered', isNumber: true, isMinor: true, title: 'Delivered per second' },
  { label: 'Settled/s', sort: 'settled', isNumber: true, isMinor: true, title: 'Acknowledged or rejected per second' },
  {
    label: 'Failed/min',
    sort: 'failed',
    isMinor: true,
    isNumber: true,
    title: 'Deliveries of the last minute that ended without an acknowledgement',
  },
  { label: 'Consumers', sort: 'consumers', isNumber: true, isMinor: true },
  { label: 'Oldest', sort: 'age', isNumber: true, title: 'Age of the oldest ready message' },
]

export function Queues({ route }: PageProps) {
  const client = useClient()
  const protectionOf = useProtection()
  const options = listOptions(route, sorts)
  const { limit: max, ...order } = options
  const query = { ...order, max, prefix: prefixIn(route) }
  const { value, error } = usePoll(
    () => RawClient.of(client).query('queuePage', query),
    2 * SECOND,
    JSON.stringify(query),
  )
  const ofBullmq = { search: options.search, offset: offsetOf(route.params, BULLMQ_OFFSET) }
  const bullmq = usePoll(() => client.admin.bullmqQueues(ofBullmq), 2 * SECOND, JSON.stringify(ofBullmq))
  // BullMQ's queues belong to no virtual host.
  const ofFramework = query.prefix === '' ? bullmq.value : undefined
  return (
    <>
      <div class="title">
        <h1>Queues</h1>
        <Search route={route} label="Search queues" firstPage={{ offset: 0, [BULLMQ_OFFSET]: 0 }} />
        <p class="buttons">
          <PublishOnTopic />
          <DeclareQueue />
        </p>
      </div>
      <Failure error={error ?? bullmq.error} />
      <VirtualHostFilter route={route} />
      {value !== undefined && (
        <>
          <List route={route} columns={columns} sort={options.sort} descending={options.descending}>
            {value.queues.map((queue) => (
              <Row key={queue.queue} queue={queue} pattern={protectionOf({ ...queue, name: queue.queue })} />
            ))}
          </List>
          {value.total === 0 && !ofFramework?.total && (
            <Nothing>{options.search === '' ? 'There are no queues.' : 'No queue matches.'}</Nothing>
          )}
          <Pager route={route} offset={options.offset} total={value.total} />
        </>
      )}
      {ofFramework !== undefined && <BullmqQueues route={route} page={ofFramework} offset={ofBullmq.offset} />}
    </>
  )
}

function Row({ queue, pattern }: { readonly queue: QueueRow; readonly pattern: string | undefined }) {
  const { rates, recentFailures } = queue
  return (
    <tr>
      <td class="name">
        <a href={linkTo('queues', queue.queue)}>{queue.queue}</a> <Badges queue={queue} />{' '}
        <ProtectedBadge pattern={pattern} />
      </td>
      <td class="number">{count(queue.ready)}</td>
      <td class="number">{count(queue.unsettled)}</td>
      <td class="number minor">{count(queue.delayed)}</td>
      <td class="number minor">{count(queue.blocked ?? 0)}</td>
      <td class="number minor">{rate(rates?.published)}</td>
      <td class="number minor">{rate(rates?.delivered)}</td>
      <td class="number minor">{rate(rates?.settled)}</td>
      <td class={recentFailures ? 'number minor bad' : 'number minor'}>
        {recentFailures === undefined ? '–' : count(recentFailures)}
      </td>
      <td class="number minor">{count(queue.consumers)}</td>
      <td class="number">{duration(queue.oldestAgeMs)}</td>
    </tr>
  )
}
