/** One sender and many connections that get all its messages. The figures are for each delivery. */
import type { Client } from '../../../client/index.ts'
import { inGroups } from '../../in-groups.ts'
import { clusterWorkload, type Handle } from './cluster.ts'
import { atTwoSizes, type Workload } from './workload.ts'

const body = new Uint8Array(128)
const TOPIC = 'prices.gold'
const BURST = 10
const CONNECTIONS = [20, 200] as const

function fanOut(connections: number, send: 'broadcast' | 'publish', receive: 'listen' | 'subscribe'): Workload {
  const begin: Handle = async ({ near, connectRemote }) => {
    let left = 0
    let done = () => {}
    const handle = () => {
      if (--left === 0) done()
    }
    await inGroups(connections, async () => {
      const client: Client = await connectRemote()
      await client[receive](TOPIC, handle)
    })
    return async (deliveries) => {
      for (let sent = 0; sent < deliveries / connections; sent += BURST) {
        left = BURST * connections
        const allHandled = new Promise<void>((resolve) => {
          done = resolve
        })
        await Promise.all([allHandled, ...Array.from({ length: BURST }, () => near[send](TOPIC, body))])
      }
    }
  }
  return clusterWorkload(1, 20_000, begin, { countsEncodings: true })
}

export const fanOutAtTwoSizes: Record<string, Workload> = {
  ...atTwoSizes('fan-out, broadcasts to # listeners', CONNECTIONS, (count) => fanOut(count, 'broadcast', 'listen')),
  ...atTwoSizes('fan-out, publishes to # private queues', CONNECTIONS, (count) =>
    fanOut(count, 'publish', 'subscribe'),
  ),
}
