/** Real queues and workers of BullMQ on a test's node. They are closed after the test. */
import { type Processor, Queue, type QueueOptions, Worker } from 'bullmq'
import type { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'

export function bullmqAt(mesh: LoopbackMesh, login: { password?: string; db?: number } = {}, prefix = 'bull') {
  const connection = { host: '127.0.0.1', port: mesh.node('n1').adapterPorts.redis!, ...login }
  const options: QueueOptions = { connection, prefix }
  const queue = (name: string) => closeAfterTest(new Queue(name, options))
  const worker = (name: string, work: Processor) => closeAfterTest(new Worker(name, work, { connection, prefix }))
  return {
    options,
    queue,
    worker,
    /** Returns a queue without a worker, in which one job has failed for each reason, in this order. */
    async withFailures(name: string, reasons: readonly string[]): Promise<Queue> {
      const failing = queue(name)
      await failing.addBulk(reasons.map((reason) => ({ name: 'send', data: { reason } })))
      const running = worker(name, ({ data }) => Promise.reject(new Error(data.reason)))
      await eventually(async () => (await failing.getFailedCount()) === reasons.length)
      await running.close()
      return failing
    },
  }
}
