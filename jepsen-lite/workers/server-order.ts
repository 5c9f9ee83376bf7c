/**
 * Sets the order in which the clients of a run try the nodes. It is deterministic, unlike the SDK's default order.
 */
import type { ConnectOptions } from '../../client/index.ts'

/** Returns options whose server list begins at this index and wraps around. */
export function beginningAt<T extends ConnectOptions>(index: number, connectOptions: T): T {
  const servers = [connectOptions.servers].flat()
  const first = index % servers.length
  return { ...connectOptions, serverOrder: 'listed', servers: [...servers.slice(first), ...servers.slice(0, first)] }
}
