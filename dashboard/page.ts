/** The props that the layout passes to each page. */
import type { Route } from './route.ts'
import type { NodeStatus } from './status.ts'

export interface PageProps {
  readonly route: Route
  /** The status of the node and its cluster. Undefined if the user lacks the permission `observe`. */
  readonly status: NodeStatus | undefined
}
