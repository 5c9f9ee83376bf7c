/** A receive without a wait time needs no log entry if its queue is empty. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { endpointOf, errorOf, FIFO, newName, newQueue, queueAt, sqsAt, useCluster } from './cluster.ts'

const mesh = useCluster(3)
const POLLS = 40
const sdk = async () => closeAfterTest(await mesh().client('n1'))
const commitIndex = async () => (await mesh().node('n2').status()).commitIndex

it.each([{}, FIFO])('Empty polls write no log entries: %j', async (attributes) => {
  const queue = await newQueue(sqsAt(endpointOf(mesh(), 'n2')), attributes)
  const before = await commitIndex()
  for (let i = 0; i < POLLS; i++) expect(await queue.receive()).toEqual([])
  // The session may still report which outcomes it has seen.
  expect((await commitIndex()) - before).toBeLessThan(POLLS / 4)
})

it('A poll finds the message that another node has just confirmed', async () => {
  const { name } = await newQueue(sqsAt(endpointOf(mesh())))
  const queues = ['n1', 'n2', 'n3'].map((id) => queueAt(sqsAt(endpointOf(mesh(), id)), name))
  for (let i = 0; i < 18; i++) {
    await queues[i % 3]!.send(`${i}`)
    expect(await queues[(i + 1 + (Math.floor(i / 3) % 2)) % 3]!.bodies()).toEqual([`${i}`])
  }
})

it('Polls keep a queue beyond its expiresMs, and it expires after them', async () => {
  const [client, queue] = [await sdk(), queueAt(sqsAt(endpointOf(mesh(), 'n2')), newName())]
  await queue.receive().catch(() => {})
  const expiresMs = 2000
  await client.queue(queue.name).declare({ expiresMs })
  const endMs = performance.now() + 1.5 * expiresMs
  while (performance.now() < endMs) expect(await queue.receive()).toEqual([])
  await eventually(async () => (await errorOf(queue.attributes())) === 'QueueDoesNotExist', { withinMs: 15_000 })
})

it("A poll of another session's exclusive queue is refused", async () => {
  const queue = queueAt(sqsAt(endpointOf(mesh())), newName())
  await (await sdk()).queue(queue.name).declare({ exclusive: true, durable: false })
  expect(await errorOf(queue.receive())).not.toBe('no error')
})
