/** A row in a list of groups. */
import type { GroupSummary } from '../../client/browser.ts'
import { count, countOrDash, dateOf } from '../format.ts'
import { BadgeList } from '../parts/badge-list.tsx'
import type { Column } from '../parts/list.tsx'
import { Time } from '../parts/time.tsx'
import { badgesOf, groupLink, lagText, streamLink } from './group-text.ts'

export function groupColumns(showsStream: boolean): Column[] {
  return [
    { label: 'Group', sort: 'name' },
    ...(showsStream ? [{ label: 'Stream' }] : []),
    { label: 'Lag', sort: 'lag', isNumber: true, title: 'Messages that the group has yet to deliver or commit' },
    {
      label: 'In flight',
      sort: 'inFlight',
      isNumber: true,
      isMinor: true,
      title: 'Delivered and not acknowledged yet',
    },
    { label: 'Oldest', isNumber: true, isMinor: true, title: 'When the oldest message of the lag was stored' },
    { label: 'Members', sort: 'members', isNumber: true, isMinor: true },
  ]
}

export function GroupRow({ group, showsStream }: { readonly group: GroupSummary; readonly showsStream: boolean }) {
  return (
    <tr>
      <td class="name">
        <a href={groupLink(group)}>{group.group}</a> <BadgeList badges={badgesOf(group)} />
      </td>
      {showsStream && (
        <td class="name">
          <a href={streamLink(group)}>{group.stream}</a>
        </td>
      )}
      <td class="number">{lagText(group)}</td>
      <td class="number minor">{countOrDash(group.inFlight)}</td>
      <td class="number minor">
        <Time at={dateOf(group.oldestMs)} />
      </td>
      <td class="number minor">{count(group.members)}</td>
    </tr>
  )
}
