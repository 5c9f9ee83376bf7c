/** The permissions of AMQP users. They log in with tokens, since the hash of a password is costly. */
import amqp from 'amqplib'
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { NO_DELAY } from './rabbit.ts'
import { Scene } from './stream-cases.ts'

const tokenOf = (user: string) => `the-token-of-${user}-0123456789`
const tokensOf = (user: string) => ({ main: tokenOf(user) })
const ANN = `ann:${tokenOf('ann')}`

it.each([
  ['amq.topic', { subscribe: ['payroll.#'] }],
  ['payroll', { queues: ['payroll'] }],
])('a user may unbind its own queue from %s after losing the permission to bind it', async (exchange, denied) => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: ['root-token'], amqp: { listen: '127.0.0.1:0' } }, 1))
  const openChannel = async (login: string) => {
    const connection = await amqp.connect(`amqp://${login}@127.0.0.1:${mesh.node('n1').amqpPort}`, NO_DELAY)
    return (await connection.on('error', () => {}).createConfirmChannel()).on('error', () => {})
  }
  const { admin } = await mesh.client('n1', { token: 'root-token' })
  await admin.setUser('root', { tokens: tokensOf('root'), rights: { admin: true } })
  await admin.setUser('ann', { tokens: tokensOf('ann'), rights: { queues: ['ann.#', 'payroll'], subscribe: ['#'] } })
  const [root, ann] = [await openChannel('root:root-token'), await openChannel(ANN)]
  await root.assertExchange('payroll', 'topic')
  for (const queue of ['ann.q', 'bob.q']) {
    await root.assertQueue(queue)
    await root.bindQueue(queue, exchange, '#')
  }
  await admin.setUser('ann', { denied })

  await ann.unbindQueue('ann.q', exchange, '#')
  await expect(ann.bindQueue('ann.q', exchange, '#')).rejects.toThrow('403')
  await expect((await openChannel(ANN)).unbindQueue('bob.q', exchange, '#')).rejects.toThrow('403')
  root.publish(exchange, 'news', Buffer.from('a'))
  await root.waitForConfirms()
  const counts = [await root.checkQueue('ann.q'), await root.checkQueue('bob.q')]
  expect(counts.map(({ messageCount }) => messageCount)).toEqual([0, 1])
})

it('a user opens only the virtual hosts that it has permissions in, and may dead-letter within them', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: ['root-token'], amqp: { listen: '127.0.0.1:0' } }, 1))
  const { admin } = await mesh.client('n1', { token: 'root-token' })
  const [shop, all] = [
    { queues: ['shop.*.#'], publish: ['shop.*.#'] },
    { queues: ['#'], publish: ['#'] },
  ]
  await admin.addVirtualHost('shop')
  await admin.setUser('ann', { tokens: tokensOf('ann'), rights: shop })
  await admin.setUser('bob', { tokens: tokensOf('bob'), rights: all, denied: shop })
  const use = async (user: string, host: string) => {
    const url = `amqp://${user}:${tokenOf(user)}@127.0.0.1:${mesh.node('n1').amqpPort}/${host}`
    const channel = await (await amqp.connect(url, NO_DELAY)).on('error', () => {}).createChannel()
    await channel.assertQueue('by-name', { deadLetterExchange: '' })
    await channel.assertQueue('by-topic', { deadLetterExchange: 'amq.topic' })
  }
  await use('ann', 'shop')
  await use('bob', '%2F')
  await expect(use('ann', '%2F')).rejects.toThrow('ConnectionClose')
  await expect(use('bob', 'shop')).rejects.toThrow('ConnectionClose')
})

it('the errors of basic.consume do not reveal a queue to a user without permission', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: ['root-token'], amqp: { listen: '127.0.0.1:0' } }, 1))
  const root = await mesh.client('n1', { token: 'root-token' })
  await root.admin.setUser('root', { tokens: tokensOf('root'), rights: { admin: true } })
  await root.admin.setUser('ann', { tokens: tokensOf('ann'), rights: { queues: ['ann.#'] } })
  await root.queue('secret').declare({ singleActive: true })
  const connection = await amqp.connect(`amqp://${ANN}@127.0.0.1:${mesh.node('n1').amqpPort}`, NO_DELAY)
  const errorOf = async (queue: string, options: amqp.Options.Consume) => {
    const channel = (await connection.on('error', () => {}).createChannel()).on('error', () => {})
    return await channel.consume(queue, () => {}, options).catch((error: Error) => error.message.replaceAll(queue, 'Q'))
  }
  for (const options of [{ exclusive: true }, { arguments: { 'x-priority': 'high' } }]) {
    expect(await errorOf('secret', options)).toContain('403')
    expect(await errorOf('secret', options)).toBe(await errorOf('absent', options))
  }
})

it('a stream needs permissions for its name, and its consumers end when they lose them', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: ['root-token'], amqp: { listen: '127.0.0.1:0' } }, 1))
  const root = await mesh.client('n1', { token: 'root-token' })
  await root.admin.setUser('root', { tokens: tokensOf('root'), rights: { admin: true } })
  await root.admin.setUser('ann', { tokens: tokensOf('ann'), rights: { queues: ['stream.#'] } })
  await root.stream('secret').declare({ retention: 'forever' })
  const connection = await amqp.connect(`amqp://${ANN}@127.0.0.1:${mesh.node('n1').amqpPort}`, NO_DELAY)
  const own = await (await (await Scene.on(connection.setMaxListeners(0))).declare()).fill(2)
  const forbidden: ((s: Scene) => Promise<unknown>)[] = [
    (s) => s.declare({}, {}, 'secret'),
    (s) => s.channel.checkQueue('secret'),
    (s) => s.channel.consume('secret', () => {}),
    (s) => s.channel.get('secret'),
    (s) => s.channel.purgeQueue('secret'),
    (s) => s.channel.unbindQueue('secret', 'amq.direct', ''),
    (s) => Promise.all([s.channel.sendToQueue('secret', Buffer.from('a')), s.channel.waitForConfirms()]),
    (s) => s.channel.bindQueue(own.name, 'amq.topic', '#'),
    (s) => s.channel.deleteQueue(own.name),
  ]
  for (const act of forbidden) {
    const s = await Scene.on(connection)
    expect(await s.codeOf(act(s)), String(act)).toBe(403)
  }
  const [waiting, withoutCredit] = [await own.read('next'), await own.read('first', 1)]
  await root.admin.setUser('ann', { denied: { queues: [own.name] } })
  await root.stream(own.name).append('t', 'not for ann')
  await eventually(() => waiting.isCancelled && withoutCredit.isCancelled)
  expect([waiting.offsets, withoutCredit.offsets]).toEqual([[], [0]])
})
