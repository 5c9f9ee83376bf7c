/** Receipt handles outlive nodes. */
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { endpointOf, FIFO, newQueue, queueAt, SQS_PORT, sqsAt } from './cluster.ts'

const IDS = ['n1', 'n2', 'n3']

it('A message stays hidden when the node that delivered it stops, and when all nodes restart', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(SQS_PORT))
  const leader = await mesh.leader()
  const survivor = IDS.find((id) => id !== leader)!
  const queue = await newQueue(sqsAt(endpointOf(mesh, leader)), { ...FIFO, VisibilityTimeout: '43200' })
  const at = (id: string) => queueAt(sqsAt(endpointOf(mesh, id)), queue.name)
  for (const body of ['1', '2', '3', '4']) await queue.send(body, { MessageGroupId: 'g' })
  const [first, second, third] = await queue.receive({ MaxNumberOfMessages: 3 })
  const poll = queue.bodies({ WaitTimeSeconds: 20 })
  const client = closeAfterTest(await mesh.client(survivor))
  await eventually(async () => (await client.queue(queue.name).consumers()).length === 2)
  await client.close()

  await mesh.stopNode(leader)
  expect(await poll).toEqual([])
  await at(survivor).delete(first)
  expect(await at(survivor).counts()).toEqual([1, 2, 0])

  for (const id of IDS) if (id !== leader) await mesh.stopNode(id)
  await Promise.all(IDS.map((id) => mesh.startNode(id)))
  await mesh.ready()
  expect(await at('n1').bodies()).toEqual([])
  await at('n2').delete(second)
  await at('n3').hide(third, 0)
  expect(await at('n1').bodies()).toEqual(['3', '4'])
  await mesh.agreedState()
})
