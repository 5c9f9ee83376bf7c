/** Job results on real nodes: lost nodes, compaction, backups and permissions. */
import { appendFileSync } from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { restoreNode } from '../../node/index.ts'
import { metricOf, statusOf } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { realDiskFolder } from '../support/place.ts'
import { addTokenUser } from '../support/token-user.ts'
import { LoopbackMesh } from './mesh.ts'

const MIB = 1024 * 1024
const small = { segmentBytes: 2 * MIB, checkpointBytes: MIB, trailingLogBytesMax: MIB, entryCacheBytes: MIB }
const quiet = { logger: false } as const
const results = { ttlMs: 3_600_000 }
const upTo = (count: number) => Array.from({ length: count }, (_, n) => n)

it('Each waiting client gets the result of its job, while every node stops in turn', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const jobs = (await mesh.clientOf(undefined, quiet)).queue('jobs')
  await jobs.declare({ results })
  await (await mesh.clientOf(undefined, quiet)).queue('jobs').consume(async (message) => {
    await message.progress('half')
    return 2 * message.body
  })
  const got: number[] = []
  let isRunning = true
  const run = async (n: number) => jobs.result((await jobs.send(n)).id, { timeoutMs: Infinity })
  const running = (async () => {
    while (isRunning) got.push(...(await Promise.all(upTo(20).map((n) => run(got.length + n)))))
  })()
  for (const id of mesh.ids) {
    const before = got.length
    await eventually(() => got.length > before + 40)
    await mesh.stopNode(id)
    await mesh.startNode(id)
    await mesh.ready()
  }
  isRunning = false
  await running
  expect(got).toEqual(upTo(got.length).map((n) => 2 * n))
  await mesh.agreedState()
})

it('Results outlast compaction, the install of a checkpoint, a restart of all nodes and a restore', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(small))
  const absent = mesh.ids[2]!
  await mesh.stopNode(absent)
  const client = await mesh.clientOf(mesh.runningUrls, quiet)
  const [kept, short] = [client.queue('kept'), client.queue('short')]
  await kept.declare({ results })
  await short.declare({ results: { ...results, max: 1 } })
  const ids: string[] = []
  for (const n of upTo(40)) {
    ids.push((await kept.send(n)).id)
    await short.sendBatch(upTo(4).map((body) => ({ body })))
    const [[own], others] = await Promise.all([kept.receive(), short.receive({ max: 4 })])
    // One frame holds a value that stays and values that compaction cuts out.
    const ending = n === 0 ? own!.reject({ error: 'bad' }) : own!.ack({ result: n })
    await Promise.all([ending, ...others.map((other) => other.ack({ result: 'x'.repeat(60_000) }))])
  }
  const expectResults = async (reader: Client) => {
    const jobs = await Promise.all(ids.map((id) => reader.queue('kept').job(id)))
    expect(jobs.map((job) => job!.result ?? job!.error)).toEqual(['bad', ...upTo(40).slice(1)])
  }
  await mesh.startNode(absent)
  await mesh.ready()
  await mesh.agreedState()
  expect((await statusOf(mesh.url(absent))).checkpointIndex).toBeGreaterThan(0)
  await mesh.restart()
  for (const id of mesh.ids) await expectResults(await mesh.client(id, quiet))
  expect(await metricOf(mesh.url(absent), 'meshmq_results')).toBe(41)

  const file = path.join(realDiskFolder(), 'cluster.backup')
  for await (const part of client.admin.backup()) appendFileSync(file, part)
  const other = closeAfterTest(await LoopbackMesh.prepare({}, 1))
  await restoreNode({ file, id: 'n1', cluster: { n1: other.url('n1') }, dataDir: other.dataDir('n1') })
  await (await other.startNode('n1')).ready()
  await expectResults(await other.client('n1', quiet))
})

it('Only a user who may consume from a queue sees its results', async () => {
  const token = 'root-token-of-the-test'
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: [token] }, 1))
  const root = await mesh.clientOf(undefined, { ...quiet, token })
  await root.queue('jobs').declare({ results })
  await root.queue('jobs').consume(() => 'secret')
  const { id } = await root.queue('jobs').send(1)
  const queueOf = async (user: string, rights: object) => {
    const login = await addTokenUser(root, user, { rights })
    return (await mesh.clientOf(undefined, { ...quiet, ...login })).queue('jobs')
  }
  expect(await (await queueOf('owner', { queues: ['jobs'] })).result(id)).toBe('secret')
  const jobs = await queueOf('other', { observe: true, manage: true, publish: ['#'], queues: ['own'] })
  for (const call of [() => jobs.result(id), () => jobs.job(id), () => jobs.jobs()]) {
    await expect(call()).rejects.toMatchObject({ code: 'Forbidden' })
  }
  expect((await jobs.stats()).storedResults).toBe(1)
})
