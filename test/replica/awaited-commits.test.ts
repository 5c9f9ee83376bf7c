import { expect, it } from 'vitest'
import { awaitingNode } from '../../node/replica/awaited-commits.ts'
import type { Operation, RedisTransaction } from '../../wire/redis/operations.ts'
import { pipelineFrame } from '../machine/redis/client.ts'
import { multi } from '../machine/redis/resident/commands.ts'
import { scene } from '../machine/support/scene.ts'

it('All followers learn of a Redis write at once only if it may unblock a command', () => {
  const { world, client } = scene()
  const notifiesAll = (transaction: RedisTransaction, sender = client) => {
    const effects = world.apply(pipelineFrame(sender, [transaction]))
    sender.sequence++
    return effects.some((effect) => awaitingNode(effect, effects) === null)
  }
  const only = (operation: Operation) => ({ operations: [operation] })
  const push = only({ type: 'push', name: 'q', end: 'left', count: 1 })
  const pop = only({ type: 'pop', name: 'q', end: 'right', max: 1, waitMs: 1_000 })
  const move = only({ type: 'pop', name: 'q', end: 'right', max: 1, to: { name: 'r', end: 'left' } })
  const worker = world.open()
  expect([notifiesAll(push), notifiesAll(pop, worker), notifiesAll(pop, worker)]).toEqual([false, false, false])
  expect([notifiesAll(push), notifiesAll(move)]).toEqual([true, true])
  expect([notifiesAll(multi('ZADD z 1 a')), notifiesAll(multi('SET k v'))]).toEqual([true, false])
})
