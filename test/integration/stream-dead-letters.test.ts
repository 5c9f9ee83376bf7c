import { expect, it } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

it('A stream gets each dead letter once and in order, although its leader stops', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const leader = await mesh.leader()
  const client = await mesh.client(leader === 'n1' ? 'n2' : 'n1')
  const [archive, jobs] = [client.stream('archive'), client.queue('jobs')]
  await archive.declare({ retention: 'forever' })
  await jobs.declare({ deadLetter: 'archive' })
  const numbers = Array.from({ length: 5000 }, (_, i) => i)
  await Promise.all(numbers.map((number) => jobs.send(number)))
  await jobs.declare({ maxLength: 0, overflow: 'drop-oldest' })
  await mesh.stopNode(leader)
  await eventually(async () => (await archive.stats()).messages >= numbers.length)
  const bodies = []
  for await (const { body } of archive.read({ follow: false })) bodies.push(body)
  expect(bodies).toEqual(numbers)
})
