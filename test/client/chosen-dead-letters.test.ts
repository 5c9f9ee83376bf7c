/** Dead letters are grouped by error, and an action covers only those that have the error when it takes effect. */
import { expect, it, onTestFinished } from 'vitest'
import { deadLetterRefOf, type Step, stepsToDelete, stepsToRedrive } from '../../client/chosen-dead-letters.ts'
import type { Client, Queue } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'
import { errorMatcher, groupByError } from '../../wire/model/management/error-groups.ts'
import { DEAD_LETTERS as queue } from '../../wire/model/names.ts'
import { Cluster } from '../streams/support/cluster.ts'
import { Random } from '../support/random.ts'
import { SimulatedClient } from '../system/client.ts'

const read = async (client: Client) =>
  (await client.queue(queue).list({ max: 100 })).messages.map((message) => deadLetterRefOf({ queue, message }))

async function run(steps: Promise<Step[]>): Promise<number> {
  let count = 0
  for (const step of await steps) count += await step()
  return count
}

async function reject(jobs: Queue, error: string): Promise<void> {
  for (const message of await jobs.receive({ waitMs: 0 })) await message.reject({ error })
}

const actions = {
  deletion: (client: Client, letters: Awaited<ReturnType<typeof read>>) => stepsToDelete(client, letters, () => {}),
  redrive: (client: Client, letters: Awaited<ReturnType<typeof read>>) =>
    stepsToRedrive(client, letters, { to: 'other' }),
}

it.each(['deletion', 'redrive'] as const)(
  'a %s spares a message that gets another error at any moment of it',
  async (action) => {
    const cluster = await Cluster.start({ nodes: 1 })
    const { client } = cluster
    const process = new SimulatedClient('operator', cluster.network, new Random(2), 0)
    const operator = await cluster.run(process.connect({ servers: [cluster.leader.id] }))
    const jobs = client.queue('jobs')
    await cluster.run(Promise.all([jobs.declare(), client.queue('other').declare()]))
    // The operator's process stands still after more and more events, until its action comes first.
    for (let events = 0, hasChanged = true; hasChanged; events++) {
      await cluster.run(jobs.send(0).then(() => reject(jobs, 'old')))
      const acting = run(actions[action](operator, await cluster.run(read(client))))
      await cluster.steps(events)
      process.host.clock.pause()
      await cluster.pass(100)
      hasChanged = (await cluster.run(jobs.redrive({ own: true }))) === 1
      if (hasChanged) await cluster.run(reject(jobs, 'new'))
      process.host.clock.resume()
      expect([events, await cluster.run(acting)]).toEqual([events, hasChanged ? 0 : 1])
      expect((await cluster.run(read(client))).map(({ error }) => error)).toEqual(hasChanged ? ['new'] : [])
      expect(hasChanged ? events < 100 : events > 2).toBe(true)
      await cluster.run(client.queue(queue).purge())
    }
  },
)

it('a parent in a flow is deleted only if no other job goes with it', async () => {
  const mesh = await TestMesh.start()
  onTestFinished(() => mesh.close())
  const client = await mesh.connect()
  for (const name of ['ship', 'pack', 'charge']) await client.queue(name).declare()
  const pack = { queue: 'pack', body: 1, children: [{ queue: 'charge', body: 1 }] }
  await client.flow({ queue: 'ship', body: 1, children: [pack] })
  await reject(client.queue('charge'), 'declined')
  await client.flow({ ...pack, onChildFailure: 'continue' })
  await reject(client.queue('charge'), 'declined')
  await reject(client.queue('pack'), 'no box')
  const all = await read(client)
  const parents = all.filter(({ error }) => error !== 'declined')
  let kept = 0
  expect([await run(stepsToDelete(client, parents, () => kept++)), kept]).toEqual([0, 3])
  expect(await read(client)).toEqual(all)
  expect([await run(stepsToDelete(client, all.toReversed(), () => kept++)), kept]).toEqual([5, 3])
})

const rowsOf = (count: number, errorOf: (n: number) => string) =>
  groupByError(Array.from({ length: count }, (_, n) => ({ error: errorOf(n) }))).map(({ error, items }) => [
    error,
    items.length,
  ])

it('a group masks only the words that vary from message to message', () => {
  expect(rowsOf(300, (n) => `order a-${n}: S3 answered ${n < 180 ? 503 : 402}`)).toEqual([
    ['order #: S3 answered 503', 180],
    ['order #: S3 answered 402', 120],
  ])
  expect(rowsOf(300, (n) => `order ${n} got ${400 + (n % 15)}`)).toHaveLength(15)
  expect(rowsOf(10, (n) => `HTTP ${500 + n}`)).toHaveLength(10)
  expect(rowsOf(40, (n) => `${'long '.repeat(100)}${n % 2 ? 'a' : 'b'}`)).toHaveLength(2)
})

it("a text finds the errors that contain it, and a group's text finds that group", () => {
  const finds = (text: string, error?: string) => errorMatcher(text)({ reason: 'expired', error })
  for (const error of ['order #17: got 503', 'Order #a-9: got 503'])
    expect(finds('order ##: got 503', error)).toBe(true)
  for (const error of ['order 17: got 402', 'order none: got 503', 'order 17: got 5030', 'an order 17: got 503'])
    expect(finds('order #: got 503', error)).toBe(false)
  expect([finds('DER #1', 'order #17'), finds('der #', 'order 17')]).toEqual([true, false])
  expect([finds('(expired, without an error)'), finds('error')]).toEqual([true, false])
})
