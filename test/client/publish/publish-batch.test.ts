import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { topic } from '../../../client/index.ts'
import { failedBatch } from '../../support/batch-results.ts'
import { connected, watched } from '../support/scene.ts'

const messages = (count: number) => Array.from({ length: count }, (_, i) => ({ topic: 'a.b', body: i }))

describe('a batch', () => {
  it('gives one result for each message, in order, and stores the others if some fail', async () => {
    const { node, clock, client } = await connected({}, (node) => {
      node.auto.confirm = true
    })
    const count = topic('counts', z.number())
    const published = client.publishBatch([
      { topic: 'a', body: 1, headers: { tenant: 'acme' } },
      { topic: 'a..b', body: 2 },
      { topic: count, body: 3 },
      { topic: count, body: 'x' as never },
      { topic: 'a', body: () => {} },
      { topic: 'a', body: 6, ...({ ttl: 5 } as object) },
    ])
    published.catch(() => {})
    await clock.settle()
    await expect(published).rejects.toMatchObject({ code: 'Validation', outcome: 'unknown' })
    const validation = { error: expect.objectContaining({ code: 'Validation', outcome: 'not-applied' }) }
    const [first, third] = [{ id: '0-4096-1' }, { id: '0-4096-2' }]
    expect(await failedBatch(published)).toEqual([first, validation, third, validation, validation, validation])
    expect(node.publishes).toMatchObject([{ topics: ['a', 'counts'], bodies: [1, 3] }])
  })

  it('that is larger than the buffer waits for space, and leaves space for other calls', async () => {
    const { node, clock, client } = await connected({ maxBufferedBytes: 10_000 })
    const batch = watched(client.publishBatch(messages(100)))
    await clock.settle()
    expect(node.publishes.flatMap(({ bodies }) => bodies)).toHaveLength(20)
    const other = watched(client.publish('other', 0))
    await clock.settle()
    expect(other.isSettled).toBe(false)
    node.auto.confirm = true
    node.socket.confirm(21)
    await clock.settle()
    expect(batch.value).toHaveLength(100)
    expect(batch.value!.filter(({ error }) => error !== undefined)).toEqual([])
    const arrived = node.publishes.flatMap(({ bodies, topics }) => bodies.filter((_, i) => topics[i] === 'a.b'))
    expect(arrived).toEqual(messages(100).map(({ body }) => body))
  })

  it('that gets no buffer space fails the rest at its deadline, and at once when it is aborted', async () => {
    const { clock, client } = await connected({ maxBufferedBytes: 10_000, publishTimeoutMs: 500 })
    const controller = new AbortController()
    const aborted = watched(failedBatch(client.publishBatch(messages(30), { signal: controller.signal })))
    const late = watched(failedBatch(client.publishBatch(messages(3), { timeoutMs: 100 })))
    await clock.settle()
    controller.abort()
    await clock.settle()
    const outcomes = aborted.value!.map(({ error }) => [error?.code, error?.outcome])
    expect(outcomes.slice(0, 20)).toEqual(Array(20).fill(['Aborted', 'unknown']))
    expect(outcomes.slice(20)).toEqual(Array(10).fill(['Aborted', 'not-applied']))
    await clock.advance(100)
    expect(late.value!.map(({ error }) => error?.code)).toEqual(Array(3).fill('Overloaded'))
  })

  it('is waited for by close', async () => {
    const { clock, client } = await connected({ maxBufferedBytes: 10_000 }, (node) => {
      node.auto.confirm = true
    })
    const batch = watched(client.publishBatch(messages(100)))
    const closed = client.close()
    await clock.settle()
    await closed
    expect(batch.value!.filter(({ error }) => error !== undefined)).toEqual([])
  })

  it('has bodies of the type of their topics', async () => {
    const { clock, client } = await connected({}, (node) => {
      node.auto.confirm = true
    })
    const count = topic<number>('counts')
    const published = Promise.all([
      // @ts-expect-error: this topic takes numbers
      client.publishBatch([{ topic: 'a', body: 'x' }, { topic: count, body: 'x' }]), // biome-ignore format: one line
      // @ts-expect-error: this topic takes numbers
      client.publishBatch(['x'].map((body) => ({ topic: count, body }))),
      client.publishBatch([1].map((body) => ({ topic: count, body }))),
    ])
    await clock.settle()
    expect((await published).flat()).toHaveLength(4)
  })

  it('rejects arguments that are not a batch', async () => {
    const { client } = await connected()
    await expect(client.publishBatch('a' as never)).rejects.toThrow('publishBatch takes a list of messages')
    await expect(client.publishBatch([], { max: 1 } as never)).rejects.toThrow("publishBatch has no option 'max'")
    expect(await client.publishBatch([])).toEqual([])
  })
})
