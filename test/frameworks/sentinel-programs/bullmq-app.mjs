// BullMQ with the sentinel options of ioredis.
import { createInterface } from 'node:readline'
import { Queue, QueueEvents, Worker } from 'bullmq'

const sentinels = process.env.SENTINELS.split(',').map((port) => ({ host: '127.0.0.1', port: Number(port) }))
const options = { connection: { sentinels, name: 'mymaster' } }
const [queue, events] = [new Queue('squares', options), new QueueEvents('squares', { ...options, lastEventId: '0' })]
const worker = new Worker('squares', async ({ data }) => data.n * data.n, options)
for (const each of [queue, events, worker]) each.on('error', () => {})

for await (const line of createInterface(process.stdin)) {
  const jobs = await queue.addBulk(JSON.parse(line).map((n) => ({ name: 'square', data: { n } })))
  console.log(JSON.stringify(await Promise.all(jobs.map((job) => job.waitUntilFinished(events)))))
}
process.exit(0)
