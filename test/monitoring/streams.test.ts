/** Tests the metrics of streams. */
import { expect, it } from 'vitest'
import { limits } from '../../wire/limits.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { get } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'

it('the longest streams have their own series, and the others are summed', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ queueSeriesMax: 1 }, 1))
  const client = await mesh.client('n1')
  const scrape = async () => {
    const text = await (await get(mesh.url('n1'), '/metrics')).text()
    return Object.fromEntries(
      [...text.matchAll(/^meshmq_(stream\S+) (\S+)$/gm)].map(([, name, value]) => [name, Number(value)]),
    )
  }
  const none = {
    streams: 0,
    streams_without_series: 0,
    stream_segments: 0,
    stream_segment_bytes: 0,
    stream_segments_incomplete: 0,
    stream_segments_with_loss: 0,
    stream_pages_repaired_total: 0,
    stream_dead_letters_waiting: 0,
    stream_delayed_batches: 0,
    stream_delayed_batches_limit: limits.delayedBatchesMax,
  }
  expect(await scrape()).toEqual(none)

  const orders = client.stream('orders')
  await orders.declare({ retention: { count: 2 }, partitions: 2, bind: 'later' })
  for (const name of ['audit', 'logs']) await client.stream(name).declare({ retention: 'forever', bind: 'both' })
  await client.publish('both', 1)
  await client.publish('later', 1, { delayMs: 3_600_000 })
  // Each partition gets more than it keeps.
  for (let i = 0; i < 20; i++) await orders.append('new', i, { key: `key-${i}` })
  const [audit, logs, longest] = await client.admin.streams({ consistent: true })
  expect(await scrape()).toEqual({
    ...none,
    streams: 3,
    streams_without_series: 2,
    stream_delayed_batches: 1,
    'stream_messages{stream="orders"}': 4,
    'stream_messages{others="true"}': 2,
    'stream_bytes{stream="orders"}': longest!.bytes,
    'stream_bytes{others="true"}': audit!.bytes + logs!.bytes,
    'stream_messages_delayed{stream="orders"}': 1,
    'stream_messages_delayed{others="true"}': 0,
    'stream_messages_appended_total{stream="orders"}': 20,
  })

  await orders.declare({ retention: 'forever', segmentBytes: 16 * 1024 })
  await orders.append('new', 'x'.repeat(10_000))
  expect(await scrape()).toMatchObject({ stream_segments: 1, stream_segment_bytes: 3 * 4096 })
})

it('the groups that are furthest behind have series', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ queueSeriesMax: 1 }, 1))
  const orders = (await mesh.client('n1')).stream('orders')
  await orders.declare({ retention: { count: 4 } })
  const slow = orders.group('slow')
  await slow.declare({ maxLength: 1, overflow: 'reject' })
  for (let i = 0; i < 7; i++) await orders.append('new', i, { key: 'one' })
  await orders.group('fast').declare({ start: 'new' })
  expect([...(await slow.receive()), ...(await slow.receive())]).toMatchObject([{ body: 3 }])
  const text = await (await get(mesh.url('n1'), '/metrics')).text()
  const labels = '{stream="orders",queue="orders.slow"}'
  expect(
    Object.fromEntries([...text.matchAll(/^meshmq_group_(\S+) (\S+)$/gm)].map(([, name, n]) => [name, +n!])),
  ).toEqual({
    [`lag_messages${labels}`]: 3,
    [`lag_seconds${labels}`]: expect.any(Number),
    [`blocked${labels}`]: 1,
    [`missed_total${labels}`]: 3,
  })
})

it('the fullest stores have series for their keys and their usage', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ queueSeriesMax: 2 }, 1))
  const client = await mesh.client('n1')
  const settings = { roomy: {}, few: { maxKeys: 2 }, small: { maxBytes: 100 } }
  for (const [name, each] of Object.entries(settings)) {
    await client.store(name).declare(each)
    await client.store(name).set('k', 'x'.repeat(80))
  }
  const { bytes } = await client.store('small').stats()
  const text = await (await get(mesh.url('n1'), '/metrics')).text()
  expect(text.match(/^meshmq_stream_(keys|limit_usage_ratio)\S+ \S+$/gm)).toEqual([
    'meshmq_stream_keys{stream="small"} 1',
    'meshmq_stream_keys{stream="few"} 1',
    `meshmq_stream_limit_usage_ratio{stream="small"} ${bytes / 100}`,
    'meshmq_stream_limit_usage_ratio{stream="few"} 0.5',
  ])
})
