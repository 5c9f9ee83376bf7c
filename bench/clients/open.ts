/** Opens the client for a broker. */
import type { BrokerClient } from './client.ts'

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
