/** What the source removes before a link has copied it. */
import { expect, it } from 'vitest'
import { MemoryObjectStore } from '../../jepsen-lite/cluster/object-store.ts'
import { connected, KAFKA, kafkaJsOf, wireClientOf } from '../adapters/kafka/cluster.ts'
import { REDIS_PORT, redisAt } from '../adapters/redis/cluster.ts'
import { fill, testFolder, untilEvicted } from '../bucket/real-nodes.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { messagesIn, run, startCluster, stopped, untilLink } from './scene.ts'

async function startCompacted() {
  const [a, b] = await Promise.all([startCluster({}, KAFKA), startCluster()])
  const kafka = await wireClientOf(a.mesh)
  await kafka.createTopic('k', 1, { 'cleanup.policy': 'compact,delete', 'retention.ms': '-1' })
  const admin = await connected(kafkaJsOf(a.mesh).admin())
  await admin.fetchTopicOffsets('k')
  const start = () => run(a, b, { stream: 'k', into: 's' })
  const runner = start()
  await untilLink(b, { state: 'running' })
  await runner.close()
  const deleteBelow = (offset: number) =>
    admin.deleteTopicRecords({ topic: 'k', partitions: [{ partition: 0, offset: `${offset}` }] })
  return { a, b, kafka, start, deleteBelow }
}

it('DeleteRecords in a compacted topic stops a link that has copied nothing yet', async () => {
  const { b, kafka, start, deleteBelow } = await startCompacted()
  await kafka.produce(
    'k',
    [...'xyz'].map((key) => ({ key, value: key })),
  )
  await deleteBelow(2)
  start()
  await untilLink(b, { ...stopped('gap', 'records'), copied: 0 })
  await b.client.admin.skipLink('l')
  await untilLink(b, { state: 'running', copied: 1, skipped: 2, lag: 0 })
})

it('Aborted records that the source has removed are no gap', async () => {
  const { a, b, kafka, start, deleteBelow } = await startCompacted()
  const transaction = await (await connected(kafkaJsOf(a.mesh).producer({ transactionalId: 'x' }))).transaction()
  await transaction.send({ topic: 'k', messages: [{ key: 'x', value: 'x' }] })
  await transaction.abort()
  await kafka.produce('k', [{ key: 'y', value: 'y' }])
  await deleteBelow(2)
  start()
  await untilLink(b, { state: 'running', copied: 1, skipped: 0, lag: 0 })
})

it('XDEL stops a link if it deletes an entry that the link has still to copy', async () => {
  const [a, b] = await Promise.all([startCluster({}, REDIS_PORT), startCluster()])
  const redis = redisAt(a.mesh)
  const add = async () => (await redis.xadd('s', '*', 'field', 'value'))!
  const copied = await add()
  await redis.xdel('s', await add())
  const runner = run(a, b)
  await untilLink(b, { state: 'running', copied: 1, lag: 0 })
  await runner.close()
  await add()
  await redis.xdel('s', copied, await add())
  await add()
  run(a, b)
  await untilLink(b, { ...stopped('gap', 'single entries up to offset 3'), copied: 1 })
  await b.client.admin.skipLink('l')
  await untilLink(b, { state: 'running', copied: 3, lag: 0 })
  expect(await messagesIn(b)).toHaveLength(3)
})

it('XDEL below an older deletion is a gap too, unless the link has copied the entry', async () => {
  const [a, b] = await Promise.all([startCluster({}, REDIS_PORT), startCluster()])
  const redis = redisAt(a.mesh)
  for (let i = 1; i <= 6; i++) await redis.xadd('s', `${i}-0`, 'field', 'value')
  await redis.xdel('s', '2-0', '6-0')
  await b.client.queue('q').declare({ maxLength: 2, overflow: 'reject' })
  await b.client.queue('q').bind('s')
  const runner = run(a, b)
  await untilLink(b, { ...stopped('refused', 'offset 3'), copied: 2 })
  await runner.close()
  await redis.xdel('s', '1-0')
  await b.client.queue('q').declare({ maxLength: 3, overflow: 'reject' })
  const second = run(a, b)
  await untilLink(b, { ...stopped('refused', 'offset 4'), copied: 3 })
  await second.close()
  await redis.xdel('s', '5-0')
  run(a, b)
  await untilLink(b, stopped('gap', 'single entries'))
  await b.client.admin.skipLink('l')
  await untilLink(b, { state: 'running', copied: 3, lag: 0 })
})

it('A problem names adjacent accepted losses together, and a skip gives up only those', async () => {
  const store = closeAfterTest(await MemoryObjectStore.start())
  const [a, b] = await Promise.all([
    startCluster({ segmentBytes: 2 ** 20 }, { bucket: store.nodeOption(testFolder()) }),
    startCluster(),
  ])
  await a.client.admin.setBucket('s3://meshmq')
  await fill(a.client, 420, 17_000)
  await a.client.stream('s').declare({ retention: 'forever', offload: true })
  await untilEvicted(a.mesh, a.client)
  const firstOf = (key: string) => Number(key.split('/').at(-1)!.split('-')[2])
  const keys = [...store.objects.keys()].filter((key) => key.includes('.seg.')).sort((x, y) => firstOf(x) - firstOf(y))
  const lose = async (key: string) => {
    store.objects.delete(key)
    await a.client.admin.acceptObjectLoss(key)
  }
  const offsets = keys.map(firstOf)
  const gapBetween = (i: number, end: number) => stopped('gap', `offsets ${offsets[i]} to ${offsets[end]! - 1} `)
  for (const i of [1, 2, 4]) await lose(keys[i]!)
  run(a, b)
  await untilLink(b, gapBetween(1, 3))
  await b.client.admin.skipLink('l')
  await untilLink(b, { ...gapBetween(4, 5), skipped: offsets[3]! - offsets[1]! })
  await b.client.admin.skipLink('l')
  await untilLink(b, { state: 'running', lag: 0, skipped: offsets[5]! - offsets[4]! + offsets[3]! - offsets[1]! })
})
