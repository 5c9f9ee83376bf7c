/** What the cluster keeps in its bucket, and each member's access. Shows nothing if there is no bucket. */
import { bytes, count, counted, exactDuration } from '../format.ts'
import { Detail } from '../parts/details.tsx'
import { type Column, Table } from '../parts/list.tsx'
import { Failure } from '../parts/notice.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { useClient } from '../session.ts'

const columns: readonly Column[] = [
  { label: 'Node' },
  { label: 'Access' },
  { label: 'Local copies', isNumber: true },
  { label: 'Damaged objects', isNumber: true },
]

export function Bucket() {
  const { admin } = useClient()
  const { value: bucket, error } = usePoll(() => admin.bucketStatus(), 3 * SECOND)
  if (bucket === undefined) return null
  return (
    <>
      <h2>Bucket</h2>
      <Failure error={error} />
      <dl class="details">
        <Detail label="Folder">{`${bucket.url}/${bucket.folder}`}</Detail>
        <Detail label="Offloaded">{`${bytes(bucket.offloadedBytes)}, stored as ${bytes(bucket.objectBytes)} in ${counted(bucket.objects, 'object')}`}</Detail>
        <Detail label="Waiting">{bytes(bucket.waitingBytes)}</Detail>
        <Detail label="To be deleted">{`${bytes(bucket.deletionBytes)}, after ${exactDuration(bucket.deleteAfterMs)}`}</Detail>
        <Detail label="Deletions wait for">
          {bucket.borrowers && `the copying into ${bucket.borrowers.join(', ')}`}
        </Detail>
        <Detail label="To be copied">{bucket.borrowed > 0 && counted(bucket.borrowed, 'object')}</Detail>
        <Detail label="Accepted as lost">{bucket.lost > 0 && counted(bucket.lost, 'object')}</Detail>
      </dl>
      <Table columns={columns}>
        {bucket.members.map(({ node, problem, localBytes, damaged }) => (
          <tr key={node}>
            <td class="name">{node}</td>
            <td>{problem ?? 'ok'}</td>
            <td class="number">{bytes(localBytes)}</td>
            <td class="number">{damaged !== undefined && count(damaged)}</td>
          </tr>
        ))}
      </Table>
    </>
  )
}
