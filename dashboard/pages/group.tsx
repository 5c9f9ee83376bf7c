/** One group of any kind in one stream: its lag by partition, its members, its messages in flight, and the seek. */

import type { GroupKind } from '../../client/browser.ts'
import { count, countOrDash, duration } from '../format.ts'
import { Deliveries, Members, Partitions } from '../groups/group-tables.tsx'
import { badgesOf, isStalled, lagText, stallText, streamLink } from '../groups/group-text.ts'
import { Seek } from '../groups/seek.tsx'
import { isNotFound } from '../not-found.ts'
import type { PageProps } from '../page.ts'
import { BadgeList } from '../parts/badge-list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { ProtectedBadge, ProtectionNote, useProtection } from '../parts/protection.tsx'
import { Stats } from '../parts/stats.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

export function GroupPage({ route }: PageProps) {
  const { admin } = useClient()
  const stream = route.params.get('stream') ?? ''
  const kind = (route.params.get('kind') ?? undefined) as GroupKind | undefined
  const load = () => admin.group({ stream, group: route.name!, kind })
  const { value, error } = usePoll(load, 2 * SECOND, `${kind} ${stream}`)
  // After a change of the URL, the last answer may be about another group with the same name.
  const isCurrent = value?.stream === stream && value.kind === (kind ?? value.kind)
  const group = isCurrent ? value : undefined
  // An SDK group is a queue, a Kafka group has a name of its own, and a Redis group is a part of its stream.
  const name = { sdk: `${stream}.${route.name}`, kafka: route.name!, redis: stream }[group?.kind ?? 'sdk']
  const pattern = useProtection()({ name })
  return (
    <>
      <div class="title">
        <h1>{route.name}</h1>
        {group && <BadgeList badges={badgesOf(group)} />}
        <ProtectedBadge pattern={group && !group.inMemory ? pattern : undefined} />
        <p class="buttons">{group && <Seek group={group} />}</p>
      </div>
      <ProtectionNote pattern={group && !group.inMemory ? pattern : undefined} />
      {isNotFound(error) ? <Nothing>There is no such group.</Nothing> : <Failure error={error} />}
      {group && (
        <>
          {isStalled(group) && <p class="notice bad">{stallText(group)}</p>}
          <p class="name">
            The group reads the stream <a href={streamLink(group)}>{stream}</a>.{' '}
            {group.kind === 'sdk' && (
              <>
                Its retries, dead letters and settings are in{' '}
                <a href={linkTo('queues', `${stream}.${group.group}`)}>its queue</a>.
              </>
            )}
          </p>
          <Stats
            stats={[
              { label: 'Lag', value: lagText(group) },
              { label: 'In flight', value: countOrDash(group.inFlight) },
              { label: 'Oldest', value: duration(group.oldestMs && Math.max(0, Date.now() - group.oldestMs)) },
              { label: 'No progress for', value: duration(group.stalledMs) },
              { label: 'Members', value: count(group.members) },
              { label: 'Missed', value: count(group.missed) },
            ]}
          />
          <Partitions group={group} route={route} />
          <Members group={group} />
          {group.kind !== 'kafka' && <Deliveries group={group} />}
        </>
      )}
    </>
  )
}
