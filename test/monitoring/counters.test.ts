import { expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { get } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'

it('the counters of a node begin at 0 when it starts, and those of the cluster go on', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const client = await mesh.client('n1')
  await client.queue('jobs').declare()
  await client.publish('nowhere', 1, { requireQueue: false })
  await client.queue('jobs').send('dies')
  const [message] = await client.queue('jobs').receive()
  await message!.reject()
  const counters = async () => {
    const text = await (await get(mesh.url('n1'), '/metrics')).text()
    const value = (series: string) =>
      Number(
        text
          .split('\n')
          .find((line) => line.startsWith(`${series} `))
          ?.split(' ')[1],
      )
    return {
      dead: value('meshmq_messages_dead_lettered_total{reason="rejected"}'),
      received: value('meshmq_messages_received_total'),
      confirmed: value('meshmq_messages_confirmed_total'),
      publishes: value('meshmq_publish_duration_seconds_count'),
      deliveries: value('meshmq_delivery_duration_seconds_count'),
      published: value('meshmq_messages_published_total'),
    }
  }
  expect(await counters()).toEqual({ dead: 1, received: 2, confirmed: 2, publishes: 2, deliveries: 0, published: 2 })
  await client.close()
  await mesh.stopNode('n1')
  await mesh.startNode('n1')
  await mesh.ready()
  expect(await counters()).toEqual({ dead: 0, received: 0, confirmed: 0, publishes: 0, deliveries: 0, published: 2 })
})

it('broadcasts and their listeners are counted', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const client = await mesh.client('n1')
  for (const pattern of ['news.sport', 'news.*', 'weather']) await client.listen(pattern, () => {})
  await client.broadcast('news.sport', 1)
  const text = await (await get(mesh.url('n1'), '/metrics')).text()
  expect(text.match(/^meshmq_broadcast.*/gm)).toEqual([
    'meshmq_broadcasts_sent_total 1',
    'meshmq_broadcasts_delivered_total 2',
    'meshmq_broadcasts_missed_total 0',
    'meshmq_broadcast_listeners 3',
    'meshmq_broadcast_patterns 1',
  ])
})
