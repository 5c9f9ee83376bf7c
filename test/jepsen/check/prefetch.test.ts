import { expect, it } from 'vitest'
import { checkPrefetch } from '../../../jepsen-lite/check/prefetch.ts'
import { HistoryBuilder } from './history-builder.ts'

const subscribed = () => new HistoryBuilder().emit('c#1', 'subscribe', { queue: 'q', prefetch: 2 })
const m = (id: number) => ({ consumer: 'c#1', queue: 'q', id })
const check = (builder: HistoryBuilder) => checkPrefetch(builder.history).map(({ type, events }) => [type, ...events])

it('lets a consumer hold as many messages as its prefetch', () => {
  expect(check(subscribed().deliver(m(1)).deliver(m(2)))).toEqual([])
})

it('names all messages in flight if there is one too many', () => {
  expect(check(subscribed().deliver(m(1)).deliver(m(2)).deliver(m(3)))).toEqual([['prefetch', 1, 2, 3]])
})

it('does not count messages that the consumer lost or has begun to settle', () => {
  expect(check(subscribed().deliver(m(1)).deliver(m(2)).settle(m(1)).deliver(m(3)))).toEqual([])
  expect(check(subscribed().deliver(m(1)).deliver(m(2)).lost(m(2)).deliver(m(3)))).toEqual([])
})

it('does not count messages held for so long that their lease may be over', () => {
  expect(check(subscribed().deliver(m(1)).deliver(m(2)).wait(16_000).deliver(m(3)))).toEqual([])
  expect(check(subscribed().deliver(m(1)).deliver(m(2)).wait(14_000).deliver(m(3)))).toHaveLength(1)
})

it('counts each consumer separately', () => {
  const builder = subscribed().emit('c#2', 'subscribe', { queue: 'q', prefetch: 1 })
  expect(
    check(
      builder
        .deliver(m(1))
        .deliver(m(2))
        .deliver({ ...m(3), consumer: 'c#2' }),
    ),
  ).toEqual([])
})
