/** Opens the client for a broker. */
import { inGroups } from '../in-groups.ts'
import type { BrokerClient } from './client.ts'

export type Sender = Pick<BrokerClient, 'publish' | 'append' | 'request' | 'close'>

/** Opens one client for all calls in flight, or `clients` clients, each of which has one call in flight. */
export async function openSender(url: string, inFlight: number, clients = 1): Promise<Sender> {
  if (clients === 1) return openClient(url, inFlight)
  const all = await inGroups(clients, () => openClient(url))
  const idle = [...all]
  const withIdle = (call: (client: BrokerClient) => Promise<unknown>) => {
    const client = idle.pop()!
    return call(client).finally(() => idle.push(client))
  }
  return {
    publish: (topic, body) => withIdle((client) => client.publish(topic, body)),
    request: (topic, body) => withIdle((client) => client.request(topic, body)),
    close: async () => void (await Promise.all(all.map((client) => client.close()))),
  }
}

/** The scheme of the URL selects the protocol. `inFlight` is the number of concurrent publishes or requests. */
export async function openClient(url: string, inFlight = 1): Promise<BrokerClient> {
  // Each process loads only the library that it uses.
  switch (new URL(url).protocol) {
    case 'amqp:':
      return (await import('./amqp.ts')).openAmqp(url)
    case 'floor:':
      return (await import('./floor.ts')).openFloor(url)
    case 'nats:':
      return (await import('./nats.ts')).openNats(url)
    case 'redis:':
      return (await import('./redis.ts')).openRedis(url, inFlight)
    default:
      return (await import('./meshmq.ts')).openMeshmq(url)
  }
}
