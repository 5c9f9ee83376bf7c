/** The adapters through which a workload may reach the nodes. A node gets those that its options name. */
import type { AdapterName } from '../workload.ts'

const USUAL_PORTS: Readonly<Record<AdapterName, number>> = { amqp: 5672, kafka: 9092, sqs: 9324, redis: 6379 }

export const ADAPTERS = Object.keys(USUAL_PORTS) as readonly AdapterName[]

/** `number` counts the adapters from 0. */
export function forEachAdapter<T>(
  make: (adapter: { readonly name: AdapterName; readonly number: number; readonly usualPort: number }) => T,
): Record<AdapterName, T> {
  const entries = ADAPTERS.map((name, number) => [name, make({ name, number, usualPort: USUAL_PORTS[name] })])
  return Object.fromEntries(entries) as Record<AdapterName, T>
}

/** The options of the enabled adapters, with the addresses of one node. */
export function adapterOptionsOf(
  options: Readonly<Record<string, unknown>>,
  addresses: Readonly<Record<AdapterName, string>>,
): Record<string, unknown> {
  const entries = ADAPTERS.filter((name) => options[name] !== undefined).map((name) => {
    const listen = addresses[name]
    return [name, { ...(options[name] as object), listen, ...(name === 'kafka' && { advertise: listen }) }]
  })
  return Object.fromEntries(entries)
}
