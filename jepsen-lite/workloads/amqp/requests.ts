/**
 * The workload `request-reply` with a worker and a caller over AMQP in every process, beside those of the SDK. Half of
 * the requests are made over AMQP. Now and then a worker requeues a request that it has served, or disconnects without
 * settling it, and no request may be served twice even then. The checker is that of `request-reply`.
 */
import { fields } from '../../check/operations.ts'
import type { Json } from '../../history.ts'
import type { Workload } from '../../workload.ts'
import { openRequestReply, requestReply } from '../request-reply.ts'
import { AmqpRpc } from './rpc.ts'
import { requireAmqplib } from './session.ts'

const REQUEUED = 0.04
const LEFT = 0.01

export const amqpRequests: Workload = {
  ...requestReply,
  name: 'amqp-requests',
  about: 'request-reply, with workers and callers over AMQP too (needs the package amqplib)',
  minSuccesses: { ...requestReply.minSuccesses, 'amqp-serve': 50, 'amqp-reply': 50 },
  needsSockets: true,
  // JSON has no bytes.
  hasMixedSizes: false,
  // Each node gets a port of its own.
  nodeOptions: { amqp: { listen: '127.0.0.1:0' } },

  setup: requireAmqplib,

  generator(context) {
    const generator = requestReply.generator(context)
    const rngs = Array.from({ length: context.concurrency }, (_, slot) => context.random.fork(`amqp ${slot}`))
    return {
      ...generator,
      next(slot) {
        const [operation, rng] = [generator.next(slot), rngs[slot]!]
        if (operation?.f !== 'request') return operation
        const requests = (fields(operation.value).requests as readonly Json[]).map((request) => ({
          ...fields(request),
          ...(rng.chance(0.5) && { via: 'amqp' }),
          ...(rng.chance(REQUEUED) && { requeues: true }),
          ...(rng.chance(LEFT) && { leaves: true }),
        }))
        return { f: 'request', value: { requests } }
      },
    }
  },

  open: (context) => openRequestReply(context, (topics, serve) => new AmqpRpc(context, topics, serve)),
}
