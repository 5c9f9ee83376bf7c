/** The groups of a stream that have the largest lag. Each links to its page. */
import { count } from '../format.ts'
import { GroupRow, groupColumns } from '../groups/group-row.tsx'
import { groupLink } from '../groups/group-text.ts'
import { Table } from '../parts/list.tsx'
import { Failure } from '../parts/notice.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

const GROUPS_SHOWN_MAX = 10

export function StreamGroups({ stream }: { readonly stream: string }) {
  const { admin } = useClient()
  const options = { stream, sort: 'lag', descending: true, limit: GROUPS_SHOWN_MAX } as const
  const { value, error } = usePoll(() => admin.groups(options), 2 * SECOND, stream)
  if (value === undefined || value.total === 0) return <Failure error={error} />
  return (
    <>
      <h2>Groups</h2>
      <Table columns={groupColumns(false)}>
        {value.groups.map((group) => (
          <GroupRow key={groupLink(group)} group={group} showsStream={false} />
        ))}
      </Table>
      {value.total > GROUPS_SHOWN_MAX && (
        <p>
          <a href={linkTo('groups', undefined, { search: `${stream}.` })}>All {count(value.total)} groups</a>
        </p>
      )}
    </>
  )
}
