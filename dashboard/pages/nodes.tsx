/** The members of the cluster and the state of this node. */
import type { PageProps } from '../page.ts'
import { NodeDetails } from '../parts/node-details.tsx'
import { Nothing } from '../parts/notice.tsx'

export function Nodes({ status }: PageProps) {
  return (
    <>
      <h1>Nodes</h1>
      {status === undefined ? <Nothing>You lack the permission ‘observe’.</Nothing> : <NodeDetails status={status} />}
    </>
  )
}
