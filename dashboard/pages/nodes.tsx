/** The members of the cluster with their resources, the state of this node, and the members' access to the bucket. */

import type { PageProps } from '../page.ts'
import { NodeDetails } from '../parts/node-details.tsx'
import { NodeResources } from '../parts/node-resources.tsx'
import { Nothing } from '../parts/notice.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { useClient } from '../session.ts'
import type { NodeStatus } from '../status.ts'
import { Bucket } from '../streams/bucket.tsx'

export function Nodes({ status }: PageProps) {
  return (
    <>
      <h1>Nodes</h1>
      {status === undefined ? <Nothing>You lack the permission ‘observe’.</Nothing> : <Members status={status} />}
    </>
  )
}

function Members({ status }: { readonly status: NodeStatus }) {
  const { admin } = useClient()
  const { value, error } = usePoll(() => admin.nodes(), 2 * SECOND)
  return (
    <>
      <NodeResources value={value} error={error} />
      <NodeDetails status={status} resources={value} />
      <Bucket />
    </>
  )
}
