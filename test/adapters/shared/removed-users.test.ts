/** Whatever waits for a message ends when its user loses the access. The SDK and SQS have tests of their own. */
import amqp from 'amqplib'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { NO_DELAY } from '../amqp/rabbit.ts'
import { wireClientOf } from '../kafka/cluster.ts'
import { redisAt } from '../redis/cluster.ts'

const PORT = { listen: '127.0.0.1:0' }
const ignore = () => {}
const tokenOf = (user: string) => `the-token-of-${user}-0123456789`

let mesh: LoopbackMesh
let root: Client
let users = 0

beforeAll(async () => {
  mesh = await LoopbackMesh.start({ amqp: PORT, kafka: PORT, redis: PORT, tokens: ['master'] }, 1)
  root = await connect({ servers: mesh.urls, token: 'master' })
})
afterAll(async () => {
  await root.close()
  await mesh.close()
})

/** Resolves once the user waits on the empty queue or stream of its own name. `end` is `'ended'`, or what it has got. */
type Wait = (name: string) => Promise<{ readonly end: Promise<unknown> }>

const amqpConsumer: Wait = async (name) => {
  const url = `amqp://${name}:${tokenOf(name)}@127.0.0.1:${mesh.node('n1').amqpPort}`
  const connection = await amqp.connect(url, NO_DELAY)
  closeAfterTest({ close: () => connection.close().catch(ignore) })
  const channel = await connection.on('error', ignore).createChannel()
  await channel.on('error', ignore).prefetch(1)
  let settle: (result: unknown) => void = ignore
  const end = new Promise((resolve) => {
    settle = resolve
  })
  channel.on('close', () => settle('ended'))
  await channel.consume(name, (message) => settle(message ?? 'ended'))
  return { end }
}

const kafkaFetch: Wait = async (name) => {
  const [client, other] = [await wireClientOf(mesh), await wireClientOf(mesh)]
  for (const each of [client, other]) await each.logIn(name, tokenOf(name))
  const end = client.fetch(name, 0, { maxWaitMs: 600_000 }).catch(() => 'ended')
  // This fetch is sent later, and takes the same steps.
  await other.fetch(name, 0, { maxWaitMs: 1 })
  return { end }
}

/** `NAME` stands for the name of the queue or stream. */
function redis(command: string): Wait {
  return async (name) => {
    const [client, other] = [0, 1].map(() => redisAt(mesh, 'n1', { username: name, password: tokenOf(name) }))
    if (command.startsWith('XREADGROUP')) await other!.xgroup('CREATE', name, 'g', '$')
    await client!.ping()
    const call = (args: string) => args.replaceAll('NAME', name).split(' ') as [string]
    const end = client!.call(...call(command.replace('WAIT', '0'))).catch(() => 'ended')
    // This call is sent later, and takes the same steps.
    await other!.call(...call(command.replace('WAIT', command.startsWith('X') ? '1' : '0.001')))
    return { end }
  }
}

const waits: [title: string, kind: 'queue' | 'stream', wait: Wait][] = [
  ['an AMQP consumer', 'queue', amqpConsumer],
  ['an AMQP consumer', 'stream', amqpConsumer],
  ['a Kafka fetch', 'stream', kafkaFetch],
  ['BLPOP', 'queue', redis('BLPOP NAME WAIT')],
  ['BLMOVE', 'queue', redis('BLMOVE NAME NAME.taken LEFT RIGHT WAIT')],
  ['XREAD', 'stream', redis('XREAD BLOCK WAIT STREAMS NAME $')],
  ['XREADGROUP', 'stream', redis('XREADGROUP GROUP g ann BLOCK WAIT STREAMS NAME >')],
]

async function waiting(kind: 'queue' | 'stream', wait: Wait) {
  const name = `user-${++users}`
  const rights = { queues: ['#'], publish: ['#'], subscribe: ['#'] }
  await root.admin.setUser(name, { tokens: { main: tokenOf(name) }, rights })
  await (kind === 'queue' ? root.queue(name).declare() : root.stream(name).declare({ retention: 'forever' }))
  return { name, ...(await wait(name)) }
}

const takePermission = (user: string) => root.admin.setUser(user, { rights: { queues: ['other'] } })

describe.each<[string, (user: string) => Promise<unknown>, typeof waits]>([
  ['is removed', (user) => root.admin.removeUser(user), waits],
  ['gets another token', (user) => root.admin.setUser(user, { tokens: { main: tokenOf(`new-${user}`) } }), waits],
  ['loses the permission', takePermission, waits.filter(([, , wait]) => wait !== kafkaFetch)],
])('when its user %s', (_, revoke, rows) => {
  it.each(rows)('%s on a %s ends, and no later message goes to it', async (_, kind, wait) => {
    const { name, end } = await waiting(kind, wait)
    await revoke(name)
    expect(await end).toBe('ended')
    if (kind === 'stream') return
    await root.queue(name).send('job')
    expect(await root.queue(name).stats()).toMatchObject({ ready: 1, unsettled: 0 })
  })
})

it('A Kafka fetch, whose wait is always limited, gets no record after its user has lost the permission', async () => {
  const { name, end } = await waiting('stream', kafkaFetch)
  await takePermission(name)
  await root.stream(name).append('t', 'secret')
  expect(await end).toMatchObject({ errorCode: Code.topicAuthorizationFailed, records: [] })
})
