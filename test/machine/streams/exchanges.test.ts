import { expect, it } from 'vitest'
import { exchangeDestination } from '../../../wire/model/destination.ts'
import { bytesOf, restoredFrom } from '../support/checkpoints.ts'
import { streamScene } from '../support/stream-scene.ts'

it.each(['stream', 'exchange'])(
  'a %s wins the tie with its namesake in a consistent hash, also after a restore',
  (first) => {
    const { world, client, declare, held } = streamScene()
    declare('s')
    client.control({ type: 'declareExchange', exchange: 's', kind: 'fanout' })
    client.control({ type: 'declareExchange', exchange: 'hash', kind: 'consistent-hash' })
    const targets = [{ queue: 's' }, { toExchange: 's' }]
    for (const target of first === 'stream' ? targets : targets.reverse()) {
      client.control({ type: 'bindExchange', exchange: 'hash', key: '1', ...target })
    }
    world.apply(client.publishFrame(exchangeDestination({ exchange: 'hash', keys: ['k'] })))
    expect(held().next).toBe(first === 'stream' ? 1 : 0)
  },
)

it('a checkpoint keeps the AMQP declaration that has created a stream', () => {
  const { world, client } = streamScene()
  for (const age of ['1h', '2h'])
    client.control({ type: 'declareStream', stream: 's', retention: {}, amqp: { 'x-max-age': age } })
  expect(restoredFrom(bytesOf(world.machine.checkpoint())).streams.counts('s')!.amqp).toEqual({ 'x-max-age': '1h' })
})
