/** Opens the clients and declares the queues of workloads. */
import { type Client, connect, type QueueChanges } from '../../client/index.ts'
import type { ClientContext } from '../workload.ts'

/** Connects a process's client: to the node that is embedded in this process, or else through the proxies. */
export function connectClient({
  connectOptions,
  node,
}: Pick<ClientContext, 'connectOptions' | 'node'>): Promise<Client> {
  const { servers: _, ...options } = connectOptions
  return node?.connect(options) ?? connect({ ...connectOptions })
}

/** Awaits the clients. If one of them cannot connect, the others are closed. */
export async function connectAll<const T extends readonly Promise<Client>[]>(
  ...connecting: T
): Promise<{ readonly [K in keyof T]: Client }> {
  const results = await Promise.allSettled(connecting)
  const clients = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
  const failure = results.find((result) => result.status === 'rejected')
  if (failure === undefined) return clients as unknown as { readonly [K in keyof T]: Client }
  await Promise.all(clients.map((client) => client.close()))
  throw failure.reason
}

/** Declares the queues one after the other, since one of them may name another for its dead letters. */
export async function declareAll(client: Client, queues: Readonly<Record<string, QueueChanges>>): Promise<void> {
  for (const [name, settings] of Object.entries(queues)) await client.queue(name).declare(settings)
}
