/** Jobs through the built SDK. */
import { loadSdk } from '../clients/meshmq.ts'
import { CONCURRENCY, type JobBody, type JobQueue, type JobQueueOptions, sum } from './job-queue.ts'

export async function openQueue({ address, name, keepsResults, onHandled }: JobQueueOptions): Promise<JobQueue> {
  const { connect } = await loadSdk()
  const servers = `ws://${address}`
  const [producer, worker] = await Promise.all([connect({ servers }), connect({ servers })])
  const queue = producer.queue<JobBody>(name)
  await queue.declare(keepsResults ? { results: { ttlMs: 3_600_000 } } : {})
  await worker.queue<JobBody>(name).consume(
    async (message) => {
      const result = message.body.isParent ? sum((await message.childResults()) as number[]) : message.body.number
      onHandled(result)
      return result
    },
    { concurrency: CONCURRENCY },
  )
  const add = async (bodies: readonly JobBody[]): Promise<string[]> => {
    const results = await queue.sendBatch(bodies.map((body) => ({ body })))
    return results.map(({ id }) => id!)
  }
  const jobOf = (body: JobBody) => ({ queue: name, body })
  return {
    add,
    run: async (bodies) =>
      Promise.all((await add(bodies)).map((id) => queue.result<number>(id, { timeoutMs: 60_000 }))),
    addTree: (parent, children) => producer.flow({ ...jobOf(parent), children: children.map(jobOf) }),
    drain: () => worker.drain(),
    async close() {
      await worker.close()
      await queue.delete().finally(() => producer.close())
    },
  }
}
