/** One queue: its stats, settings, consumers and messages, and the operator's actions. */
import type { QueueConsumer, QueueStats } from '../../client/browser.ts'
import { bytes, count, duration, rate } from '../format.ts'
import type { PageProps } from '../page.ts'
import { Badges } from '../parts/badges.tsx'
import { DeadLetterList } from '../parts/dead-letter-list.tsx'
import { MessageList } from '../parts/message-list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { QueueActions } from '../parts/queue-actions.tsx'
import { Stats } from '../parts/stats.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { useClient } from '../session.ts'

const SHOWN = 50
/** The fields of `QueueStats` that are not settings. */
const statNames = new Set([
  ...['queue', 'bindings', 'ready', 'unsettled', 'delayed', 'consumers', 'paused', 'resumesAtMs', 'overridden'],
  ...['published', 'delivered', 'settled', 'redelivered', 'deadLettered', 'redrives'],
])

export function QueuePage({ route }: PageProps) {
  const client = useClient()
  const name = route.name!
  const queue = client.queue(name)
  const { value: stats, error, refresh } = usePoll(() => queue.stats(), SECOND)
  const { value: page } = usePoll(() => client.admin.queuePage({ queue: name }), 3 * SECOND)
  const { value: consumers = [] } = usePoll(() => queue.consumers(), 2 * SECOND)
  const { value: messages, error: unread } = usePoll(() => queue.peek({ max: SHOWN }), 3 * SECOND)
  const { value: deadLetters = [] } = usePoll(() => queue.deadLetterCounts(), 3 * SECOND)
  const row = page?.queues[0]
  return (
    <>
      <div class="title">
        <h1>{name}</h1>
        {stats !== undefined && <Badges queue={stats} />}
      </div>
      <Failure error={error} />
      {stats !== undefined && (
        <>
          <QueueActions queue={stats} refresh={refresh} />
          <Stats
            stats={[
              { label: 'Ready', value: count(stats.ready) },
              { label: 'In flight', value: count(stats.unsettled) },
              { label: 'Delayed', value: count(stats.delayed) },
              { label: 'Oldest', value: duration(row?.oldestAgeMs) },
              { label: 'In/s', value: rate(row?.rates?.published) },
              { label: 'Out/s', value: rate(row?.rates?.delivered) },
              { label: 'Settled/s', value: rate(row?.rates?.settled) },
            ]}
          />
          <div class="halves">
            <Settings queue={stats} />
            <Bindings
              patterns={[...stats.bindings, ...(stats.boundTo ?? []).map(({ exchange, key }) => `${exchange}:${key}`)]}
            />
          </div>
          <Consumers consumers={consumers} />
        </>
      )}
      {deadLetters.length > 0 ? (
        <section>
          <h2>Dead letters</h2>
          <DeadLetterList queue={name} route={route} />
        </section>
      ) : (
        <section>
          <h2>Ready messages</h2>
          <Failure error={unread} />
          {messages?.length === 0 && <Nothing>No messages are ready.</Nothing>}
          <MessageList messages={messages ?? []} />
        </section>
      )}
    </>
  )
}

function Settings({ queue }: { readonly queue: QueueStats }) {
  const settings = Object.entries(queue).filter(([name]) => !statNames.has(name))
  const overridden = (queue.overridden as readonly string[] | undefined) ?? []
  return (
    <section>
      <h2>Settings</h2>
      <dl class="details">
        {settings.map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>
              {shown(name, value)}
              {overridden.includes(name) && <span class="badge">set by an operator</span>}
            </dd>
          </div>
        ))}
      </dl>
    </section>
  )
}

function shown(name: string, value: unknown): string {
  if (typeof value === 'string') return value
  if (typeof value !== 'number') return JSON.stringify(value)
  return name.endsWith('Ms') ? duration(value) : name.endsWith('Bytes') ? bytes(value) : count(value)
}

function Bindings({ patterns }: { readonly patterns: readonly string[] }) {
  return (
    <section>
      <h2>Bindings</h2>
      {patterns.length === 0 && <Nothing>No bindings: the queue gets only messages sent to it directly.</Nothing>}
      <ul class="patterns">
        {patterns.map((pattern) => (
          <li key={pattern}>
            <code>{pattern}</code>
          </li>
        ))}
      </ul>
    </section>
  )
}

function Consumers({ consumers }: { readonly consumers: readonly QueueConsumer[] }) {
  return (
    <section>
      <h2>Consumers</h2>
      {consumers.length === 0 ? (
        <Nothing>This queue has no consumers.</Nothing>
      ) : (
        <div class="scroll">
          <table class="list">
            <thead>
              <tr>
                <th>Client</th>
                <th>Node</th>
                <th class="minor">Kind</th>
                <th class="number" title="Messages delivered and not settled yet, of the consumer's prefetch">
                  In flight
                </th>
              </tr>
            </thead>
            <tbody>
              {consumers.map(({ consumer, client, node, isReceive, unsettled, prefetch }) => (
                <tr key={consumer}>
                  <td class="name">{client === '' ? <span class="quiet">without a name</span> : client}</td>
                  <td class="name">{node ?? <span class="quiet">not connected</span>}</td>
                  <td class="minor">{isReceive ? 'receive' : 'subscription'}</td>
                  <td class="number">
                    {count(unsettled)} of {count(prefetch)}
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
    </section>
  )
}
