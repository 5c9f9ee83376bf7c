/** `basic.get` needs no log entry if its queue is empty. */
import amqp from 'amqplib'
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { bodyOf, codeOf, commitIndex, connect, fill, NO_DELAY, newName, nextOf, openChannel } from './rabbit.ts'
import { RawClient } from './raw-client.ts'

const POLLS = 40

it('Empty polls write no log entries', async () => {
  const channel = await openChannel()
  const { queue } = await channel.assertQueue(newName())
  const before = await commitIndex()
  for (let i = 0; i < POLLS; i++) expect(await channel.get(queue)).toBe(false)
  // The session may still report which outcomes it has seen.
  expect((await commitIndex()) - before).toBeLessThan(POLLS / 4)
})

it('A poll finds what its connection has just published or requeued', async () => {
  const channel = await (await connect()).createChannel()
  const { queue } = await channel.assertQueue(newName())
  for (let i = 0; i < POLLS; i++) {
    channel.sendToQueue(queue, Buffer.from(`${i}`))
    const message = await channel.get(queue)
    expect(message).not.toBe(false)
    channel.nack(message || expect.unreachable())
    expect(await bodyOf(channel, queue)).toBe(`${i}`)
  }
})

it("A poll of another connection's empty exclusive queue is refused", async () => {
  const { queue } = await (await (await connect()).createChannel()).assertQueue(newName(), { exclusive: true })
  expect(await codeOf((channel) => channel.get(queue))).toBe(405)
})

async function threeNodes() {
  const mesh = closeAfterTest(await LoopbackMesh.start({ amqp: { listen: '127.0.0.1:0' } }))
  const leader = await mesh.leader()
  const followers = mesh.ids.filter((id) => id !== leader)
  const open = async (id: string) => {
    const connection = await amqp.connect(`amqp://127.0.0.1:${mesh.node(id).amqpPort}`, NO_DELAY)
    return await connection.on('error', () => {}).createConfirmChannel()
  }
  return { mesh, leader, followers, open }
}

/** The empty polls leave nothing pending, so that the channel's next poll is answered without the log if possible. */
async function expectOnly(channel: amqp.Channel, queue: string, body: string) {
  for (const expected of [body, undefined, undefined]) expect(await bodyOf(channel, queue)).toBe(expected)
}

it('In a cluster, a poll finds what was confirmed at any node, and what its own node has read before it', async () => {
  const { leader, followers, open } = await threeNodes()
  const [onLeader, poller, neighbour] = [await open(leader), await open(followers[0]!), await open(followers[0]!)]
  const { queue } = await onLeader.assertQueue(newName())
  /** The node replies to this method without the log, when it has read the channel's earlier ones. */
  const untilRead = () => neighbour.prefetch(0)
  for (let i = 0; i < POLLS / 4; i++) {
    await fill(onLeader, queue, 'confirmed')
    await expectOnly(poller, queue, 'confirmed')

    neighbour.sendToQueue(queue, Buffer.from('published'))
    await untilRead()
    await expectOnly(poller, queue, 'published')

    await fill(onLeader, queue, 'requeued')
    neighbour.nack(await nextOf(neighbour, queue))
    await untilRead()
    await expectOnly(poller, queue, 'requeued')

    await fill(onLeader, queue, 'recovered')
    await nextOf(neighbour, queue)
    await neighbour.recover()
    await expectOnly(onLeader, queue, 'recovered')
  }
})

it('A poll at any node finds what a committed transaction has requeued', async () => {
  const { mesh, leader, followers, open } = await threeNodes()
  const poller = await open(leader)
  const { queue } = await poller.assertQueue(newName())
  const client = closeAfterTest(await RawClient.open(mesh.node(followers[0]!).amqpPort!))
  await client.openChannel(1)
  client.send(1, { name: 'tx.select' })
  await client.next('tx.select-ok')
  for (let i = 0; i < POLLS / 4; i++) {
    await fill(poller, queue, 'requeued')
    client.send(1, { name: 'basic.get', queue, noAck: false })
    const { deliveryTag } = await client.next('basic.get-ok')
    client.send(1, { name: 'basic.reject', deliveryTag, requeue: true })
    client.send(1, { name: 'tx.commit' })
    await client.next('tx.commit-ok')
    await expectOnly(poller, queue, 'requeued')
  }
})

it('A leader without a quorum does not answer a poll', async () => {
  const { mesh, leader, followers, open } = await threeNodes()
  const [poller, other] = [await open(leader), await open(leader)]
  const { queue } = await poller.assertQueue(newName())
  for (const id of followers) await mesh.stopNode(id)
  let hasQuorum = false
  const answered = poller.get(queue).then(() => hasQuorum)
  for (let i = 0; i < POLLS; i++) await other.prefetch(0)
  hasQuorum = true
  await mesh.startNode(followers[0]!)
  expect(await answered).toBe(true)
})
