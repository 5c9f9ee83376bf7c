/** A node with a heap of 256 MiB answers every request of a burst, and does not raise the memory alarm. */
import { beforeAll, describe, expect, it } from 'vitest'
import { packMeshmq } from '../../proof/packed.ts'
import { amqp, kafka, redis, sdk, sqs } from './bursts.ts'
import { HANG_MS, SmallNode } from './small-node.ts'

beforeAll(packMeshmq, HANG_MS)

describe.each(Object.entries({ SDK: sdk, AMQP: amqp, Kafka: kafka, SQS: sqs, Redis: redis }))('%s', (_, bursts) => {
  it.each(Object.entries(bursts))('%s', { timeout: HANG_MS }, async (_, burst) => {
    const node = await SmallNode.start(256)
    const failure = await burst(node).then(
      () => undefined,
      (error: unknown) => error,
    )
    // If the node has died, its output explains more than the clients' errors.
    expect(node.process.output).not.toMatch(/out of memory|memory alarm/)
    expect(failure).toBeUndefined()
  })
})
