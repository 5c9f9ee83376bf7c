/** The services of a node's core for its protocol adapters. They need no port, so simulated nodes use them too. */
import { connectWith } from '../client/index.ts'
import { MeshError } from '../wire/errors.ts'
import type { ReplicaView } from './adapters/shared/adapter.ts'
import type { NodeContext } from './adapters/shared/host.ts'
import { systemClock } from './base/clock.ts'
import type { NodeCore } from './core/core.ts'
import { inProcessSockets } from './listeners/in-process-socket.ts'

type CoreContext = Omit<NodeContext, 'config' | 'certificates' | 'hasCapacity'>

export function replicaViewOf(machine: NodeCore['replica']['machine']): ReplicaView {
  const { queues, streams, routing, consumerGroups, users } = machine
  return {
    get version() {
      return machine.version
    },
    get prefixes() {
      return routing.prefixes
    },
    exchangeSettings: (name) => routing.exchangeSettings(name),
    exchangeProtocol: routing.exchangeProtocol,
    bindingsFrom: routing.bindingsFrom,
    declaredExchanges: routing.declaredExchanges,
    mayReachHeaders: routing.mayReachHeaders,
    hashesHeader: routing.hashesHeader,
    user: users.get,
    kindOf: (name) => queues.kindOf(name),
    streamBrief: streams.counts,
    streamOutline: streams.metadata,
    streamOutlines: streams.allMetadata,
    partition: streams.partition,
    consumerGroup: (name) => consumerGroups.get(name),
    consumerGroups: () => consumerGroups.all(),
    isCommitting: (group, stream, partition) => consumerGroups.isCommitting(group, stream, partition),
    queueBrief: queues.info,
    queueFigures: queues.statsWithoutBindings,
    queueSummaries: () => queues.all(),
    ownerOf: queues.ownerOf,
    keepsDeadLetters: queues.keepsDeadLetters,
    deadLetterSources: (name) => queues.deadLetterSources(name),
  }
}

/** `url` returns the node's URL, which is known only once the node listens. */
export function adapterContextOf(core: NodeCore, url: () => string): CoreContext {
  const { access, readiness, gateway, replica, space } = core
  return {
    access,
    replica: replicaViewOf(replica.machine),
    partitions: gateway.partitions,
    redis: gateway.redis,
    broadcasts: core.broadcasts,
    coordinator: replica.coordinator,
    cluster: {
      get id() {
        return replica.membership?.clusterId ?? ''
      },
      get isReady() {
        return replica.ready
      },
      catchUp: () =>
        replica.barrier().then(
          () => {},
          (failure: Error) => Promise.reject(new MeshError('NoQuorum', failure.message)),
        ),
      endpoints: (protocol) => core.endpoints(protocol),
      advertise: (protocol, address) => core.advertise(protocol, address),
    },
    may: (session, right, subject) => gateway.session(session)?.may(right, subject) === true,
    userOf: (session) => gateway.session(session)?.user.name,
    isAttached: (session) => gateway.session(session) !== undefined,
    auditOf: (session) => gateway.session(session)?.audit,
    countRefused: (code, count) => gateway.traffic.countRefused(code, count),
    connect: (options, remote) => {
      return connectWith(inProcessSockets(gateway, systemClock.defer, remote), { servers: url(), ...options })
    },
    ready: () => readiness.ready(),
    isDiskFull: () => space.isShort,
  }
}
