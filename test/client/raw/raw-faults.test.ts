/** Tests raw consumers while connections and sessions are lost, on a scripted node. */
import { expect, it } from 'vitest'
import { accepted } from '../../../client/message/settlement.ts'
import { RawClient } from '../../../client/raw/raw-client.ts'
import type { RawDelivery } from '../../../client/raw/raw-delivery.ts'
import type { MeshError } from '../../../wire/errors.ts'
import { encodePipeline } from '../../../wire/frames/pipeline.ts'
import { PublishFrameBuilder } from '../../../wire/frames/publish.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { settlesOf } from '../support/consuming.ts'
import { connected, lose, reopen } from '../support/scene.ts'

/** A claim only says that the consumer has got a delivery. */
const withoutClaims = (settles: number[][]) => settles.filter(([outcome]) => outcome !== SettleOutcome.claimed)

async function scene() {
  const all = await connected()
  const held: RawDelivery[] = []
  const errors: MeshError[] = []
  const user = {
    deliver: (each: RawDelivery) => held.push(each),
    cancelled: (error: MeshError) => errors.push(error),
  }
  const consuming = RawClient.of(all.client).consume('q', { prefetch: 10 }, user)
  await all.clock.settle()
  const consumer = await consuming
  await all.clock.settle()
  const { lastId } = all.node
  all.node.socket.deliver(lastId, 1, ['a', 'b'])
  await all.clock.settle()
  return { ...all, held, errors, consumer, lastId }
}

it("an adapter is notified when its consumer's session is lost, with all deliveries", async () => {
  const all = await scene()
  const { node, clock, held, errors, consumer } = all
  await lose(all)
  await reopen(all)
  node.socket.fault('SessionLost')
  await clock.settle()
  expect(errors).toMatchObject([{ code: 'SessionLost' }])
  expect(held.map(({ forwarded }) => forwarded.isOpen)).toEqual([false, false])
  held[0]!.forwarded.end(accepted)
  await expect(held[1]!.forwarded.settle(accepted)).rejects.toMatchObject({ code: 'SessionLost' })
  await consumer.close()
  expect(withoutClaims(settlesOf(node))).toEqual([])
})

it('the deliveries of an adapter stay in flight while its client moves to another node', async () => {
  const all = await scene()
  const { node, clock, held, errors, lastId } = all
  await lose(all)
  await reopen(all)
  node.socket.welcome({ consumers: [lastId], lastSequence: 1 })
  await clock.settle()
  expect(errors).toEqual([])
  held[0]!.forwarded.end(accepted)
  await clock.settle()
  expect(withoutClaims(settlesOf(node))).toContainEqual([SettleOutcome.accepted, 1, 1])
})

it('a message that arrives after its consumer was cancelled is requeued', async () => {
  const { node, clock, held, consumer, lastId } = await scene()
  const cancelling = consumer.cancel()
  await clock.settle()
  await cancelling
  node.socket.deliver(lastId, 3, ['late'])
  await clock.settle()
  expect(held).toHaveLength(2)
  expect(withoutClaims(settlesOf(node))).toEqual([[SettleOutcome.postponed, 3, 1]])
})

it.for(['batch', 'pipeline'])('the error at the deadline of a %s calls it that', async (kind) => {
  const all = await scene()
  await lose(all)
  const [raw, builder] = [RawClient.of(all.client), new PublishFrameBuilder(encodePipeline([]))]
  builder.add('', new Uint8Array(0))
  const failure = (kind === 'batch' ? raw.sendBatch(builder, 1000) : raw.sendPipeline(builder)).catch((error) => error)
  await all.clock.advance(60_000)
  expect((await failure).message).toMatch(new RegExp(`^${kind}: `))
})
