/** One queue: its stats and charts, tabs for its messages, consumers, bindings and settings, and the actions on it. */

import type { QueueStats } from '../../client/browser.ts'
import { count, duration, rate } from '../format.ts'
import { groupLink } from '../groups/group-text.ts'
import { DeadLetterList } from '../messages/dead-letter-list.tsx'
import { MessageList } from '../messages/message-list.tsx'
import { isNotFound } from '../not-found.ts'
import type { PageProps } from '../page.ts'
import { HistoryCharts } from '../parts/history-charts.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { PermissionHint } from '../parts/permission-hint.tsx'
import { ProtectedBadge, ProtectionNote, useProtection } from '../parts/protection.tsx'
import { Stats } from '../parts/stats.tsx'
import { openTab, Tabs } from '../parts/tabs.tsx'
import { VirtualHostBadge } from '../parts/virtual-host.tsx'
import { useMay } from '../permissions.ts'
import { SECOND, usePoll } from '../poll.ts'
import { Badges } from '../queues/badges.tsx'
import { Bindings } from '../queues/bindings.tsx'
import { Consumers } from '../queues/consumers.tsx'
import { Jobs } from '../queues/jobs.tsx'
import { QueueActions } from '../queues/queue-actions.tsx'
import { deadLetterText } from '../queues/settings.tsx'
import { SettingsTable } from '../queues/settings-table.tsx'
import type { Route } from '../route.ts'
import { useClient } from '../session.ts'

export function QueuePage({ route }: PageProps) {
  const client = useClient()
  const name = route.name!
  const { value: stats, error } = usePoll(() => client.queue(name).stats(), SECOND)
  const may = useMay()
  const pattern = useProtection()({ ...stats, name })
  return (
    <>
      <div class="title">
        <h1>{name}</h1>
        <VirtualHostBadge name={name} />
        <ProtectedBadge pattern={stats && pattern} />
        {stats !== undefined && <Badges queue={stats} />}
        {stats?.group && (
          <a href={groupLink({ stream: stats.group.stream, group: name.slice(stats.group.stream.length + 1) })}>
            Lag and seek
          </a>
        )}
        {stats !== undefined && <QueueActions queue={stats} isProtected={pattern !== undefined} />}
      </div>
      {stats !== undefined && may('admin') && !may('manage') && !may('configure', name) && (
        <PermissionHint action="Pausing, purging or deleting this queue" needs="‘manage’ or ‘configure’" />
      )}
      <ProtectionNote pattern={stats && pattern} />
      {isNotFound(error) ? <Nothing>There is no such queue.</Nothing> : <Failure error={error} />}
      {stats !== undefined && (
        <div class="queue">
          <Activity queue={stats} />
          <QueueTabs route={route} queue={stats} />
        </div>
      )}
    </>
  )
}

function Activity({ queue: { queue, ready, unsettled, delayed, blocked } }: { readonly queue: QueueStats }) {
  const { admin } = useClient()
  const { value: page } = usePoll(() => admin.queuePage({ queue }), 3 * SECOND)
  const { value: history = [] } = usePoll(() => admin.history({ queue }), 3 * SECOND)
  const row = page?.queues[0]
  return (
    <>
      <Stats
        stats={[
          { label: 'Ready', value: count(ready) },
          { label: 'In flight', value: count(unsettled) },
          { label: 'Delayed', value: count(delayed) },
          ...(blocked ? [{ label: 'Blocked', value: count(blocked) }] : []),
          { label: 'Oldest', value: duration(row?.oldestAgeMs) },
          { label: 'In/s', value: rate(row?.rates?.published) },
          { label: 'Settled/s', value: rate(row?.rates?.settled) },
        ]}
      />
      <HistoryCharts history={history} />
    </>
  )
}

interface QueueTabsProps {
  readonly route: Route
  readonly queue: QueueStats
}

function QueueTabs({ route, queue: stats }: QueueTabsProps) {
  const client = useClient()
  const { queue, ready, delayed, unsettled, consumers, bindings, boundTo = [] } = stats
  const own = usePoll(() => client.deadLetterCounts({ origin: queue }), 2 * SECOND)
  const held = usePoll(() => client.queue(queue).deadLetterCounts(), 2 * SECOND)
  const messages = { route, queue }
  const heldHere = (held.value ?? []).map((row) => ({ ...row, deadLetterQueue: queue }))
  const tabs = [
    {
      id: 'ready',
      label: 'Ready',
      count: ready,
      view:
        heldHere.length > 0 && stats.group === undefined ? (
          <DeadLetterList route={route} counts={heldHere} holder={queue} />
        ) : (
          <MessageList {...messages} state="ready" />
        ),
    },
    { id: 'delayed', label: 'Delayed', count: delayed, view: <MessageList {...messages} state="delayed" /> },
    ...(stats.blocked === undefined
      ? []
      : [
          {
            id: 'blocked',
            label: 'Blocked',
            count: stats.blocked,
            view: <MessageList {...messages} state="blocked" />,
          },
        ]),
    { id: 'in-flight', label: 'In flight', count: unsettled, view: <MessageList {...messages} state="in-flight" /> },
    {
      id: 'dead',
      label: 'Dead',
      count: own.value?.reduce((sum, row) => sum + row.messages, 0),
      isWarning: true,
      view: (
        <>
          <Failure error={own.error} />
          {own.value?.length === 0 && <Nothing>{noDeadLetters(stats)}</Nothing>}
          <DeadLetterList route={route} counts={own.value ?? []} origin={queue} />
        </>
      ),
    },
    ...(stats.results === undefined
      ? []
      : [{ id: 'results', label: 'Results', count: stats.storedResults, view: <Jobs queue={queue} /> }]),
    { id: 'consumers', label: 'Consumers', count: consumers, view: <Consumers queue={queue} /> },
    {
      id: 'bindings',
      label: 'Bindings',
      count: bindings.length + boundTo.length,
      view: <Bindings queue={stats} />,
    },
    { id: 'settings', label: 'Settings', view: <SettingsTable queue={stats} /> },
  ]
  const { id, label, view } = openTab(route, tabs)
  return (
    <>
      <Tabs route={route} tabs={tabs} />
      <section key={id} class="tab" aria-label={label}>
        {view}
      </section>
    </>
  )
}

function noDeadLetters({ deadLetter }: QueueStats): string {
  if (deadLetter === undefined) return 'There are no dead letters.'
  // The notice must not claim that there are no dead letters at all: those sent to a stream are not counted.
  if (typeof deadLetter === 'string') return `There are no dead letters in a queue. New ones go to ${deadLetter}.`
  return `The dead letters of this queue go to ${deadLetterText(deadLetter)}.`
}
