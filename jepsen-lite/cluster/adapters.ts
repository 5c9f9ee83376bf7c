/**
 * The protocol adapters through which a workload may reach the nodes. A node runs only the adapters that its options
 * enable.
 */
import type { AdapterName } from '../workload.ts'

const USUAL_PORTS: Readonly<Record<AdapterName, number>> = { amqp: 5672, kafka: 9092, sqs: 9324, redis: 6379 }

export const ADAPTERS = Object.keys(USUAL_PORTS) as readonly AdapterName[]

/** Calls `make` for each protocol adapter, and returns the results by adapter name. `number` is the adapter's index. */
export function forEachAdapter<T>(
  make: (adapter: { readonly name: AdapterName; readonly number: number; readonly usualPort: number }) => T,
): Record<AdapterName, T> {
  const entries = ADAPTERS.map((name, number) => [name, make({ name, number, usualPort: USUAL_PORTS[name] })])
  return Object.fromEntries(entries) as Record<AdapterName, T>
}

/** The options of the enabled adapters, with the addresses of one node. Kafka's clients go where a node tells them. */
export function adapterOptionsOf(
  options: Readonly<Record<string, unknown>>,
  addresses: Readonly<Record<AdapterName, string>>,
  advertised = addresses,
): Record<string, unknown> {
  const entries = ADAPTERS.filter((name) => options[name] !== undefined).map((name) => {
    const listen = addresses[name]
    return [name, { ...(options[name] as object), listen, ...(name === 'kafka' && { advertise: advertised[name] }) }]
  })
  return Object.fromEntries(entries)
}
