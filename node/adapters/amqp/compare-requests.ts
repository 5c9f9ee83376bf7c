/**
 * Warns when nodes differ in the option `amqp.requests`, since a caller and its worker would then miss each other. A node
 * advertises a digest of the option, as other adapters advertise an address.
 */
import { hash } from 'node:crypto'
import { every, systemClock } from '../../base/clock.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import { keepAdvertised } from '../shared/advertise.ts'
import type { AmqpOptions } from './options.ts'

const PROTOCOL = 'amqp-requests'
const POLL_MS = 1_000

/** Returns a function that stops. A node without the option advertises nothing, so only it sees that difference. */
export function compareRequests(host: Pick<AdapterHost<AmqpOptions>, 'cluster' | 'config' | 'options'>): () => void {
  const { cluster, config, options } = host
  const requests = [...new Set(options.requests)].sort()
  const digest = hash('sha256', requests.join(' ')).slice(0, 16)
  const stopAdvertising = requests.length === 0 ? undefined : keepAdvertised(host, PROTOCOL, digest)
  let reported = ''
  const stopComparing = every(systemClock, POLL_MS, () => {
    const nodes = cluster
      .endpoints(PROTOCOL)
      .filter(({ node, address, isRunning }) => isRunning && node !== config.id && address !== digest)
      .map(({ node }) => node)
    if (nodes.length > 0 && nodes.join() !== reported)
      config.logger.warn('other nodes have a different option amqp.requests', { nodes, requests })
    reported = nodes.join()
  })
  return () => {
    stopAdvertising?.()
    stopComparing()
  }
}
