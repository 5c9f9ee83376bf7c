/** Tests settings of queues from end to end: one client declares them, and they apply to the consumers of others. */
import { describe, expect, it } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { startInMemory } from '../support/in-memory.ts'
import { LoopbackMesh } from './mesh.ts'

const SHORT_MS = 300

describe('the visibility timeout of a queue', () => {
  it('applies to consumers and receives that set none, even after a restart of the whole cluster', async () => {
    const mesh = closeAfterTest(await LoopbackMesh.start())
    const client = await mesh.clientOf()
    await client.queue('jobs').declare({ visibilityTimeoutMs: SHORT_MS })
    await client.queue('jobs').bind('jobs.*')
    await mesh.restart()
    await client.publish('jobs.made', 1)
    const holder = await mesh.client('n1')
    const [held] = await holder.queue('jobs').receive({ waitMs: 5_000, autoExtend: false })
    expect(held?.attempt).toBe(1)
    // The client sends nothing more for this message, so it is redelivered long before the default of 30 s.
    const [again] = await client.queue('jobs').receive({ waitMs: 10_000 })
    expect(again?.attempt).toBe(2)
    await again!.ack()
    expect(await client.queue('jobs').stats()).toMatchObject({ visibilityTimeoutMs: SHORT_MS })
  })

  it('is changed by a new declaration, which leaves all other settings as they are', async () => {
    const mesh = await startInMemory()
    const client = await mesh.connect()
    const jobs = client.queue('jobs')
    await jobs.declare({ durable: false, visibilityTimeoutMs: 1_000 })
    await jobs.declare({ visibilityTimeoutMs: 2_000 })
    expect(await jobs.stats()).toMatchObject({ durable: false, visibilityTimeoutMs: 2_000 })
    await expect(jobs.declare({ durable: true, visibilityTimeoutMs: 3_000 })).rejects.toMatchObject({
      code: 'Precondition',
      message: "the queue 'jobs' has durable: false, which cannot become true",
    })
    expect(await jobs.stats()).toMatchObject({ visibilityTimeoutMs: 2_000 })
    await expect(jobs.declare({ visibilityTimeoutMs: 0.5 })).rejects.toMatchObject({ code: 'Validation' })
  })
})
