// A BullMQ job scheduler must produce one job for each interval, although it is set twice, and none after its removal.
// A job whose worker is killed must be found as stalled, and finished by another worker.
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { Queue, QueueEvents, Worker } from 'bullmq'

const { hostname: host, port } = new URL(process.env.REDIS)
const [name, options] = [process.argv[2] ?? `timed${randomUUID()}`, { connection: { host, port: Number(port) } }]
// Only the lock of the worker that gets killed is short.
const lockDuration = process.argv[2] ? 2_000 : 3_600_000
const start = (work) => new Worker(name, work, { ...options, lockDuration, stalledInterval: 500 })
if (process.argv[2]) {
  start(() => new Promise(() => process.send('running')))
  await once(process, 'disconnect')
  process.exit(0)
}
const [queue, events] = [new Queue(name, options), new QueueEvents(name, options)]
await events.waitUntilReady()

const victim = fork(process.argv[1], [name])
const job = await queue.add('stalls', {})
await once(victim, 'message')
victim.kill('SIGKILL')
const stalled = once(events, 'stalled')
const ticks = []
const worker = start(async (each) => (each.name === 'tick' ? ticks.push(each.id) : 'rescued'))
assert.equal((await stalled)[0].jobId, job.id)
assert.equal(await job.waitUntilFinished(events), 'rescued')

const startMs = Date.now()
for (let n = 0; n < 2; n++) await queue.upsertJobScheduler('clock', { every: 500 }, { name: 'tick' })
await queue.upsertJobScheduler('yearly', { pattern: '0 0 29 2 *' }, { name: 'rare' })
assert.deepEqual((await queue.getJobSchedulers()).map(({ key }) => key).sort(), ['clock', 'yearly'])
while (ticks.length < 6) await once(worker, 'completed')
await worker.close()
assert.ok(Date.now() - startMs >= 1_500, 'the ticks came too fast')
assert.equal(new Set(ticks).size, ticks.length, 'a tick ran twice')
for (const id of ['clock', 'yearly']) assert.ok(await queue.removeJobScheduler(id))
assert.deepEqual(
  [await queue.getJobSchedulers(), await queue.getDelayedCount()],
  [[], 0],
  'a removed scheduler goes on',
)
await queue.obliterate()
console.log('passed')
process.exit(0)
