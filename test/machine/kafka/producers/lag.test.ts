/** The backlog of a group counts confirmed messages, and not the offsets that transactions take. */
import { expect, it } from 'vitest'
import { Partition } from '../../../../node/machine/stream/partition.ts'
import { PartitionTransactions } from '../../../../node/machine/stream/transactions.ts'
import { codeOf, messagesOf, resultOf } from '../../support/world.ts'
import { producerScene } from './scene.ts'

const queue = 's.g'

function withGroup(version?: number) {
  const made = producerScene({}, undefined, version)
  made.client.control({ type: 'declareGroup', stream: 's', queue })
  return { ...made, producer: made.transactional() }
}

it.each([
  [5, 3, 'Precondition'],
  [6, 0, 'ok'],
])('In machine version %i an aborted transaction leaves a backlog of %i', (version, ready, code) => {
  const { client, producer } = withGroup(version)
  producer.send(2)
  producer.end(false)
  expect(resultOf(client.control({ type: 'countQueue', queue }))).toMatchObject({ ready })
  expect(codeOf(client.control({ type: 'deleteQueue', queue, ifEmpty: true }))).toBe(code)
})

it.each([
  [5, 3, 0],
  [6, 1, 2],
])('In machine version %i a purge during a transaction drops %i messages, and leaves %i', (version, ready, left) => {
  const { client, producer, send } = withGroup(version)
  send(1)
  producer.send(2)
  expect(resultOf(client.control({ type: 'purgeQueue', queue }))).toMatchObject({ ready })
  producer.end(true)
  expect(messagesOf(client.consume(queue).effects)).toHaveLength(left)
})

it('Removed markers and aborted messages are not missed by a group or a reader', () => {
  const { world, client, producer, send } = withGroup()
  send(1)
  producer.send(2)
  producer.end(false)
  client.control({ type: 'trimStream', stream: 's', partition: 0 })
  send(1)
  const missed = () => world.machine.queues.stats(queue)!.group!.missed
  expect(missed()).toBe(1)
  client.consume(queue)
  expect(missed()).toBe(1)
  const { identity } = world.machine.streams.info('s')!
  const planFrom = (offset: number) =>
    world.machine.streams.planRead('s', { identity, offsets: [offset], waitMs: 0 }, 9, 9)!
  expect([planFrom(0).gap, planFrom(1).ranges]).toMatchObject([[0, 0, 4], [{ offset: 4 }]])
})

it.each([
  [0, 4096],
  [100_000, 64],
])('Beside %i other gaps a partition keeps its newest %i', (others, kept) => {
  const transactions = new PartitionTransactions()
  for (let marker = 1; marker < 10_000; marker += 2) transactions.recordGaps(1, true, marker, others)
  expect([transactions.unconfirmedFrom(0), transactions.unconfirmedFrom(9_990)]).toEqual([kept, 5])
})

it('The end is found among more than 2³² offsets', () => {
  const partition = new Partition(2 ** 40, 0)
  partition.transactions.recordGaps(1, true, 2 ** 40 - 1, 0)
  expect(partition.readableEnd).toBe(2 ** 40 - 1)
})
