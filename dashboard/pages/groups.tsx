/** The list of the groups of the SDK, of Kafka and of Redis. */
import { GROUP_ORDERS } from '../../wire/model/management/groups.ts'
import { GroupRow, groupColumns } from '../groups/group-row.tsx'
import { groupLink } from '../groups/group-text.ts'
import type { PageProps } from '../page.ts'
import { List, listOptions, Pager, Search } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { useClient } from '../session.ts'

export function Groups({ route }: PageProps) {
  const { admin } = useClient()
  const byLag = { sort: 'lag', descending: true } as const
  const options = { ...listOptions(route, GROUP_ORDERS), ...(!route.params.has('sort') && byLag) }
  const { value, error } = usePoll(() => admin.groups(options), 2 * SECOND, JSON.stringify(options))
  return (
    <>
      <div class="title">
        <h1>Groups</h1>
        <Search route={route} label="Search groups and streams" />
      </div>
      <Failure error={error} />
      <List route={route} columns={groupColumns(true)} sort={options.sort} descending={options.descending}>
        {value?.groups.map((group) => (
          <GroupRow key={groupLink(group)} group={group} showsStream />
        ))}
      </List>
      {value?.total === 0 && (
        <Nothing>{options.search === '' ? 'No stream has a group.' : 'No group matches.'}</Nothing>
      )}
      {value !== undefined && <Pager route={route} offset={options.offset} total={value.total} />}
    </>
  )
}
