/** Records in the cluster's state where clients reach a port of this node, for protocols that tell clients of other nodes. */

import { MeshError } from '../../../wire/errors.ts'
import { every, systemClock } from '../../base/clock.ts'
import { isLoopbackHost } from '../../config/address.ts'
import type { NodeConfig } from '../../config/config.ts'
import type { AdapterHost } from './adapter.ts'

/** How often a node checks that the cluster has its address, milliseconds. */
const POLL_MS = 100

/** Throws MeshError `Validation` if the adapter has no address that clients could be told. */
export function requireAdvertised(config: NodeConfig, name: string, advertise: string | undefined): void {
  if (advertise !== undefined || isLoopbackHost(config.adapters[name]!.listen.host)) return
  const why = `${name}.listen is a non-loopback address, and clients connect to the address that the node tells them`
  throw new MeshError('Validation', `${name}.advertise: must be set, because ${why}`)
}

/** Advertises the address, and again whenever the cluster has marked the node as lost. Returns a function that stops. */
export function keepAdvertised(
  { cluster, config }: Pick<AdapterHost, 'cluster' | 'config'>,
  protocol: string,
  address: string,
): () => void {
  return every(systemClock, POLL_MS, () => {
    const isKnown = cluster
      .endpoints(protocol)
      .some((each) => each.isRunning && each.node === config.id && each.address === address)
    if (!isKnown) cluster.advertise(protocol, address)
  })
}
