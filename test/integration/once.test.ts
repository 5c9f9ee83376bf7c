/** Tests from end to end that a message is stored once, and that it reaches a queue. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { startInMemory } from '../support/in-memory.ts'
import { LoopbackMesh } from './mesh.ts'

it('A message with a known id is stored once, also if another client publishes it after a restart of all nodes', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const client = await mesh.clientOf()
  const mails = client.queue('mails')
  await mails.declare()
  await mails.bind('user.*')
  const options = { dedupId: 'user-17' }
  const first = await client.publish('user.created', 1, options)
  await mesh.restart()
  const other = await mesh.clientOf()
  expect(await other.publish('user.created', 2, options)).toEqual({ id: first.id, duplicate: true })
  const results = await other.publishBatch([{ topic: 'user.created', body: 3, ...options }])
  expect(results).toEqual([{ id: first.id, duplicate: true }])
  expect(await mails.stats({ consistent: true })).toMatchObject({ ready: 1 })
  const [message] = await mails.receive()
  expect(message).toMatchObject({ id: first.id, body: 1 })
  await message!.ack()
})

it('By default, a client gets Unroutable for a message that reaches none', async () => {
  const mesh = await startInMemory()
  const client = await mesh.connect()
  const message = expect.stringMatching(/'nobody.listens'.*Subscribe.*broadcast.*requireQueue: false/)
  const refused = { code: 'Unroutable', message, retryable: false, outcome: 'not-applied' }
  await expect(client.publish('nobody.listens', 1)).rejects.toMatchObject(refused)
  await expect(client.transaction((tx) => tx.publish('nobody.listens', 1))).rejects.toMatchObject(refused)
  await client.publish('nobody.listens', 1, { requireQueue: false })
  await client.queue('q').declare()
  await client.queue('q').bind('nobody.*')
  await client.publish('nobody.listens', 1)
})
