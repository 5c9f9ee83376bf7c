/** One node with all adapters for the tests of a file, and clients of each protocol. */
import { connect as connectAmqp } from 'amqplib'
import { afterAll, beforeAll } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import type { LogFields } from '../../node/logging/logger.ts'
import { wireClientOf } from '../adapters/kafka/cluster.ts'
import { redisAt } from '../adapters/redis/cluster.ts'
import { endpointOf, sqsAt } from '../adapters/sqs/cluster.ts'
import { snsAt } from '../adapters/sqs/topics.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { get } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'

const PORT = { listen: '127.0.0.1:0' }
const ignore = () => {}

/** `owner` may use every name, `stranger` none of those in the tests, and `unknown` is no user. */
export type UserName = 'owner' | 'stranger' | 'unknown'
export type Scene = ReturnType<ReturnType<typeof useProtocols>['sceneOf']>

const tokenOf = (user: string) => `the-token-of-${user}-0123456789`

export function useProtocols() {
  let mesh: LoopbackMesh
  let root: Client
  let names = 0
  const auditLines: LogFields[] = []
  const keys = new Map([['unknown', { accessKeyId: 'unknown', secretAccessKey: 'any' }]])

  beforeAll(async () => {
    const at =
      (level: string) =>
      (message: string, fields: LogFields = {}) =>
        void (message === 'audit' && auditLines.push({ ...fields, level }))
    const logger = { debug: at('debug'), info: ignore, warn: at('warn'), error: ignore }
    const secrets = { tokens: ['master'], accessKeySecret: 'the value that all nodes share, 0123456789' }
    mesh = await LoopbackMesh.start({ amqp: PORT, kafka: PORT, sqs: PORT, redis: PORT, logger, ...secrets }, 1)
    root = await connect({ servers: mesh.urls, token: 'master' })
    for (const [user, patterns] of Object.entries({ owner: ['#'], stranger: ['other'] })) {
      const { id, secret } = await root.admin.generateAccessKey()
      const rights = { queues: patterns, publish: patterns, subscribe: patterns, manage: user === 'owner' }
      await root.admin.setUser(user, { accessKeys: { [id]: true }, tokens: { main: tokenOf(user) }, rights })
      keys.set(user, { accessKeyId: id, secretAccessKey: secret })
    }
  })
  afterAll(async () => {
    await root.close()
    await mesh.close()
  })

  /** A new name, and the user's clients. They are closed after the test. */
  function sceneOf(user: UserName) {
    const [name, token] = [`name-${++names}`, tokenOf(user)]
    return {
      name,
      root,
      url: mesh.url('n1'),
      QueueUrl: `http://127.0.0.1/1/${name}`,
      TopicArn: `arn:aws:sns:eu-west-1:000000000000:${name}`,
      createTopic: () => snsAt(endpointOf(mesh), keys.get('owner')).createTopic({ Name: name }),
      ownersRedis: () => redisAt(mesh, 'n1', { username: 'owner', password: tokenOf('owner') }),
      sdk: () => mesh.client('n1', { token, logger: false }),
      sqs: () => sqsAt(endpointOf(mesh), keys.get(user)),
      sns: () => snsAt(endpointOf(mesh), keys.get(user)),
      redis: () => redisAt(mesh, 'n1', { username: user, password: token }),
      post(path: string, body = '1') {
        const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
        return fetch(mesh.url('n1').replace('ws', 'http') + path, { method: 'POST', headers, body })
      },
      async kafka() {
        const client = await wireClientOf(mesh)
        await client.logIn(user, token)
        return client
      },
      async amqp(host = '', login = `${user}:${token}`) {
        const port = mesh.node('n1').adapterPorts.amqp
        const connection = (await connectAmqp(`amqp://${login}@127.0.0.1:${port}/${host}`)).on('error', ignore)
        closeAfterTest({ close: () => connection.close().catch(ignore) })
        return (await connection.createConfirmChannel()).on('error', ignore)
      },
    }
  }

  /** The values of all series, by their names without `meshmq_`. */
  async function scrape(): Promise<Record<string, number>> {
    const text = await (await get(mesh.url('n1'), '/metrics', { authorization: 'Bearer master' })).text()
    return Object.fromEntries(Array.from(text.matchAll(/^meshmq_(.+) (\S+)$/gm), ([, name, value]) => [name, +value!]))
  }

  /** The changes of the matching series during the call, by the groups of the pattern. */
  async function changesOf(pattern: RegExp, call: () => Promise<unknown>): Promise<Record<string, number>> {
    const before = await scrape()
    await call()
    const changes = Object.entries(await scrape()).flatMap(([series, value]) => {
      const [key, change] = [pattern.exec(series)?.slice(1).join(''), value - (before[series] ?? 0)]
      return key === undefined || change === 0 ? [] : [[key, change]]
    })
    return Object.fromEntries(changes)
  }

  return { sceneOf, scrape, changesOf, auditLines }
}

/** What a name stands for before a test's call. */
export const setUps = {
  nothing: async () => {},
  topic: ({ createTopic }: Scene) => createTopic(),
  exchange: async ({ amqp, name }: Scene) =>
    (await amqp('', `owner:${tokenOf('owner')}`)).assertExchange(name, 'fanout'),
  emptyStream: ({ root, name }: Scene) => root.stream(name).declare({ retention: 'forever' }),
  value: ({ ownersRedis, name }: Scene) => ownersRedis().set(name, 'x'),
  list: ({ ownersRedis, name }: Scene) => ownersRedis().rpush(name, 'job'),
  async queue({ root, name }: Scene, settings = {}) {
    await root.queue(name).declare(settings)
    await root.queue(name).bind(name)
    await root.queue(name).send('job')
  },
  full: (scene: Scene): Promise<void> => setUps.queue(scene, { maxLength: 1, overflow: 'reject' }),
  /** It has the entries 1-1 and 1-2, and a group of Redis with the stream's name. */
  async stream({ ownersRedis, name }: Scene) {
    const redis = ownersRedis()
    for (const id of ['1-1', '1-2']) await redis.xadd(name, id, 'n', id)
    await redis.xgroup('CREATE', name, name, '0')
  },
}
