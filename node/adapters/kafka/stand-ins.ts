/**
 * Keeps the brokers of stopped nodes in the metadata of librdkafka, at the address of a running node.
 *
 * From version 2.10 on, librdkafka destroys a broker that the metadata no longer lists, but still remembers it as the
 * coordinator of a group. `send_offsets_to_transaction` then waits for that broker forever, even after it has returned
 * (librdkafka's issues 5511 and 5456). Every node serves every request, so a stand-in lets the call go on at once. It
 * leads no partition and coordinates nothing new.
 *
 * Other clients get no stand-ins, since some merge brokers that share an address. Nor does a cluster without
 * transactional ids have any.
 */
import type { Broker } from './brokers.ts'
import type { RequestContext } from './request-context.ts'

/** Returns the brokers to list beside the running ones. They all have the address of the first running broker. */
export function standInsFor({ brokers, host, clientSoftware, clientSoftwareVersion }: RequestContext): Broker[] {
  if (!host.publicFacts.hasTransactionalIds || !forgetsBrokers(clientSoftware, clientSoftwareVersion)) return []
  const { live, replicas } = brokers
  const stopped = new Set(replicas.flatMap(({ broker }) => broker?.nodeId ?? []))
  for (const { nodeId } of live) stopped.delete(nodeId)
  return live.length === 0 ? [] : [...stopped].map((nodeId) => ({ ...live[0]!, nodeId }))
}

/**
 * Returns a test of whether this node includes a group in ListGroups. A node whose address is also advertised for
 * stopped brokers lists none if other nodes can, since clients ask every broker and would get duplicates.
 */
export function listedGroups(context: RequestContext): (groupId: string) => boolean {
  const { brokers } = context
  const others = standInsFor(context).length > 0 ? brokers.live.slice(1) : []
  return others.length === 0 ? brokers.ownSubjects() : brokers.ownSubjects(others)
}

/** Whether the client has librdkafka 2.10 or later. A binding reports that version, or `1.3.0-librdkafka-2.10.0`. */
function forgetsBrokers(software: string, version: string): boolean {
  if (!/^(librdkafka|confluent-kafka-.+)$/.test(software)) return false
  const [, major = 0, minor = 0] = (/rdkafka-v?(\d+)\.(\d+)/.exec(version) ?? /(\d+)\.(\d+)/.exec(version) ?? []).map(
    Number,
  )
  return major > 2 || (major === 2 && minor >= 10)
}
