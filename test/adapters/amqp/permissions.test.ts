/** The permissions of AMQP users. */
import amqp from 'amqplib'
import { expect, it } from 'vitest'
import { TestMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'

it.each([
  ['amq.topic', { subscribe: ['payroll.#'] }],
  ['payroll', { queues: ['payroll'] }],
])('a user may unbind its own queue from %s after losing the permission to bind it', async (exchange, denied) => {
  const mesh = closeAfterTest(await TestMesh.start({ tokens: ['root-token'], amqp: { listen: '127.0.0.1:0' } }, 1))
  const openChannel = async (login: string) => {
    const connection = await amqp.connect(`amqp://${login}@127.0.0.1:${mesh.node('n1').amqpPort}`)
    return (await connection.on('error', () => {}).createConfirmChannel()).on('error', () => {})
  }
  const { admin } = await mesh.client('n1', { token: 'root-token' })
  await admin.setUser('root', { password: 'root-password', rights: { admin: true } })
  await admin.setUser('ann', { password: 'ann-password', rights: { queues: ['ann.#', 'payroll'], subscribe: ['#'] } })
  const [root, ann] = [await openChannel('root:root-token'), await openChannel('ann:ann-password')]
  await root.assertExchange('payroll', 'topic')
  for (const queue of ['ann.q', 'bob.q']) {
    await root.assertQueue(queue)
    await root.bindQueue(queue, exchange, '#')
  }
  await admin.setUser('ann', { denied })

  await ann.unbindQueue('ann.q', exchange, '#')
  await expect(ann.bindQueue('ann.q', exchange, '#')).rejects.toThrow('403')
  await expect((await openChannel('ann:ann-password')).unbindQueue('bob.q', exchange, '#')).rejects.toThrow('403')
  root.publish(exchange, 'news', Buffer.from('a'))
  await root.waitForConfirms()
  const counts = [await root.checkQueue('ann.q'), await root.checkQueue('bob.q')]
  expect(counts.map(({ messageCount }) => messageCount)).toEqual([0, 1])
})
