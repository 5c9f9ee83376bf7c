/** A new producer whose first batch for a partition does not have the sequence 0. */
import { expect, it } from 'vitest'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { newName, useCluster, wireClientOf } from './cluster.ts'

const mesh = useCluster()
const [AGAIN, GAP] = [Code.notEnoughReplicas, Code.outOfOrderSequenceNumber]

async function scene(isForgotten = false) {
  const [client, topic] = [await wireClientOf(mesh()), newName()]
  const { producerId } = await client.call('InitProducerId', { transactionalId: null })
  const producer = { producerId: producerId + (isForgotten ? 2 ** 50 : 0), producerEpoch: 0 }
  return {
    create: () => client.createTopic(topic, 1, { 'max.message.bytes': '200' }),
    send: async (sequence: number, value = `${sequence}`, from = client) =>
      (await from.produce(topic, [value], { producer, sequence })).errorCode,
    read: async () => (await client.readAll(topic)).map(({ value }) => value),
  }
}

it('A producer continues after a first batch that was refused for good, and that batch is never confirmed', async () => {
  const { create, send, read } = await scene()
  await create()
  expect([await send(0, 'x'.repeat(200)), await send(1), await send(1)]).toEqual([Code.messageTooLarge, AGAIN, 0])
  expect([await send(2), await send(0), await send(0), await send(1)]).toEqual([0, GAP, GAP, 0])
  expect(await read()).toEqual(['1', '2'])
})

it.each([false, true])(
  'No batch overtakes a first one that failed retriably (forgotten producer: %s)',
  async (isForgotten) => {
    const { create, send, read } = await scene(isForgotten)
    expect(await send(0)).toBe(Code.unknownTopicOrPartition)
    await create()
    expect([await send(1), await send(1)]).toEqual([GAP, GAP])
    expect([await Promise.all([send(0), send(1)]), await read()]).toEqual([
      [0, 0],
      ['0', '1'],
    ])
  },
)

it('No batch overtakes a first one that is still on its way over another connection', async () => {
  const { create, send, read } = await scene()
  await create()
  expect(await Promise.all([send(1), send(2)])).toEqual([AGAIN, GAP])
  expect([await send(0, '0', await wireClientOf(mesh())), await send(1), await send(2)]).toEqual([0, 0, 0])
  expect(await read()).toEqual(['0', '1', '2'])
})

it('When the first batch is refused for good, no batch overtakes the next one that may be sent again', async () => {
  const { create, send, read } = await scene(true)
  const large = 'x'.repeat(200)
  await send(0, large)
  await create()
  expect([await send(1, large), await send(2), await send(0, large)]).toEqual([
    Code.messageTooLarge,
    GAP,
    Code.messageTooLarge,
  ])
  expect([await send(3), await send(2), await send(3), await read()]).toEqual([GAP, 0, 0, ['2', '3']])
})
