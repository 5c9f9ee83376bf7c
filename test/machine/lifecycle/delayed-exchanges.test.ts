/** What happens to the messages of a delayed exchange when the exchange or its virtual host is removed. */
import { expect, it } from 'vitest'
import { exchangeDestination } from '../../../wire/model/destination.ts'
import { DEAD_LETTERS, scene } from '../support/scene.ts'
import { codeOf } from '../support/world.ts'

const DELAYED = 'shop.meshmq.delayed'

/** One message waits for an exchange that has been deleted. */
function orphaned() {
  const all = scene()
  const { world, client } = all
  const exchange = 'shop.later'
  client.control({ type: 'addVirtualHost', virtualHost: 'shop' })
  client.control({ type: 'declareExchange', exchange, kind: 'direct', delayed: true })
  const frame = client.publishFrame(exchangeDestination({ exchange, keys: ['k'] }))
  world.apply({ ...frame, attributes: [{ delayMs: 100 }] })
  client.control({ type: 'deleteExchange', exchange })
  return all
}

const removal = { type: 'removeVirtualHost', virtualHost: 'shop' } as const

it('A message whose exchange is gone becomes a dead letter when it is due', () => {
  const { world, ready } = orphaned()
  world.advance(101)
  expect(ready(DEAD_LETTERS, DELAYED)).toEqual([1, 0])
})

it('An AMQP client cannot delete the delay queue, but removes it with its virtual host', () => {
  const { world } = orphaned()
  const amqp = world.open({ protocol: 'amqp' })
  expect(codeOf(amqp.control({ type: 'deleteQueue', queue: DELAYED }))).toBe('Precondition')
  expect(codeOf(amqp.control(removal))).toBe('ok')
  expect(world.machine.queues.stats(DELAYED)).toBeUndefined()
})

it("The SDK's removal takes the delay queue only if it is empty and not protected", () => {
  const { world, client } = orphaned()
  expect(codeOf(client.control(removal))).toBe('Precondition')
  world.advance(101)
  client.control({ type: 'protect', pattern: DELAYED })
  expect(codeOf(client.control(removal))).toBe('Precondition')
  client.control({ type: 'unprotect', pattern: DELAYED })
  expect(codeOf(client.control(removal))).toBe('ok')
  expect(world.machine.queues.stats(DELAYED)).toBeUndefined()
})

/** One message with the key `k` waits. `mail` is bound with that key, and `other` with another. */
function waiting() {
  const all = scene()
  const { world, client, configure } = all
  const bind = (queue: string, key: string) => {
    configure(queue)
    client.control({ type: 'bindExchange', exchange: 'later', queue, key })
  }
  client.control({ type: 'declareExchange', exchange: 'later', kind: 'direct', delayed: true })
  bind('mail', 'k')
  bind('other', 'o')
  const frame = client.publishFrame(exchangeDestination({ exchange: 'later', keys: ['k'] }))
  world.apply({ ...frame, attributes: [{ delayMs: 100 }] })
  return { ...all, bind }
}

it('A message that is due without a queue becomes a dead letter, and a redrive routes it again', () => {
  const { world, client, bind, ready, runTimers } = waiting()
  const redrive = () => {
    expect(codeOf(client.control({ type: 'redrive', queue: DEAD_LETTERS }))).toBe('ok')
    runTimers(world.timeMs + 100)
  }
  client.control({ type: 'deleteQueue', queue: 'mail' })
  world.advance(101)
  expect(ready(DEAD_LETTERS)).toEqual([1])
  redrive()
  expect(ready(DEAD_LETTERS, 'meshmq.delayed')).toEqual([1, 0])
  // It was routed as a new message, without the record of its first failure.
  expect(world.machine.queues.peek(DEAD_LETTERS, 1)!.deaths).toMatchObject([[{ reason: 'failed', count: 1 }]])
  bind('mail', 'k')
  redrive()
  expect(ready(DEAD_LETTERS, 'meshmq.delayed', 'mail')).toEqual([0, 0, 1])
})

it.each(['ifEmpty', 'ifUnused', 'strict'])(
  'A deletion with %s spares the queue for which a message waits',
  (condition) => {
    const { client } = waiting()
    const remove = (queue: string) => codeOf(client.control({ type: 'deleteQueue', queue, [condition]: true }))
    expect(['mail', 'other'].map(remove)).toEqual(['Precondition', 'ok'])
  },
)
