/** The problems, the throughput and the backlog of the cluster, or the first steps if it has no queues yet. */

import { DEAD_LETTERS } from '../../wire/model/names.ts'
import { count, countOrDash, duration } from '../format.ts'
import { PublishOnTopic } from '../messages/publish.tsx'
import type { PageProps } from '../page.ts'
import { HistoryCharts } from '../parts/history-charts.tsx'
import { type Column, Table } from '../parts/list.tsx'
import { Failure } from '../parts/notice.tsx'
import { Stats } from '../parts/stats.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { ProblemsNow } from '../problems/problems-now.tsx'
import { DeclareQueue } from '../queues/declare-queue.tsx'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

const LONGEST = 8

const columns: readonly Column[] = [
  { label: 'Queue' },
  { label: 'Ready', isNumber: true },
  { label: 'In flight', isNumber: true, isMinor: true },
  { label: 'Delayed', isNumber: true },
  { label: 'Blocked', isNumber: true, isMinor: true, title: 'Jobs that wait for their children' },
  { label: 'Consumers', isNumber: true, isMinor: true },
  { label: 'Oldest', isNumber: true },
]

export function Overview({ route, status }: PageProps) {
  const { admin } = useClient()
  const { value: history = [], error } = usePoll(() => admin.history(), 3 * SECOND)
  const { value: page, error: unlisted } = usePoll(
    () => admin.queuePage({ sort: 'ready', descending: true, limit: LONGEST }),
    3 * SECOND,
  )
  const isEmpty = page?.queues.every(({ queue, ready }) => queue === DEAD_LETTERS && ready === 0)
  const now = page?.messages
  const deadLetters = page?.deadLetters ?? 0
  return (
    <>
      <div class="title">
        <h1>Overview</h1>
        <p class="buttons">{isEmpty === false && <PublishOnTopic />}</p>
      </div>
      <Failure error={error ?? unlisted} />
      <ProblemsNow route={route} />
      {isEmpty && <FirstSteps />}
      <Stats
        stats={[
          { label: 'Ready', value: countOrDash(now && now.ready - deadLetters) },
          { label: 'In flight', value: countOrDash(now?.unsettled) },
          { label: 'Delayed', value: countOrDash(now?.delayed) },
          ...(now?.blocked ? [{ label: 'Blocked', value: count(now.blocked) }] : []),
          { label: 'Dead letters', value: countOrDash(now && deadLetters) },
          { label: 'Queues', value: countOrDash(status?.queues) },
          { label: 'Clients here', value: countOrDash(status?.sessions) },
          { label: 'Leader', value: status?.leader ?? 'none' },
        ]}
      />
      <HistoryCharts history={history.map((point) => ({ ...point, ready: point.ready - (point.deadLetters ?? 0) }))} />
      {isEmpty === false && (
        <section>
          <h2>Longest queues</h2>
          <Table columns={columns}>
            {page!.queues.map(({ queue, ready, unsettled, delayed, blocked = 0, consumers, oldestAgeMs }) => (
              <tr key={queue}>
                <td class="name">
                  <a href={linkTo('queues', queue)}>{queue}</a>
                </td>
                <td class="number">{count(ready)}</td>
                <td class="number minor">{count(unsettled)}</td>
                <td class="number">{count(delayed)}</td>
                <td class="number minor">{count(blocked)}</td>
                <td class="number minor">{count(consumers)}</td>
                <td class="number">{duration(oldestAgeMs)}</td>
              </tr>
            ))}
          </Table>
        </section>
      )}
    </>
  )
}

function FirstSteps() {
  const { protocol, host, pathname } = new URL('.', document.baseURI)
  const server = `${protocol.replace('http', 'ws')}//${host}${pathname === '/' ? '' : pathname}`
  return (
    <section class="first-steps">
      <h2>The cluster is running. Next, create a queue</h2>
      <p>Declare a queue here and send it a message:</p>
      <p class="buttons">
        <DeclareQueue />
      </p>
      <p>Or start a consumer in one terminal, and publish in another:</p>
      <pre>
        {`npx meshmq sub 'orders.*' --queue billing -s ${server}\n`}
        {`npx meshmq pub orders.created hello -s ${server}`}
      </pre>
    </section>
  )
}
