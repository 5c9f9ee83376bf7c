/** The members of the cluster with their resources, the state of this node, and the members' access to the bucket. */

import type { PageProps } from '../page.ts'
import { NodeDetails } from '../parts/node-details.tsx'
import { NodeResources } from '../parts/node-resources.tsx'
import { Nothing } from '../parts/notice.tsx'
import { Bucket } from '../streams/bucket.tsx'

export function Nodes({ status }: PageProps) {
  return (
    <>
      <h1>Nodes</h1>
      {status !== undefined && <NodeResources />}
      {status === undefined ? <Nothing>You lack the permission ‘observe’.</Nothing> : <NodeDetails status={status} />}
      {status !== undefined && <Bucket />}
    </>
  )
}
