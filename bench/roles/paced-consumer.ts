/** Consumes and acknowledges the messages of a paced publisher until it is stopped. */

import { loadSdk } from '../clients/meshmq.ts'
import { wallMs } from '../stats/figures.ts'
import { type Range, Tally } from '../stats/tally.ts'
import { IntervalLatencies, type LatencyFigures } from './interval.ts'
import { bodyDueMs } from './paced-publisher.ts'
import { bodyId, cpuSince, type RoleControl } from './role.ts'

export interface PacedConsumerParams {
  /** The server to connect to first, then the others. */
  readonly servers: readonly string[]
  readonly topic: string
  readonly queue: string
  readonly prefetch: number
}

export interface PacedConsumerResult {
  /** The numbers of the delivered messages. */
  readonly consumed: readonly Range[]
  readonly duplicates: number
  /** The numbers of the first few duplicates. */
  readonly duplicateIds: readonly number[]
  readonly cpuSeconds: number
  /** The figures of all samples but the first. */
  readonly whole: LatencyFigures
}

const DUPLICATES_NAMED = 20

export async function pacedConsumer(params: PacedConsumerParams, control: RoleControl): Promise<PacedConsumerResult> {
  const { servers, topic, queue, prefetch } = params
  const { connect } = await loadSdk()
  const client = await connect({ servers: [...servers], serverOrder: 'listed' })
  const consumed = new Tally()
  const latencies = new IntervalLatencies()
  const duplicateIds: number[] = []
  let duplicates = 0
  const subscription = await client.subscribe(
    topic,
    (message) => {
      latencies.add(wallMs() - bodyDueMs(message.body))
      const id = bodyId(message.body)
      if (consumed.add(id)) return
      duplicates += 1
      if (duplicateIds.length < DUPLICATES_NAMED) duplicateIds.push(id)
    },
    { queue, prefetch },
  )
  control.sampled(() => latencies.take())
  control.ready()
  await control.go
  const cpu = process.cpuUsage()
  await control.stop
  await subscription.close()
  const cpuSeconds = cpuSince(cpu)
  await client.close()
  return { consumed: consumed.ranges(), duplicates, duplicateIds, cpuSeconds, whole: latencies.whole() }
}
