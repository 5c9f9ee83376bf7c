/** Tests what the SDK, the problems, the metrics and the CLI report about the queues of real BullMQ. */
import { FlowProducer, Worker } from 'bullmq'
import { expect, it } from 'vitest'
import { bullmqStates } from '../../../wire/frameworks/bullmq.ts'
import { runCli } from '../../cli/run-cli.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { bullmqAt } from './bullmq.ts'
import { REDIS_PORT, redisAt } from './cluster.ts'

const token = 'the-long-token-of-root'

async function start(options = {}) {
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...REDIS_PORT, tokens: [token], ...options }, 1))
  const client = await mesh.client('n1', { token })
  const headers = { authorization: `Bearer ${token}` }
  const scrape = async () => (await fetch(`${mesh.url('n1').replace('ws', 'http')}/metrics`, { headers })).text()
  return { mesh, client, admin: client.admin, scrape, bull: bullmqAt(mesh, { password: token }) }
}

/** Returns a worker that takes jobs only when the test tells it to. */
function manualWorker(name: string, { connection }: ReturnType<typeof bullmqAt>['options']) {
  const worker = new Worker(name, null, { connection, lockDuration: 3_600_000 })
  const take = async () => (await worker.getNextJob('lock', { block: false }))!
  return closeAfterTest({ take, close: () => worker.close(true) })
}

it("The counts of all states are BullMQ's own, also in the metrics and after a restart", async () => {
  const { mesh, client, admin, bull, scrape } = await start()
  const queue = await bull.withFailures('mail', ['no route', 'timeout', 'timeout'])
  const add = (count: number, opts = {}) => queue.addBulk(new Array(count).fill({ name: 'send', data: {}, opts }))
  await add(10)
  const worker = manualWorker('mail', bull.options)
  await (await worker.take()).moveToCompleted('sent', 'lock', false)
  for (let i = 0; i < 2; i++) await worker.take()
  await add(4, { priority: 3 })
  await add(5, { delay: 3_600_000 })
  const flows = closeAfterTest(new FlowProducer(bull.options))
  for (let i = 0; i < 6; i++)
    await flows.add({ name: 'all', queueName: 'mail', children: [{ name: 'part', queueName: 'parts' }] })
  await queue.pause()

  const counts = { waiting: 7, prioritized: 4, active: 2, delayed: 5, 'waiting-children': 6, completed: 1, failed: 3 }
  expect(await queue.getJobCounts(...bullmqStates)).toMatchObject(counts)
  const failures = [
    { reason: 'timeout', jobs: 2, key: 'bull:mail:3' },
    { reason: 'no route', jobs: 1, key: 'bull:mail:1' },
  ]
  const queues = [
    { queue: 'bull:mail', counts, paused: true, overdue: 0, recentlyFailed: 3, failures },
    { queue: 'bull:parts', counts: { waiting: 6 }, paused: false, failures: [] },
  ]
  expect(await admin.bullmqQueues()).toMatchObject({ total: 2, queues })
  const metrics = await scrape()
  for (const [state, count] of Object.entries(counts))
    expect(metrics).toContain(`meshmq_bullmq_jobs{queue="bull:mail",state="${state}"} ${count}\n`)
  expect(metrics).toContain('meshmq_bullmq_paused{queue="bull:mail"} 1\n')
  expect(metrics).toContain('meshmq_bullmq_recently_failed_jobs{queue="bull:mail"} 3\n')

  await Promise.all([queue.close(), flows.close(), worker.close(), client.close()])
  await mesh.restart()
  expect(await (await mesh.client('n1', { token })).admin.bullmqQueues()).toMatchObject({ total: 2, queues })
})

it('Queues are found with any prefix and database until they are removed, and other hashes are not', async () => {
  const { mesh, admin, bull, scrape } = await start({ queueSeriesMax: 1 })
  const names = async (options = {}) => (await admin.bullmqQueues(options)).queues.map(({ queue }) => queue)
  const first = bull.queue('a')
  await first.add('job', {})
  expect(await names()).toEqual(['bull:a'])
  await redisAt(mesh, 'n1', { password: token }).hset('user:7:meta', 'paused', '1')
  await bullmqAt(mesh, { password: token, db: 3 }, 'app:{jobs}').withFailures('größe 1', ['zu groß', 'zu groß'])
  expect(await names()).toEqual(['bull:a', 'db3.app:{jobs}:größe%201'])
  expect(await names({ search: 'bull' })).toEqual(['bull:a'])
  expect(await admin.bullmqQueues({ offset: 1 })).toMatchObject({
    total: 2,
    queues: [{ failures: [{ reason: 'zu groß', key: 'db3.app:{jobs}:größe%201:2' }] }],
  })
  expect(await scrape()).toContain('meshmq_bullmq_jobs{others="true",state="waiting"} 1\n')
  await first.obliterate()
  expect(await names()).toHaveLength(1)
})

it('A queue is stalled while its jobs wait and none begins or ends, even if finished jobs are removed', async () => {
  const { admin, bull, scrape } = await start()
  const stalled = async (stalledMs: number) => (await admin.problems({ stalledMs })).stalledBullmqQueues!.rows
  const stalledFor = (ms: number) => eventually(async () => (await stalled(ms)).length === 1)
  const queue = bull.queue('mail')
  const add = (opts = {}) => queue.add('send', {}, { removeOnComplete: true, ...opts })
  await add({ delay: 3_600_000 })
  expect(await stalled(0)).toEqual([])
  await Promise.all([add(), add()])
  await stalledFor(100)
  await add()
  expect(await stalled(100)).toMatchObject([{ queue: 'bull:mail', counts: { waiting: 3 } }])
  expect(await stalled(3_600_000)).toEqual([])
  expect(await scrape()).toMatch(/^meshmq_bullmq_stalled_seconds{queue="bull:mail"} (?!0$)/m)

  const { take } = manualWorker('mail', bull.options)
  const finish = async () => (await take()).moveToCompleted('sent', 'lock', false)
  for (let i = 0; i < 2; i++) {
    await stalledFor(100)
    const startMs = performance.now()
    await finish()
    expect((await stalled(0))[0]!.stalledMs).toBeLessThanOrEqual(performance.now() - startMs)
  }
  await finish()
  expect(await stalled(0)).toEqual([])
})

it('A due job that no worker promotes has been stalled since its due time, and old failures are no problem', async () => {
  const { mesh, admin, bull } = await start()
  const queue = await bull.withFailures('mail', ['old', 'new'])
  await redisAt(mesh, 'n1', { password: token }).zadd('bull:mail:failed', Date.now() - 7_200_000, '1')
  await eventually(async () => (await admin.problems()).watchedMs >= 50)
  await queue.add('send', {}, { timestamp: Date.now() - 120_000, delay: 1 })
  expect(await admin.problems({ stalledMs: 50 })).toMatchObject({
    stalledBullmqQueues: { rows: [{ overdue: 1, counts: { waiting: 0 } }] },
    failingBullmqQueues: { rows: [{ recentlyFailed: 1, counts: { failed: 2 } }] },
  })
})

it('Counts need the permission observe or read, and reasons need read', async () => {
  const { mesh, admin, bull } = await start()
  await Promise.all([bull.withFailures('mail', ['secret']), bull.withFailures('pay', ['declined'])])
  const adminOf = async (user: string, rights: object) => {
    await admin.setUser(user, { tokens: { main: `${token}-${user}` }, rights })
    return (await mesh.client('n1', { token: `${token}-${user}` })).admin
  }
  const payer = await adminOf('payer', { read: ['bull:pay:*'] })
  expect(await payer.bullmqQueues()).toMatchObject({ total: 1, queues: [{ failures: [{ reason: 'declined' }] }] })
  const observer = await adminOf('observer', { observe: true })
  const hidden = [1, 2].map(() => ({ counts: { failed: 1 }, failures: [] }))
  expect(await observer.bullmqQueues()).toMatchObject({ queues: hidden })
  expect((await observer.problems()).failingBullmqQueues).toMatchObject({ rows: hidden })
  await expect((await adminOf('sender', { write: ['#'] })).bullmqQueues()).rejects.toMatchObject({ code: 'Forbidden' })
})

it('The CLI lists the queues with escaped reasons, and keeps the output of `queue ls` in a pipe', async () => {
  const { mesh, bull } = await start()
  await bull.withFailures('mail', ['bad\x1b[2J\nline'])
  const environment = { MESHMQ_SERVERS: mesh.url('n1'), MESHMQ_TOKEN: token }
  const onTerminal = await runCli(['queue', 'ls'], { environment, terminal: 'stdout' })
  for (const { stdout } of [onTerminal, await runCli(['redis', 'bullmq'], { environment })]) {
    expect(stdout).toMatch(/^bull:mail( +0){6} +1$/m)
    expect(stdout).toContain('bull:mail:1  bad\\u001b[2J\\nline\n')
  }
  const piped = await runCli(['queue', 'ls'], { environment })
  expect(piped.stdout).not.toContain('bull')
  expect(piped.stderr).toContain('meshmq redis bullmq')
  expect(JSON.parse((await runCli(['redis', 'bullmq', 'other*', '--json'], { environment })).stdout)).toEqual([])
})
