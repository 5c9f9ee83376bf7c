/**
 * Keeps the broker id of a stopped node in the Metadata responses for librdkafka, with the address of a running node.
 * Such an entry is called a stand-in.
 *
 * From version 2.10 on, librdkafka destroys a broker that the metadata no longer lists, but still remembers it as the
 * coordinator of a group. `send_offsets_to_transaction` then waits for that broker forever, even after the broker has
 * returned (librdkafka's issues 5511 and 5456). Every node serves every request, so a stand-in lets the call go on at
 * once. A stand-in is never chosen as a partition leader or as a new coordinator.
 *
 * Other clients get no stand-ins, since some merge brokers that share an address. There are also no stand-ins in a
 * cluster without transactional ids.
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
 * Returns a predicate that tells whether this node includes a group in its ListGroups response.
 *
 * Clients ask every broker and join the lists. The first live broker also stands in for stopped brokers, so it is asked
 * several times, and its groups would appear more than once. In that case the other live brokers, if there are any,
 * list all groups between them.
 */
export function listedGroups(context: RequestContext): (groupId: string) => boolean {
  const { brokers } = context
  const others = standInsFor(context).length > 0 ? brokers.live.slice(1) : []
  return others.length === 0 ? brokers.ownSubjects() : brokers.ownSubjects(others)
}

/**
 * Whether the client uses librdkafka 2.10 or later. A language binding reports either librdkafka's version, or both
 * versions, as in `1.3.0-librdkafka-2.10.0`.
 */
export function forgetsBrokers(software: string, version: string): boolean {
  if (!/^(librdkafka|confluent-kafka-.+)$/.test(software)) return false
  const [, major = 0, minor = 0] = (
    /rdkafka-v?(\d+)\.(\d+)/.exec(version) ??
    /(?<!\d)(\d+)\.(\d+)/.exec(version) ??
    []
  ).map(Number)
  return major > 2 || (major === 2 && minor >= 10)
}
