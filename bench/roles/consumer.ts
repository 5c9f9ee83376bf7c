/**
 * Consumes a number of distinct messages from each of several queues, with one connection per queue, and acknowledges
 * every message.
 */
import { openClient } from '../clients/open.ts'
import { wallMs } from '../stats/figures.ts'
import { Arrivals } from './arrivals.ts'
import { bodyId, cpuSince, type RoleControl } from './role.ts'

export interface ConsumerParams {
  readonly server: string
  readonly topic: string
  readonly queues: readonly string[]
  /** The number of distinct messages in each queue. */
  readonly messages: number
  readonly prefetch: number
  /** AMQP: each acknowledgement is for this many messages. */
  readonly ackEvery: number
}

export interface ConsumerResult {
  /** When the cluster had confirmed the acknowledgements of all messages. */
  readonly endedMs: number
  readonly duplicates: number
  /** The number of messages that were delivered after a message that was published later. */
  readonly outOfOrder: number
  /** The time before the first subscription, since a queue that is not empty delivers from then on. */
  readonly startedMs: number
  readonly cpuSeconds: number
}

export async function consumer(params: ConsumerParams, control: RoleControl): Promise<ConsumerResult> {
  const { server, topic, queues, messages, prefetch, ackEvery } = params
  const startedMs = wallMs()
  const sources = await Promise.all(
    queues.map(async (queue) => {
      const client = await openClient(server)
      const arrivals = new Arrivals(messages)
      await client.consume({ topic, queue, prefetch, ackEvery }, (body) => arrivals.add(bodyId(body)))
      return { client, arrivals }
    }),
  )
  control.ready()
  await control.go
  const cpu = process.cpuUsage()
  await Promise.all(sources.map(({ arrivals }) => arrivals.complete))
  await Promise.all(sources.map(({ client }) => client.settle()))
  const sum = (of: (arrivals: Arrivals) => number) => sources.reduce((total, { arrivals }) => total + of(arrivals), 0)
  const counts = { duplicates: sum((each) => each.duplicates), outOfOrder: sum((each) => each.outOfOrder) }
  const result = { endedMs: wallMs(), ...counts, startedMs, cpuSeconds: cpuSince(cpu) }
  await Promise.all(sources.map(({ client }) => client.close()))
  return result
}
