/** The throughput and the backlog of the cluster. */
import type { HistoryPoint } from '../../client/browser.ts'
import { count, duration, rate } from '../format.ts'
import type { PageProps } from '../page.ts'
import { Chart } from '../parts/chart.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { Stats } from '../parts/stats.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

const LONGEST = 8

export function Overview({ status }: PageProps) {
  const client = useClient()
  const { value: history = [], error } = usePoll(() => client.admin.history(), 3 * SECOND)
  const now = history.at(-1)
  const valuesOf = (stat: Exclude<keyof HistoryPoint, 'at'>) => history.map((point) => point[stat])
  const times = history.map(({ at }) => at)
  return (
    <>
      <h1>Overview</h1>
      <Failure error={error} />
      <Stats
        stats={[
          { label: 'Ready', value: now === undefined ? '–' : count(now.ready) },
          { label: 'In flight', value: now === undefined ? '–' : count(now.unsettled) },
          { label: 'Delayed', value: now === undefined ? '–' : count(now.delayed) },
          { label: 'Queues', value: count(status.queues) },
          { label: 'Clients here', value: now === undefined ? '–' : count(now.connections) },
          { label: 'Leader', value: status.leader ?? 'none' },
        ]}
      />
      <div class="charts">
        <Chart
          title="Messages per second"
          times={times}
          format={rate}
          lines={[
            { label: 'Published', values: valuesOf('published') },
            { label: 'Delivered', values: valuesOf('delivered') },
            { label: 'Settled', values: valuesOf('settled') },
            { label: 'Dead letters', values: valuesOf('deadLettered') },
          ]}
        />
        <Chart
          title="Messages in queues"
          times={times}
          format={count}
          lines={[
            { label: 'Ready', values: valuesOf('ready') },
            { label: 'In flight', values: valuesOf('unsettled') },
            { label: 'Delayed', values: valuesOf('delayed') },
          ]}
        />
      </div>
      <LongestQueues />
    </>
  )
}

function LongestQueues() {
  const client = useClient()
  const { value, error } = usePoll(
    () => client.admin.queuePage({ sort: 'ready', descending: true, limit: LONGEST }),
    3 * SECOND,
  )
  const queues = value?.queues.filter(({ ready }) => ready > 0)
  return (
    <section>
      <h2>Longest queues</h2>
      <Failure error={error} />
      {queues?.length === 0 && <Nothing>No messages are ready.</Nothing>}
      {queues !== undefined && queues.length > 0 && (
        <table class="list">
          <thead>
            <tr>
              <th>Queue</th>
              <th class="number">Ready</th>
              <th class="number">Consumers</th>
              <th class="number">Oldest</th>
            </tr>
          </thead>
          <tbody>
            {queues.map(({ queue, ready, consumers, oldestAgeMs }) => (
              <tr key={queue}>
                <td class="name">
                  <a href={linkTo('queues', queue)}>{queue}</a>
                </td>
                <td class="number">{count(ready)}</td>
                <td class="number">{count(consumers)}</td>
                <td class="number">{duration(oldestAgeMs)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </section>
  )
}
