import { beforeAll, expect, it, vi } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { Held } from '../support/held.ts'
import { HANG_MS, startCluster } from './for-test.ts'
import { packMeshmq } from './packed.ts'
import type { ProcessCluster } from './process-cluster.ts'

vi.setConfig({ testTimeout: HANG_MS })
beforeAll(packMeshmq, 200_000)

async function client(servers: string[]): Promise<Client> {
  return closeAfterTest(await connect({ servers, logger: false }))
}

function startWithLongGrace(): Promise<ProcessCluster> {
  // After this time a client's messages go to other consumers. On a busy machine the defaults are too short.
  return startCluster({ detachGraceMs: 60_000, nodeGraceMs: 60_000 })
}

async function killAndStartAll(running: ProcessCluster): Promise<void> {
  await Promise.all(running.nodes.map((node) => node.kill()))
  for (const node of running.nodes) node.start()
  await running.ready()
}

it('keeps keys, priorities, rates and the active consumer after kill -9 of all three nodes at once', async () => {
  const running = await startWithLongGrace()
  const { urls } = running
  const [publisher, worker, standby] = await Promise.all([urls, urls, urls].map(client))
  const perMs = 8_000
  await publisher!.queue('keys').declare()
  await publisher!.queue('priorities').declare()
  await publisher!.queue('rate').declare({ rate: { count: 2, perMs } })
  await publisher!.queue('ledger').declare({ singleActive: true })

  for (const body of ['first', 'second']) await publisher!.queue('keys').send(body, { key: 'acme' })
  for (const priority of [0, 9, 4]) await publisher!.queue('priorities').send(priority, { priority })
  for (const body of [1, 2, 3]) await publisher!.queue('rate').send(body)
  const [keyed, others, active, waiting] = [new Held(), new Held(), new Held(), new Held()]
  const rated: number[] = []
  await worker!.queue('keys').consume(keyed.handler)
  await standby!.queue('keys').consume(others.handler)
  await worker!.queue('rate').consume(() => void rated.push(performance.now()))
  await worker!.queue('ledger').consume(active.handler)
  await standby!.queue('ledger').consume(waiting.handler)
  await publisher!.queue('ledger').send('opened')
  const before = () => keyed.messages.length + others.messages.length + active.messages.length + rated.length
  await eventually(() => before() === 4, { what: 'the first messages are in flight' })

  await killAndStartAll(running)

  await publisher!.queue('keys').send('another key', { key: 'other' })
  await publisher!.queue('ledger').send('closed')
  await eventually(() => [...keyed.bodies, ...others.bodies].includes('another key'), { what: 'other keys go on' })
  // A client that found no node reconnects after a backoff, which grows while the nodes start.
  const back = { what: 'the consumer is still the active one' }
  await eventually(() => active.bodies.includes('closed') || waiting.messages.length > 0, back)
  expect([...keyed.bodies, ...others.bodies]).not.toContain('second')
  expect(waiting.messages).toEqual([])
  expect(new Set(active.messages.map(({ fencingToken }) => fencingToken)).size).toBe(1)
  const urgentFirst = await publisher!.queue('priorities').receive({ max: 3, waitMs: 5_000 })
  expect(urgentFirst.map(({ priority }) => priority)).toEqual([9, 4, 0])

  const holder = keyed.bodies.includes('first') ? keyed : others
  holder.finish(holder.bodies.indexOf('first'))
  await eventually(() => [...keyed.bodies, ...others.bodies].includes('second'), { what: 'the key goes on' })
  await eventually(() => rated.length === 3, { withinMs: 2 * perMs, what: 'the rate allows the next message' })
  expect(rated[2]! - rated[0]!).toBeGreaterThan(perMs - 100)
  await running.agreedState()
})

it('keeps failures, dead letters, times, limits and ids after kill -9 of all three nodes at once', async () => {
  const running = await startWithLongGrace()
  const program = await client(running.urls)
  const queue = (name: string) => program.queue(name)
  const next = async (name: string) => (await queue(name).receive({ waitMs: 20_000 }))[0]!
  const hourMs = 3_600_000
  for (const name of ['dead', 'expired', 'dropped', 'later', 'once']) await queue(name).declare()
  await queue('jobs').declare({ maxAttempts: 2, retry: { initialMs: 100 }, deadLetter: 'dead' })
  await queue('brief').declare({ ttlMs: hourMs, deadLetter: 'expired' })
  await queue('newest').declare({ maxLength: 1, overflow: 'drop-oldest', deadLetter: 'dropped' })
  await queue('small').declare({ maxBytes: 1_500, overflow: 'reject' })
  await queue('full').declare({ maxLength: 100, overflow: 'reject' })
  await program.admin.setQueues('full', { maxLength: 1 })

  for (const body of ['rejected', 'fails twice']) await queue('jobs').send(body)
  await (await next('jobs')).reject()
  await (await next('jobs')).nack()
  for (const name of ['newest', 'small', 'full']) await queue(name).send('x'.repeat(1_000))
  const first = await queue('once').send('order', { dedupId: 'order-1' })
  await queue('later').send('in an hour', { delayMs: hourMs })
  await queue('later').send('at the next hour', { deliverAt: Date.now() + hourMs })
  await queue('later').send('soon', { delayMs: 2_000 })
  await queue('brief').send('stays')
  await queue('brief').send('expires', { ttlMs: 2_000 })

  await killAndStartAll(running)

  expect(await queue('once').send('order', { dedupId: 'order-1' })).toMatchObject({ id: first.id, duplicate: true })
  const failing = await next('jobs')
  expect([failing.body, failing.attempt]).toEqual(['fails twice', 2])
  await failing.nack()
  const dead = await queue('dead').peek({ max: 10 })
  expect(dead.map(({ deadLetters }) => deadLetters[0]!.reason)).toEqual(['rejected', 'failed'])
  expect(await queue('dead').redrive()).toBe(2)
  for (const name of ['small', 'full']) {
    await expect(queue(name).send('x'.repeat(1_000))).rejects.toMatchObject({ code: 'QueueFull' })
  }
  await queue('newest').send('newer')
  expect((await next('dropped')).deadLetters).toMatchObject([{ queue: 'newest', reason: 'length' }])
  expect((await next('expired')).body).toBe('expires')
  expect((await next('later')).body).toBe('soon')
  const stats = await Promise.all(
    ['jobs', 'brief', 'later', 'once'].map((name) => queue(name).stats({ consistent: true })),
  )
  expect(stats).toMatchObject([{ ready: 2 }, { ready: 1 }, { ready: 0, delayed: 2 }, { ready: 1 }])
  await running.agreedState()
})
