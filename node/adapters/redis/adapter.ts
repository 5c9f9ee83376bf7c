/** The Redis adapter: turns each accepted socket into a connection. */

import type { Socket } from 'node:net'
import { crc32 } from '../../base/checksum.ts'
import { atMostEvery, backgroundClock, systemClock } from '../../base/clock.ts'
import { MemoryBudget } from '../../base/memory-budget.ts'
import { formatHostPort, type HostPort } from '../../config/address.ts'
import { MEMBERS_MAX } from '../../config/cluster-size.ts'
import { foundersOf, type NodeConfig } from '../../config/config.ts'
import type { AdapterHost, ConnectionRejection, ProtocolHandler } from '../shared/adapter.ts'
import { keepAdvertised, requireAdvertised } from '../shared/advertise.ts'
import { listClients } from './client-list.ts'
import type { Services } from './command.ts'
import { RedisConnection } from './connection.ts'
import { KeyLocks } from './execution/key-locks.ts'
import { LongAttempts } from './execution/long-attempts.ts'
import { ReplyLoads } from './execution/reply-loads.ts'
import { SharedPipelines } from './execution/shared-pipelines.ts'
import { Waiters } from './execution/waiters.ts'
import { commands } from './handlers.ts'
import { heldBudgetOf } from './held-memory.ts'
import type { RedisOptions } from './options.ts'
import { KeyEvents } from './pubsub/key-events.ts'
import { encodeRejection } from './rejection.ts'
import { NODE_REQUEST_BYTES_MAX } from './request-queue.ts'
import { DATA_PROTOCOL, untilHandedOver } from './sentinel/topology.ts'
import { NODE_BACKLOG_BYTES_MAX } from './socket.ts'
import { Statistics } from './statistics.ts'

const LOG_INTERVAL_MS = 1_000
/** Each node numbers its connections in a range of its own, so that CLIENT LIST shows no id twice. */
const IDS_PER_NODE = 1e12
/** With more ranges, the ids would not be exact integers. */
const ID_RANGES = 9_000

/** The founders take the first ranges. A node that joins knows no other ids at its start, so its own id chooses. */
function idRangeOf(config: NodeConfig): number {
  const rank = foundersOf(config).sort().indexOf(config.id)
  return rank >= 0 ? rank : MEMBERS_MAX + (crc32(Buffer.from(config.id)) % (ID_RANGES - MEMBERS_MAX))
}

export function createHandler(host: AdapterHost<RedisOptions>): ProtocolHandler {
  const hasSentinel = host.config.adapters.redisSentinel !== undefined
  if (hasSentinel) requireAdvertised(host.config, 'redis', host.options.advertise)
  const connections = new Set<RedisConnection>()
  const stop = new AbortController()
  const services: Services = {
    host,
    hasSentinel,
    commands,
    connections,
    queueMemory: new MemoryBudget(NODE_REQUEST_BYTES_MAX),
    heldBudget: heldBudgetOf(host.config),
    replyLoads: new ReplyLoads(host.sendBudget),
    startedMs: systemClock.now(),
    stopping: stop.signal,
    statistics: new Statistics(),
    keyEvents: new KeyEvents(host.redis),
    waiters: new Waiters(host.redis, host.sendBudget.writes),
    locks: new KeyLocks(),
    longAttempts: new LongAttempts(host.redis, systemClock),
    sharedPipelines: new SharedPipelines(host.redis, host.isAttached, backgroundClock),
    logClosing: atMostEvery(systemClock, LOG_INTERVAL_MS, (from: string | undefined, reason: string) =>
      host.config.logger.warn('closed a connection for Redis', { from, reason }),
    ),
  }
  const backlogs = new MemoryBudget(NODE_BACKLOG_BYTES_MAX)
  let lastId = IDS_PER_NODE * idRangeOf(host.config)
  host.redisClients.serve((user) => listClients(connections, user))
  return {
    start(address: HostPort): void {
      if (!hasSentinel) return
      const advertised = host.options.advertise ?? formatHostPort(address)
      stop.signal.addEventListener('abort', keepAdvertised(host, DATA_PROTOCOL, advertised))
    },
    serve(socket: Socket): void {
      const connection = new RedisConnection(socket, services, ++lastId, backlogs)
      services.statistics.connections++
      connections.add(connection)
      void connection.ended.then(() => connections.delete(connection))
    },
    encodeRejection(rejection: ConnectionRejection): string {
      services.statistics.rejectedConnections++
      return encodeRejection(rejection)
    },
    async drain(graceMs: number): Promise<void> {
      if (hasSentinel) await untilHandedOver(host)
      stop.abort()
      await Promise.all([...connections].map((connection) => connection.shutDown(graceMs)))
    },
  }
}
