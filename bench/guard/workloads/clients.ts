/** The client code of the workloads with whole nodes. Messages have 128 bytes, unless a workload sets a size. */
import type { Client } from '../../../client/index.ts'
import { inGroups } from '../../in-groups.ts'

const body = new Uint8Array(128)
const TOPIC = 'orders.created'
const QUEUE = 'orders'

interface Clients {
  /** Connected to the leader. */
  readonly near: Client
  /** Connected to another node, if there is one. */
  readonly far: Client
}

/** Publishes one message at a time into a queue without a consumer. */
export async function publishSequentially({ near }: Clients) {
  await near.queue(QUEUE).declare()
  await near.queue(QUEUE).bind(TOPIC)
  return async (messages: number) => {
    for (let i = 0; i < messages; i++) await near.publish(TOPIC, body)
  }
}

/** Publishes with `inFlight` messages in flight, while a consumer acknowledges each of them. */
export function publishAndConsume(inFlight: number, size = body.length) {
  return async ({ near, far }: Clients) => {
    const message = new Uint8Array(size)
    let left = 0
    let done = () => {}
    const handle = () => {
      if (--left === 0) done()
    }
    await far.subscribe(TOPIC, handle, { queue: QUEUE, prefetch: 2 * inFlight })
    return async (messages: number) => {
      left = messages
      const allHandled = new Promise<void>((resolve) => {
        done = resolve
      })
      const publishLoop = async () => {
        for (let i = 0; i < messages / inFlight; i++) await near.publish(TOPIC, message)
      }
      await Promise.all(Array.from({ length: inFlight }, publishLoop))
      await allHandled
    }
  }
}

/** Sends one request at a time. The responder is on another node. */
export async function request({ near, far }: Clients) {
  await far.respond(TOPIC, () => body)
  return async (messages: number) => {
    for (let i = 0; i < messages; i++) await near.request(TOPIC, body)
  }
}

/** Runs `begin` beside `queues` other queues, each with a binding, a consumer and a message that is never settled. */
export function amongQueues(queues: number, begin: ReturnType<typeof publishAndConsume>): typeof begin {
  return async (clients) => {
    const { near, far } = clients
    await inGroups(queues, async (i) => {
      const queue = near.queue(`other.${i}`)
      await queue.declare()
      await queue.bind(`other.${i}.#`)
      await far.queue(`other.${i}`).consume(() => new Promise(() => {}))
      await near.publish(`other.${i}`, body)
    })
    return begin(clients)
  }
}
