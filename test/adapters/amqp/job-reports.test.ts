/** AMQP workers report on jobs, and their requeues wait for the backoff that a queue has chosen. */
import type { Channel, ConsumeMessage, Options } from 'amqplib'
import { describe, expect, it } from 'vitest'
import type { QueueOptions } from '../../../client/index.ts'
import { ForwardedDelivery } from '../../../client/raw/index.ts'
import { JobReports } from '../../../node/adapters/amqp/methods/job-reports.ts'
import { MemoryBudget } from '../../../node/base/memory-budget.ts'
import { limits } from '../../../wire/limits.ts'
import { eventually } from '../../support/eventually.ts'
import { connect, newName, openChannel, rejectionOf, sdk } from './rabbit.ts'
import { bytesOf, errorOf, HOUR_MS, inbox, json, roundTrip, transacted } from './rpc.ts'

async function scene(settings: QueueOptions = {}) {
  const [client, channel] = [await sdk(), await (await connect()).createChannel()]
  const queue = client.queue(newName())
  await queue.declare({ results: { ttlMs: HOUR_MS }, ...settings })
  const { id } = await queue.send({ pages: 2 })
  const jobs = await inbox(channel, queue.name)
  const job = await jobs.next()
  const ended = () =>
    eventually(async () => {
      const status = await queue.status(id)
      return (status.state === 'completed' || status.state === 'failed') && status
    })
  return { channel, queue, id, jobs, job, ended }
}

function report(channel: Channel, { fields }: ConsumeMessage, body: unknown, options?: Options.Publish): void {
  const bytes = body instanceof Buffer ? body : bytesOf(body)
  channel.sendToQueue(`amq.job.${fields.deliveryTag}`, bytes, { ...json, ...options })
}

describe('A report on a job', () => {
  it('shows progress at once, and the latest result with the acknowledgement', async () => {
    const { channel, queue, id, job } = await scene()
    expect(job.properties.replyTo).toBeUndefined()
    report(channel, job, { file: 'draft.pdf' })
    report(channel, job, { file: 'report.pdf' })
    report(channel, job, { page: 1 }, { type: 'progress' })
    await eventually(async () => (await queue.status(id)).progress?.page === 1)
    channel.ack(job)
    expect(await queue.result(id)).toEqual({ file: 'report.pdf' })
  })

  it.each(['ack', 'reject'] as const)('with an error fails the job at its %s', async (settle) => {
    const { channel, job, ended } = await scene()
    report(channel, job, 'no ink', { type: 'error', headers: { 'x-error-name': 'PrinterError' } })
    channel[settle](job, false)
    expect(await ended()).toMatchObject({ state: 'failed', error: 'no ink', errorName: 'PrinterError' })
  })

  it('belongs to one attempt', async () => {
    const { channel, jobs, job, ended } = await scene()
    report(channel, job, 'no ink', { type: 'error' })
    channel.nack(job)
    const second = await jobs.next()
    report(channel, second, 'of the second attempt')
    channel.nack(second)
    channel.ack(await jobs.next())
    const { state, attempt, result } = await ended()
    expect([state, attempt, result]).toEqual(['completed', 3, undefined])
  })

  it.each([
    ['that does not match its type stays bytes', Buffer.from('{no'), { result: Buffer.from('{no') }],
    ['that is too large is omitted', bytesOf('a'.repeat(limits.resultBytesMax)), { omitted: 'too-large' }],
  ])('%s, and the job completes', async (_, body, expected) => {
    const { channel, job, ended } = await scene()
    report(channel, job, body)
    channel.ack(job)
    expect(await ended()).toMatchObject({ state: 'completed', ...expected })
  })

  it('is confirmed, also for a queue that keeps no results', async () => {
    const [channel, name] = [await openChannel(), newName()]
    await channel.assertQueue(name)
    channel.sendToQueue(name, bytesOf(1))
    const job = await (await inbox(channel, name)).next()
    for (const type of ['progress', 'result']) report(channel, job, 1, { type })
    await expect(channel.waitForConfirms()).resolves.toBeDefined()
  })

  it.each(['1', '0x1', ''])("closes the channel if '%s' is the tag of no unsettled job", async (tag) => {
    const rejection = await rejectionOf((channel) => channel.sendToQueue(`amq.job.${tag}`, bytesOf(1)))
    expect(rejection).toMatchObject({ code: 406, message: expect.stringContaining('unknown delivery tag') })
  })
})

describe('In a transaction', () => {
  it('a result counts at the commit, also after the acknowledgement, and a rollback drops an error', async () => {
    const { channel, queue, id, job } = await scene()
    const tx = await transacted(channel)
    report(channel, job, 'no ink', { type: 'error' })
    channel.ack(job)
    await tx.rollback()
    channel.ack(job)
    report(channel, job, 'printed')
    await roundTrip(channel)
    expect((await queue.status(id)).state).toBe('running')
    await tx.commit()
    expect(await queue.status(id)).toMatchObject({ state: 'completed', result: 'printed' })
  })

  it('an acknowledgement after an error fails the job', async () => {
    const { channel, queue, id, job } = await scene()
    const tx = await transacted(channel)
    report(channel, job, 'no ink', { type: 'error' })
    channel.ack(job)
    await tx.commit()
    expect(await queue.status(id)).toMatchObject({ state: 'failed', error: 'no ink' })
  })
})

it('a report that is committed after its job was settled takes no memory', () => {
  const budget = new MemoryBudget(2 ** 20)
  const reports = new JobReports(budget)
  const publication = { content: { body: bytesOf('printed') }, properties: json } as never
  const job = new ForwardedDelivery({ delivery: 1, keepsResults: true } as never, undefined as never)
  reports.keep(job, publication)
  expect(budget.bytes).toBeGreaterThan(0)
  job.markSettled()
  reports.forget(job)
  reports.keep(job, publication)
  expect(budget.bytes).toBe(0)
})

it('a result for a queue that keeps none takes no memory, as in the SDK', () => {
  const budget = new MemoryBudget(2 ** 20)
  const job = new ForwardedDelivery({ delivery: 1 } as never, undefined as never)
  new JobReports(budget).keep(job, { content: { body: bytesOf('printed') }, properties: json } as never)
  expect(budget.bytes).toBe(0)
})

describe('A requeued job', () => {
  const slow = { retry: { initialMs: HOUR_MS } }

  it.each(['nack', 'reject'] as const)("waits for the queue's retry after a %s", async (settle) => {
    const { channel, queue, id, job } = await scene(slow)
    channel[settle](job)
    await eventually(async () => (await queue.status(id)).state !== 'running')
    expect(await queue.stats({ consistent: true })).toMatchObject({ delayed: 1, ready: 0 })
  })

  it.each<[string, QueueOptions, (channel: Channel, job: ConsumeMessage) => unknown]>([
    ['a nack in a queue with only maxAttempts', { maxAttempts: 5 }, (channel, job) => channel.nack(job)],
    ['recover', slow, (channel) => channel.recover()],
    ['the close of its channel', slow, (channel) => channel.close()],
  ])('does not wait after %s', async (_, settings, act) => {
    const { channel, queue, jobs, job } = await scene(settings)
    await channel.cancel(jobs.consumerTag)
    await act(channel, job)
    const stats = await eventually(async () => {
      const each = await queue.stats({ consistent: true })
      return each.ready + each.delayed === 1 && each
    })
    expect(stats).toMatchObject({ ready: 1, delayed: 0 })
  })
})

it('a job that has completed without a value has that status, whatever the schema of its results', async () => {
  const { channel, queue, id, job, ended } = await scene()
  channel.ack(job)
  await ended()
  const validate = () => ({ issues: [{ message: 'expected a score' }] })
  const typed = queue.returning({ '~standard': { version: 1, vendor: 'test', validate } })
  expect((await typed.status(id)).state).toBe('completed')
  expect((await errorOf(typed.result(id))).code).toBe('Validation')
})
