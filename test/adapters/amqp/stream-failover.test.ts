import amqp from 'amqplib'
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { Scene } from './stream-cases.ts'

it('a consumer of a stream outlasts the leader, and one of the leader continues from its offset elsewhere', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ amqp: { listen: '127.0.0.1:0' } }))
  const leader = await mesh.leader()
  const open = async (id: string) => await Scene.on(await amqp.connect(`amqp://127.0.0.1:${mesh.node(id).amqpPort}`))
  const [s, onLeader] = [await open(mesh.ids.find((id) => id !== leader)!), await open(leader)]
  await (await s.declare()).fill(2)
  const staying = await s.read('first')
  await onLeader.channel.prefetch(1)
  const first = await new Promise<amqp.ConsumeMessage | null>((resolve) => {
    void onLeader.channel.consume(s.name, resolve, { arguments: { 'x-stream-offset': 'first' } })
  })
  await mesh.stopNode(leader)
  await s.fill(2)
  expect(await staying.until(4)).toEqual([0, 1, 2, 3])
  expect(await (await s.read(first!.properties.headers!['x-stream-offset'] + 1)).until(3)).toEqual([1, 2, 3])
})
