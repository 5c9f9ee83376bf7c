/** Consumer groups of streams in memory, on three nodes. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { errorOf, newKey, redisAt, untilBlocked, useCluster } from './cluster.ts'

const mesh = useCluster(3)
const CALL = 'return redis.call(unpack(ARGV))'

it('A blocked XREADGROUP survives the conversion of its stream, and each entry wakes one reader', async () => {
  const [writer, observer, key] = [redisAt(mesh()), redisAt(mesh(), 'n2'), newKey()]
  const read = (consumer: string) =>
    redisAt(mesh(), 'n2').xreadgroup('GROUP', 'g', consumer, 'COUNT', 1, 'BLOCK', 0, 'STREAMS', key, '>')
  await writer.xgroup('CREATE', key, 'g', '$', 'MKSTREAM')
  const early = read('early')
  await untilBlocked(observer, 1)
  expect(await writer.eval(CALL, 0, 'XRANGE', key, '-', '+')).toEqual([])
  const late = read('late')
  await untilBlocked(observer, 2)
  await writer.eval(CALL, 0, 'XADD', key, '1-1', 'n', 1)
  expect(await early).toEqual([[key, [['1-1', ['n', '1']]]]])
  await writer.xadd(key, '1-2', 'n', 2)
  expect(await late).toEqual([[key, [['1-2', ['n', '2']]]]])
  const orphan = errorOf(read('orphan'))
  await untilBlocked(observer, 1)
  await writer.xgroup('DESTROY', key, 'g')
  expect(await orphan).toMatch(/^NOGROUP/)
})

it('XREADGROUP on a stream in memory ends at its timeout, and does not block in a transaction or script', async () => {
  const [redis, key] = [redisAt(mesh()), `rq:results:${newKey()}`]
  const read = (ms: number) => ['XREADGROUP', 'GROUP', 'g', 'a', 'BLOCK', `${ms}`, 'STREAMS', key, '>'] as const
  await redis.xgroup('CREATE', key, 'g', '$', 'MKSTREAM')
  expect(await redis.call(...read(5))).toBeNull()
  expect(await redis.eval(CALL, 0, ...read(0))).toBeNull()
  expect(await redis.multi([['call', ...read(0)]]).exec()).toEqual([[null, null]])
})

it('A reader of the SDK fails with the cause when a script moves its stream into memory', async () => {
  const [redis, client, key] = [redisAt(mesh()), closeAfterTest(await mesh().client('n2')), newKey()]
  await redis.xadd(key, '*', 'n', 1)
  const reader = client.stream(key).read({ from: 'first' })[Symbol.asyncIterator]()
  await reader.next()
  const failure = errorOf(reader.next())
  await redis.eval(CALL, 0, 'XADD', key, '*', 'n', 2)
  const cause = `'${key}' is a Redis stream in memory, which other protocols cannot read`
  expect(await failure).toContain(cause)
  expect(await errorOf(client.stream(key).stats())).toContain(cause)
})
