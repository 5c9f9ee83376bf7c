/** Jobs through BullMQ. */
import { FlowProducer, Queue, QueueEvents, Worker } from 'bullmq'
import { CONCURRENCY, type JobBody, type JobQueue, type JobQueueOptions, sum } from './job-queue.ts'

export async function openQueue({ address, name, keepsResults, onHandled }: JobQueueOptions): Promise<JobQueue> {
  const { hostname: host, port } = new URL(`redis://${address}`)
  const connection = { host, port: Number(port) }
  const queue = new Queue<JobBody, number>(name, { connection }).setMaxListeners(0)
  const flows = new FlowProducer({ connection })
  const events = keepsResults ? new QueueEvents(name, { connection, lastEventId: '0' }) : undefined
  const worker = new Worker<JobBody, number>(
    name,
    async (job) => {
      const result = job.data.isParent ? sum(Object.values(await job.getChildrenValues<number>())) : job.data.number
      onHandled(result)
      return result
    },
    { connection, concurrency: CONCURRENCY },
  )
  await Promise.all([queue, flows, events, worker].map((each) => each?.waitUntilReady()))
  const jobOf = (data: JobBody) => ({ name: 'job', queueName: name, data, opts: { removeOnComplete: !keepsResults } })
  const add = (bodies: readonly JobBody[]) => queue.addBulk(bodies.map(jobOf))
  return {
    add,
    run: async (bodies) => Promise.all((await add(bodies)).map((job) => job.waitUntilFinished(events!, 60_000))),
    addTree: (parent, children) => flows.add({ ...jobOf(parent), children: children.map(jobOf) }),
    // Closing the worker would also wait for its connections.
    async drain() {
      while ((await queue.getActiveCount()) > 0);
    },
    async close() {
      await Promise.all([flows, events, worker].map((each) => each?.close()))
      await queue.obliterate({ force: true }).finally(() => queue.close())
    },
  }
}
