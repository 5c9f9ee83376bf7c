// A BullMQ application adds 300 jobs, and others with a priority, a delay and retries. Three workers share them.
// Each must run as often as it should, QueueEvents must report the results, and the counts must be right.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { Queue, QueueEvents, Worker } from 'bullmq'

const { hostname: host, port } = new URL(process.env.REDIS)
const [name, options] = [`jobs${randomUUID()}`, { connection: { host, port: Number(port) } }]
const [queue, events] = [new Queue(name, options), new QueueEvents(name, options)]
await events.waitUntilReady()
const runs = []
async function work(job) {
  runs.push(job.name)
  if (job.attemptsMade < (job.data.failures ?? 0)) throw new Error('not yet')
  if (job.name === 'retried') await Promise.all([job.updateProgress(50), job.log('half')])
  return job.name === 'delayed' ? Date.now() - job.timestamp : job.data.n
}
const start = (concurrency) => new Worker(name, work, { ...options, concurrency })
events.setMaxListeners(0)
queue.setMaxListeners(0)
const resultsOf = (jobs) =>
  Promise.all(jobs.map((job) => job.waitUntilFinished(events).catch((error) => error.message)))

const ranked = await queue.addBulk(
  [30, 10, 20].map((priority) => ({ name: `p${priority}`, data: {}, opts: { priority } })),
)
const workers = [start(1)]
await resultsOf(ranked)
assert.deepEqual(runs, ['p10', 'p20', 'p30'])

workers.push(start(10), start(10))
const numbers = Array.from({ length: 300 }, (_, n) => n)
const plain = await queue.addBulk(numbers.map((n) => ({ name: `n${n}`, data: { n, text: 'grüße ✓' } })))
const retried = await queue.add(
  'retried',
  { n: 7, failures: 2 },
  { attempts: 3, backoff: { type: 'fixed', delay: 100 } },
)
const failed = await queue.add('failed', { failures: 9 }, { attempts: 2 })
const delayed = await queue.add('delayed', {}, { delay: 1_000 })
assert.deepEqual(await resultsOf([...plain, retried, failed]), [...numbers, 7, 'not yet'])
assert.ok((await resultsOf([delayed]))[0] >= 1_000, 'the delayed job ran early')
assert.equal(runs.length, 3 + 300 + 3 + 2 + 1, 'the number of runs')
assert.deepEqual(await queue.getJobLogs(retried.id), { logs: ['half'], count: 1 })
assert.equal((await queue.getJob(plain[0].id)).data.text, 'grüße ✓')
const counts = await queue.getJobCounts('completed', 'failed', 'active', 'delayed')
assert.deepEqual(counts, { completed: 305, failed: 1, active: 0, delayed: 0 })
await Promise.all(workers.map((worker) => worker.close()))
await queue.obliterate()
assert.equal(await queue.getJob(retried.id), undefined)
console.log('passed')
process.exit(0)
