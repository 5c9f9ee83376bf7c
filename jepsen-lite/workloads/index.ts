/** All workloads. Workers load this file too, and find their workload by name. */

import type { Workload } from '../workload.ts'
import { adapters } from './adapters.ts'
import { amqpRequests } from './amqp/requests.ts'
import { amqp } from './amqp/workload.ts'
import { consumers } from './consumers.ts'
import { deadLetters } from './dead-letters.ts'
import { exactlyOnce } from './exactly-once.ts'
import { fanout } from './fanout.ts'
import { fifo } from './fifo.ts'
import { flows } from './flows.ts'
import { journey } from './journey.ts'
import { kafka } from './kafka/kafka.ts'
import { linearizable } from './linearizable.ts'
import { link } from './link.ts'
import { queue } from './queue.ts'
import { bullmq } from './redis/bullmq.ts'
import { redis } from './redis/redis.ts'
import { requestReply } from './request-reply.ts'
import { schedules } from './schedules.ts'
import { sqs } from './sqs/sqs.ts'
import { store } from './store.ts'
import { offload } from './streams/offload.ts'
import { stream } from './streams/stream.ts'

export const workloads: readonly Workload[] = [
  queue,
  fifo,
  fanout,
  consumers,
  deadLetters,
  journey,
  flows,
  schedules,
  exactlyOnce,
  requestReply,
  linearizable,
  stream,
  offload,
  store,
  link,
  amqp,
  amqpRequests,
  kafka,
  sqs,
  redis,
  bullmq,
  adapters,
]
