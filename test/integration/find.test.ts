/** Tests that a message is found by its id, wherever it is. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { startInMemory } from '../support/in-memory.ts'
import { LoopbackMesh } from './mesh.ts'

it('A message is found in every queue that has it, in flight, delayed and as a dead letter, also after a restart', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const client = await mesh.clientOf(undefined, { name: 'worker', logger: false })
  const [first, second] = [client.queue('first'), client.queue('second')]
  for (const queue of [first, second]) {
    await queue.declare()
    await queue.bind('orders')
  }
  const { id } = await client.publish('orders', 'book')
  const copiesOf = async (sought: string) => {
    const { state, copies } = await client.find(sought)
    expect(state).toBe(copies.length > 0 ? 'queued' : 'gone')
    return [...copies].sort((a, b) => (a.queue < b.queue ? -1 : 1))
  }
  const waiting = { state: 'waiting', attempt: 1, isDeadLetter: false }
  expect(await copiesOf(id)).toMatchObject([
    { queue: 'first', ...waiting },
    { queue: 'second', ...waiting },
  ])
  expect(await client.find(id)).toMatchObject({ topic: 'orders', timestamp: expect.any(Date) })

  const [held] = await first.receive()
  expect(held!.id).toBe(id)
  // However long the restart takes, the message stays with its consumer.
  await held!.extend(600_000)
  const [bad] = await second.receive()
  await bad!.reject({ error: 'no price' })
  const { id: later } = await client.publish('orders', 'pen', { delayMs: 600_000 })
  const dueMs = Date.now() + 900_000
  const { id: scheduled } = await second.send('ink', { deliverAt: new Date(dueMs) })
  const expectAll = async () => {
    expect(await copiesOf(id)).toMatchObject([
      { queue: 'first', state: 'held', attempt: 1, client: 'worker', node: 'n1', since: expect.any(Date) },
      {
        queue: 'meshmq.dead-letters',
        state: 'waiting',
        isDeadLetter: true,
        deadLetters: [{ queue: 'second', reason: 'rejected', error: 'no price' }],
      },
    ])
    expect(await copiesOf(later)).toMatchObject([
      { queue: 'first', state: 'delayed' },
      { queue: 'second', state: 'delayed' },
    ])
    const [copy] = await copiesOf(scheduled)
    expect(copy).toMatchObject({ queue: 'second', state: 'delayed' })
    expect(Math.abs(copy!.until!.getTime() - dueMs)).toBeLessThan(120_000)
  }
  await expectAll()
  await mesh.stopNode('n1')
  await mesh.startNode('n1')
  await mesh.ready()
  await expectAll()

  await held!.ack()
  expect(await copiesOf(id)).toHaveLength(1)
  await client.queue('meshmq.dead-letters').purge()
  expect(await copiesOf(id)).toEqual([])
})

it('A message that is gone is distinguished from one that was never published, and a wrong id is refused', async () => {
  const mesh = await startInMemory()
  const client = await mesh.connect()
  const { id } = await client.publish('nobody', 1, { requireQueue: false })
  expect(await client.find(id)).toMatchObject({ state: 'gone', copies: [], topic: 'nobody' })
  const [, prefix, session, sequence] = /^(.*-)(\d+)-(\d+)$/.exec(id)!
  const find = (number: number, ofSession = Number(session)) => client.find(`${prefix}${ofSession}-${number}`)
  expect(await find(Number(sequence) + 1000)).toEqual({ state: 'unpublished', copies: [] })
  expect(await find(1, 2 ** 50)).toEqual({ state: 'unpublished', copies: [] })
  expect(await find(1, 4096)).toEqual({ state: 'unknown', copies: [] })
  for (const wrong of ['', 'reply-3', `other-${id}`, '1-2', 7]) {
    await expect(client.find(wrong as string)).rejects.toMatchObject({ code: 'Validation' })
  }
  await expect(client.find(id, { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'Aborted' })
})

it('Messages with keys and priorities are found, and those that failed', async () => {
  const mesh = await startInMemory()
  const client = await mesh.connect()
  const jobs = client.queue('jobs')
  await jobs.declare()
  const first = await jobs.send('first', { key: 'k' })
  const second = await jobs.send('second', { key: 'k' })
  const urgent = await jobs.send('urgent', { priority: 9 })
  const taken = await jobs.receive({ max: 3 })
  expect(taken.map(({ body }) => body)).toEqual(['urgent', 'first'])
  await taken[0]!.nack({ delayMs: 0 })
  await taken[1]!.nack({ delayMs: 600_000 })
  const copyOf = async (id: string) => (await client.find(id)).copies[0]
  expect(await copyOf(urgent.id)).toMatchObject({ state: 'waiting', attempt: 2 })
  expect(await copyOf(first.id)).toMatchObject({ state: 'delayed', attempt: 2, until: expect.any(Date) })
  expect(await copyOf(second.id)).toMatchObject({ state: 'waiting', attempt: 1 })
})
