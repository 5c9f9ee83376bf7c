/** The guard's workloads by name. The names are keys of the baseline. */
import { amongQueues, publishAndConsume, publishSequentially, request } from './clients.ts'
import { clusterWorkload } from './cluster.ts'
import { deliverFrames, publishFrames } from './codecs.ts'
import { fanOutAtTwoSizes } from './fan-out.ts'
import { machineWorkload } from './machine.ts'
import {
  amqpEmptyGet,
  kafkaFetch,
  kafkaProduce,
  redisLargeScript,
  redisScript,
  redisSet,
  SCRIPT_JOBS,
  sqsSendReceiveDelete,
} from './protocols.ts'
import { jobStatus, storeGet, storeSet } from './reads.ts'
import { redisAtTwoSizes } from './redis-sizes.ts'
import { atTwoSizes, type Workload } from './workload.ts'

export const workloads: Readonly<Record<string, Workload>> = {
  'publish frame': publishFrames,
  'deliver frame': deliverFrames,
  'queue machine': machineWorkload(1),
  'queue machine, 1,000 keys': machineWorkload(1, (message) => ({ key: `customer-${message % 1000}` })),
  'queue machine, own ids': machineWorkload(1, (message) => ({ dedupId: `order-${message}`, dedupMs: 5_000 })),
  'queue machine, five queues': machineWorkload(5),
  'queue machine, 1,000 consumers of two priorities': machineWorkload(
    1,
    undefined,
    Array.from({ length: 1000 }, (_, i) => i % 2),
  ),
  'one node, 1,000 in flight': clusterWorkload(1, 10_000, publishAndConsume(1000)),
  'three nodes, 1,000 in flight': clusterWorkload(3, 10_000, publishAndConsume(1000)),
  'three nodes, 1,000 in flight, among 1,000 queues': clusterWorkload(
    3,
    10_000,
    amongQueues(1000, publishAndConsume(1000)),
  ),
  // V8 collects garbage after 32 MiB of new buffers, whatever the size of its heap. So there are few messages.
  'three nodes, messages of 64 KiB': clusterWorkload(3, 20, publishAndConsume(2, 64 * 1024)),
  'three nodes, one at a time': clusterWorkload(3, 1_000, publishSequentially),
  'three nodes, request and reply': clusterWorkload(3, 1_000, request),
  ...fanOutAtTwoSizes,
  ...atTwoSizes('queue.status beside # other jobs', [2_000, 20_000], (others) =>
    clusterWorkload(1, 200, jobStatus(others), { readsLog: true }),
  ),
  ...atTwoSizes('store.get among # keys', [2_000, 20_000], (keys) =>
    clusterWorkload(1, 1_000, storeGet(keys), { readsLog: true }),
  ),
  ...atTwoSizes('store.set beside # watchers', [50, 500], (watchers) => clusterWorkload(1, 200, storeSet(watchers))),
  ...atTwoSizes('AMQP, an empty basic.get among # queues', [50, 500], (queues) =>
    clusterWorkload(1, 1_000, amqpEmptyGet(queues)),
  ),
  'Kafka, produce in batches of 100': { ...clusterWorkload(3, 3_000, kafkaProduce), extraWarmUps: 30 },
  'Kafka, fetch': { ...clusterWorkload(3, 12_000, kafkaFetch), extraWarmUps: 8 },
  'Redis, SET on 10 connections': clusterWorkload(3, 1_000, redisSet),
  'Redis, a Lua script on 10 connections': clusterWorkload(3, 300, redisScript),
  'Redis, a large script on one node': clusterWorkload(1, 10 * SCRIPT_JOBS, redisLargeScript),
  ...redisAtTwoSizes,
  'SQS, send, receive and delete on 10 connections': clusterWorkload(3, 300, sqsSendReceiveDelete),
}
