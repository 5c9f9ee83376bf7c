/** One cluster uses trust rules, protected names, Redis's keys in memory and SQS at once, through a restart and a restore. */
import { appendFileSync } from 'node:fs'
import path from 'node:path'
import { Redis } from 'ioredis'
import { expect, it } from 'vitest'
import { restoreNode } from '../../node/index.ts'
import { endpointOf, newQueue, SQS_PORT, sqsAt } from '../adapters/sqs/cluster.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { IdentityProvider } from '../support/identity-provider.ts'
import { realDiskFolder } from '../support/place.ts'
import { LoopbackMesh } from './mesh.ts'

const CALL = 'return redis.call(unpack(ARGV))'

it('keeps all of them through a restart of all nodes, and through a backup into a new cluster', async () => {
  const provider = await IdentityProvider.start()
  const options = {
    ...SQS_PORT,
    redis: { listen: '127.0.0.1:0' },
    tokens: ['master'],
    accessKeySecret: 'the value that all nodes share, 0123456789',
    issuers: provider.issuers,
    logger: false as const,
  }
  const mesh = closeAfterTest(await LoopbackMesh.start(options))
  const rootOf = (cluster: LoopbackMesh) => cluster.client('n1', { token: 'master', logger: false })
  const redisOf = (cluster: LoopbackMesh) => {
    const port = cluster.node('n2').adapterPorts.redis!
    const redis = new Redis({ host: '127.0.0.1', port, password: provider.token(), retryStrategy: null })
    closeAfterTest({ close: async () => redis.disconnect() })
    return redis
  }

  const { admin } = await rootOf(mesh)
  const { id, secret } = await admin.generateAccessKey()
  const sqsOf = (cluster: LoopbackMesh) =>
    sqsAt(endpointOf(cluster, 'n3'), { accessKeyId: id, secretAccessKey: secret })
  await admin.setUser('shop', {
    rights: { queues: ['#'], publish: ['#'] },
    trust: { 'corp:sub=ann': true },
    accessKeys: { [id]: true },
  })
  await admin.protect('payments.#')
  await admin.recordBackup()
  const redis = redisOf(mesh)
  await redis.rpush('payments.due', 'invoice')
  await redis.xgroup('CREATE', 'tasks', 'workers', '0', 'MKSTREAM')
  for (const entry of ['1-1', '1-2']) await redis.xadd('tasks', entry, 'task', entry)
  await redis.xreadgroup('GROUP', 'workers', 'first', 'COUNT', 1, 'STREAMS', 'tasks', '>')
  await redis.eval(CALL, 0, 'XADD', 'tasks', '1-3', 'task', 'from a script')
  await redis.pfadd('visitors', 'a', 'b', 'c')
  await redis.call('HSETEX', 'session', 'EX', 3_600, 'FIELDS', 1, 'cart', 'full')
  const orders = await newQueue(sqsOf(mesh), { VisibilityTimeout: '3600' })
  await sqsOf(mesh).sendMessage({ QueueUrl: orders.QueueUrl, MessageBody: 'order' })
  const { ReceiptHandle } = (await orders.receive())[0]!
  const definitions = await admin.exportDefinitions()
  const { lastBackupMs } = await admin.cluster()

  const check = async (cluster: LoopbackMesh) => {
    const [{ admin }, redis] = [await rootOf(cluster), redisOf(cluster)]
    expect((await admin.diffDefinitions(definitions, { prune: ['#'] })).changes).toEqual([])
    expect((await admin.cluster()).lastBackupMs).toBeGreaterThanOrEqual(lastBackupMs!)
    await expect(redis.del('payments.due')).rejects.toThrow(/protected by the pattern/)
    expect(await redis.lrange('payments.due', 0, -1)).toEqual(['invoice'])
    expect(await redis.eval(CALL, 0, 'XPENDING', 'tasks', 'workers')).toEqual([1, '1-1', '1-1', [['first', '1']]])
    expect(await redis.xlen('tasks')).toBe(3)
    expect(await redis.pfcount('visitors')).toBe(3)
    expect(await redis.call('HTTL', 'session', 'FIELDS', 1, 'cart')).toEqual([expect.toSatisfy((left) => left > 0)])
  }
  await mesh.restart()
  await check(mesh)

  const file = path.join(realDiskFolder(), 'cluster.backup')
  for await (const part of (await rootOf(mesh)).admin.backup()) appendFileSync(file, part)
  const other = closeAfterTest(await LoopbackMesh.prepare(options))
  const cluster = Object.fromEntries(other.ids.map((id) => [id, other.url(id)]))
  for (const id of other.ids) await restoreNode({ file, id, cluster, dataDir: other.dataDir(id) })
  await Promise.all(other.ids.map((id) => other.startNode(id)))
  await other.ready()
  await check(other)

  for (const each of [mesh, other]) {
    const next = await redisOf(each).xreadgroup('GROUP', 'workers', 'second', 'COUNT', 1, 'STREAMS', 'tasks', '>')
    expect(next).toEqual([['tasks', [['1-2', ['task', '1-2']]]]])
    const stats = async () => (await rootOf(each)).queue(orders.name).stats()
    expect(await stats().then(({ ready, unsettled }) => ready + unsettled)).toBe(1)
    await sqsOf(each).deleteMessage({ QueueUrl: orders.QueueUrl, ReceiptHandle })
    expect(await stats()).toMatchObject({ ready: 0, unsettled: 0 })
  }
}, 90_000)
