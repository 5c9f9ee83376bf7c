// A BullMQ flow has three levels in two queues. Each parent must run after its children, and get their values.
// In a second flow, a child that fails must fail its parent.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { FlowProducer, Queue, QueueEvents, Worker } from 'bullmq'

const { hostname: host, port } = new URL(process.env.REDIS)
const options = { connection: { host, port: Number(port) } }
const [sums, leaves] = [`sums${randomUUID()}`, `leaves${randomUUID()}`]
const [flows, events] = [new FlowProducer(options), new QueueEvents(sums, options)]
await events.waitUntilReady()
const leaf = (n, opts) => ({ name: 'leaf', queueName: leaves, data: { n }, opts })
const sum = (children) => ({ name: 'sum', queueName: sums, children })
const tens = (first) => sum(Array.from({ length: 10 }, (_, i) => leaf(first + i, { delay: i === 0 ? 300 : 0 })))

const tree = await flows.add(sum([tens(0), tens(10), tens(20)]))
assert.equal(await tree.job.getState(), 'waiting-children')
assert.equal((await tree.job.getDependenciesCount()).unprocessed, 3)
const broken = await flows.add(sum([leaf(1), leaf(-1, { failParentOnFailure: true })]))

let sumRuns = 0
async function add(job) {
  sumRuns++
  return Object.values(await job.getChildrenValues()).reduce((a, b) => a + b)
}
async function give({ data }) {
  if (data.n < 0) throw new Error('negative')
  return data.n
}
const workers = [new Worker(sums, add, options), new Worker(leaves, give, { ...options, concurrency: 8 })]
assert.equal(await tree.job.waitUntilFinished(events), 435)
await assert.rejects(broken.job.waitUntilFinished(events), /child .* failed/)
assert.equal(sumRuns, 4, 'the runs of parents')
const stored = await flows.getFlow({ id: tree.job.id, queueName: sums })
assert.deepEqual(
  stored.children.map(({ job }) => job.returnvalue).sort((a, b) => a - b),
  [45, 145, 245],
)
await Promise.all(workers.map((worker) => worker.close()))
for (const name of [sums, leaves]) await new Queue(name, options).obliterate()
console.log('passed')
process.exit(0)
