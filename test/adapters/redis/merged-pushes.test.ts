/** Consecutive pushes to one list are one operation, and have the replies that they would have one by one. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { newKey, redisAt, repliesOf, useCluster } from './cluster.ts'

const mesh = useCluster()
const pushes = (key: string, count: number) => Array.from({ length: count }, (_, i) => ['lpush', key, `${i}`])

it('Each push replies with its own length, at both ends', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  await redis.lpush(key, 'first')
  const others = [
    ['lpush', key, 'a', 'b'],
    ['rpush', key, 'y'],
    ['rpush', key, 'z'],
    ['rpush', newKey(), 'z'],
  ]
  expect(repliesOf(await redis.pipeline([...pushes(key, 3), ...others]).exec())).toEqual([2, 3, 4, 6, 7, 8, 1])
  expect(await redis.lrange(key, 0, -1)).toEqual(['b', 'a', '2', '1', '0', 'first', 'y', 'z'])
})

it.for([
  ['reject', [1, 2, 3, 'OOM', 'OOM']],
  ['drop-oldest', [1, 2, 3, 3, 3]],
] as const)('Pushes to a list that may %s fill it', async ([overflow, replies]) => {
  const [redis, key, client] = [redisAt(mesh()), newKey(), closeAfterTest(await mesh().client('n1'))]
  await client.queue(key).declare({ maxLength: 3, overflow })
  expect(repliesOf(await redis.pipeline(pushes(key, 5)).exec())).toEqual(replies)
})

it('Merged commands that are refused together are sent again, since some may fit', async () => {
  const [redis, key, client] = [redisAt(mesh()), newKey(), closeAfterTest(await mesh().client('n1'))]
  await redis.xadd(key, '*', 'a', 'b')
  const queue = client.queue(newKey())
  await queue.declare({ maxLength: 2, overflow: 'reject' })
  await queue.bind(key)
  const replies = repliesOf(await redis.pipeline(Array(4).fill(['xadd', key, '*', 'a', 'b'])).exec())!
  expect(replies.map((reply) => reply === 'OOM')).toEqual([false, false, true, true])
})
