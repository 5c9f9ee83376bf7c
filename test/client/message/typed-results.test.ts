/** The result of a job that is acknowledged in a transaction, and the result or error of each child of a parent. */
import { afterEach, beforeEach, expect, it } from 'vitest'
import { z } from 'zod'
import { type Client, type FlowMessage, PermanentError, type Queue } from '../../../client/index.ts'
import { TestMesh } from '../../../node/testing/index.ts'

let mesh: TestMesh
let client: Client
let jobs: Queue
let warnings: string[]

beforeEach(async () => {
  mesh = await TestMesh.start()
  warnings = []
  const ignore = () => {}
  const warn = (text: string) => void warnings.push(text)
  client = await mesh.connect({ logger: { debug: ignore, info: ignore, error: ignore, warn } })
  jobs = client.queue('jobs')
  await jobs.declare({ results: { ttlMs: 60_000 } })
  await client.queue('plain').declare()
})

afterEach(() => mesh.close())

/** Runs two jobs whose handler acknowledges and then returns `returned`. Resolves with the first one's id. */
async function run(queue: Queue, ack: (job: FlowMessage) => unknown, returned: unknown): Promise<string> {
  const { id } = await queue.send(1)
  await queue.send(2)
  await queue.consume(async (job) => {
    await ack(job)
    return returned
  })
  await mesh.settled()
  return id
}

const inTransaction = (job: FlowMessage) => client.transaction((tx) => tx.ack(job))

it.each<[string, (job: FlowMessage) => unknown]>([
  ['a transaction', inTransaction],
  ['a transaction that is not awaited', (job) => void inTransaction(job)],
  ['message.ack', (job) => job.ack()],
])('a value that is returned after %s gets one warning', async (_, ack) => {
  expect(await jobs.result(await run(jobs, ack, 'lost'))).toBeUndefined()
  expect(warnings).toEqual([expect.stringContaining('tx.ack(message, { result })')])
})

it('there is no warning if no result is lost', async () => {
  await run(client.queue('plain'), inTransaction, 'unused')
  const ack = async (job: FlowMessage) => {
    if (job.body === 1) return await client.transaction((tx) => tx.ack(job, { result: 'kept' }))
    const rejected = client.transaction((tx) => {
      tx.ack(job)
      tx.send('absent', 1)
    })
    return await rejected.catch(() => {})
  }
  await run(jobs, ack, 'returned')
  expect((await jobs.jobs()).map(({ result }) => result).sort()).toEqual(['kept', 'returned'])
  expect(warnings).toEqual([])
})

it('a result in place of the options of tx.ack gets a warning', async () => {
  await run(jobs, (job) => client.transaction((tx) => tx.ack(job, { file: 'a.pdf' } as never)), undefined)
  expect(warnings).toEqual([expect.stringContaining("ack has no option 'file'")])
})

it("childOutcomes gives each child's result or error", async () => {
  const children = ['good', 'fails', 'wrong', 'large', 'removed'].map((body) => ({ queue: 'plain', body }))
  const { ids } = await client.flow({ queue: jobs, body: 0, onChildFailure: 'continue', children })
  await client.queue('plain').remove(ids[5]!)
  await client.queue('plain').consume((job) => {
    if (job.body === 'fails') throw new PermanentError('no paper')
    if (job.body === 'good') return client.transaction((tx) => tx.ack(job, { result: '7' }))
    return job.body === 'large' ? 'x'.repeat(100_000) : 8
  })
  await mesh.settled()
  const { childOutcomes } = (await jobs.receive())[0] as FlowMessage
  const rejected = (code: string, text: string) => ({
    status: 'rejected',
    reason: { code, message: expect.stringContaining(text) },
  })
  const outcomes = await childOutcomes(z.string().transform(Number))
  expect(outcomes).toMatchObject([
    { status: 'fulfilled', value: 7, queue: 'plain' },
    rejected('Remote', 'was rejected'),
    rejected('Validation', 'children[2]'),
    rejected('ResultOmitted', 'not available'),
    rejected('Remote', 'was removed'),
  ])
  const causes = outcomes.map((child) => (child.status === 'rejected' ? child.reason.cause : undefined))
  expect(causes[1]).toMatchObject({
    name: 'PermanentError',
    message: 'no paper',
    stack: expect.stringContaining('typed-results'),
  })
  expect(causes[4]).toBeUndefined()
  expect(outcomes.map(({ id }) => id)).toEqual(ids.slice(1))
  expect((await childOutcomes())[2]).toMatchObject({ status: 'fulfilled', value: 8 })
})
