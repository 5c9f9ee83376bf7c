/** Single messages and schedules on real nodes: across nodes, through failovers and restarts, and with permissions. */
import { expect, it } from 'vitest'
import type { Client, Message } from '../../client/index.ts'
import { restoreNode } from '../../node/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { Held } from '../support/held.ts'
import { LoopbackMesh } from './mesh.ts'

const quiet = { logger: false } as const
const tokenOf = (user: string) => `the-long-token-of-${user}`

it('An operator on one node cancels, promotes and retries the jobs of a worker on another, and a restart keeps that', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const [worker, operator] = [await mesh.client('n1', quiet), await mesh.client('n2', quiet)]
  const [jobs, dead] = [operator.queue('jobs'), operator.queue('meshmq.dead-letters')]
  await jobs.declare({ maxAttempts: 1 })
  const held = new Held()
  const subscription = await worker.queue('jobs').consume(held.handler)
  const later = { delayMs: 600_000 }
  const batch = [
    { body: 'runs' },
    { body: 'fails' },
    ...['cancelled', 'promoted', 'stays'].map((body) => ({ body, ...later })),
  ]
  const [runs, fails, cancelled, promoted] = (await jobs.sendBatch(batch)).map(({ id }) => id!)
  await eventually(() => held.messages.length === 2)
  expect(await jobs.remove(runs!)).toBe(true)
  await eventually(() => held.messages[0]!.signal.aborted)
  expect(held.messages[0]!.signal.reason.message).toContain('removed')
  held.finish(0)
  held.finish(1, new Error('failed'))
  await subscription.close()
  const { next } = await jobs.list({ state: 'delayed', max: 2 })
  expect((await worker.queue('jobs').list({ state: 'delayed', after: next })).messages).toMatchObject([
    { body: 'stays' },
  ])
  expect([await jobs.remove(cancelled!), await jobs.promote(promoted!)]).toEqual([true, true])
  expect(await dead.redrive({ ids: [fails!] })).toBe(1)

  await mesh.restart()
  const again = (await mesh.client('n3', quiet)).queue('jobs')
  expect((await again.list()).messages).toMatchObject([
    { body: 'promoted' },
    { body: 'fails', deadLetters: [{ errorName: 'Error', errorStack: expect.stringContaining('jobs.test.ts') }] },
  ])
  expect(await again.stats({ consistent: true })).toMatchObject({ ready: 2, delayed: 1, unsettled: 0 })
  await mesh.agreedState()
})

it('Schedules fire once for each due time through a failover and a restart of all nodes', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  let client = await mesh.clientOf(undefined, quiet)
  const rules = { interval: [{ everyMs: 200 }, 200], cron: [{ cron: '* * * * * *' }, 1_000] } as const
  for (const [name, [rule]] of Object.entries(rules)) {
    await client.queue(name).declare()
    await client.schedule(name, rule, { queue: name, missed: 'all' })
  }
  const untilFired = async () => {
    const { ready } = await eventually(() => client.queue('cron').stats({ consistent: true }))
    await eventually(async () => (await client.queue('cron').stats({ consistent: true })).ready > ready)
  }
  await untilFired()
  await mesh.stopNode(await mesh.leader())
  await untilFired()
  for (const id of mesh.ids) if (mesh.runningUrls.includes(mesh.url(id))) await mesh.stopNode(id)
  await Promise.all(mesh.ids.map((id) => mesh.startNode(id)))
  await mesh.ready()
  client = await mesh.clientOf(undefined, quiet)
  await untilFired()

  for (const [name, [, stepMs]] of Object.entries(rules)) {
    await client.unschedule(name)
    const times: number[] = []
    let after: string | undefined
    do {
      const page = await client.queue(name).list({ max: 100, after })
      times.push(...page.messages.map(({ scheduledFor }) => Number(scheduledFor)))
      after = page.next
    } while (after !== undefined)
    expect(times.length).toBeGreaterThanOrEqual(3)
    expect(times).toEqual(times.map((_, i) => times[0]! + i * stepMs))
  }
  await mesh.agreedState()
})

it('Schedules reach another cluster through a backup, and through definitions', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const client = await mesh.client('n1', quiet)
  await client.queue('jobs').declare()
  await client.schedule('tick', { everyMs: 100 }, { queue: 'jobs', body: new Date(5), priority: 7 })
  const definitions = JSON.parse(JSON.stringify(await client.admin.exportDefinitions()))
  const restored = closeAfterTest(await LoopbackMesh.prepare({}, 1))
  const cluster = { n1: restored.url('n1') }
  await restoreNode({ file: client.admin.backup(), id: 'n1', cluster, dataDir: restored.dataDir('n1') })
  await (await restored.startNode('n1')).ready()
  await client.unschedule('tick')
  await client.admin.importDefinitions(definitions)
  for (const each of [client, await restored.client('n1', quiet)]) {
    await each.queue('jobs').purge()
    const [run] = await each.queue('jobs').receive({ waitMs: 60_000 })
    expect(run).toMatchObject({ body: new Date(5), priority: 7, key: 'tick' })
  }
})

it("A user reaches its own messages, dead letters and schedules, and no one else's", async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: [tokenOf('root')] }, 1))
  const login = (user: string) => mesh.client('n1', { token: tokenOf(user), ...quiet })
  const root = await login('root')
  const tenant = async (user: string): Promise<[Client, Message]> => {
    const own = [`${user}.#`]
    await root.admin.setUser(user, { tokens: { main: tokenOf(user) }, rights: { queues: own, publish: own } })
    const client = await login(user)
    const jobs = client.queue(`${user}.jobs`)
    await jobs.declare()
    await jobs.send(user)
    const [message] = await jobs.receive()
    await message!.reject()
    await client.schedule(`${user}.daily`, { cron: '0 0 29 2 *' }, { queue: jobs })
    return [client, message!]
  }
  const [[ann, anns], [bob, bobs]] = [await tenant('ann'), await tenant('bob')]
  const { id } = await bob.queue('bob.jobs').send('later', { delayMs: 600_000, dedupId: 'a' })
  const foreign = ann.queue('bob.jobs')
  const dead = ann.queue('meshmq.dead-letters')
  const refused = [
    () => foreign.list({ state: 'delayed' }),
    () => foreign.get(id),
    () => foreign.remove({ dedupId: 'a' }),
    () => foreign.promote(id),
    () => dead.redrive({ ids: [anns.id], to: 'bob.jobs' }),
    () => ann.schedule('mine', { everyMs: 1_000 }, { queue: 'bob.jobs' }),
    () => ann.schedule('bob.daily', { everyMs: 1_000 }, { queue: 'ann.jobs' }),
    () => ann.unschedule('bob.daily'),
    () => ann.runSchedule('bob.daily'),
  ]
  for (const call of refused) await expect(call(), String(call)).rejects.toMatchObject({ code: 'Forbidden' })
  expect((await dead.list()).messages).toMatchObject([{ body: 'ann' }])
  expect([await dead.get(bobs.id), await dead.remove(bobs.id)]).toEqual([undefined, false])
  expect(await dead.redrive({ ids: [anns.id, bobs.id] })).toBe(1)
  expect(await ann.schedules()).toMatchObject([{ id: 'ann.daily', owner: 'ann' }])
  expect([await ann.getSchedule('bob.daily'), (await root.schedules()).length]).toEqual([undefined, 2])
  expect(await bob.queue('bob.jobs').stats({ consistent: true })).toMatchObject({ ready: 0, delayed: 1 })

  await ann.schedule('ann.daily', { everyMs: 100 }, { queue: 'ann.jobs' })
  await root.admin.setUser('ann', { rights: { queues: [], publish: [] } })
  await eventually(async () => (await root.getSchedule('ann.daily'))?.problem?.kind === 'forbidden')

  await root.admin.removeUser('bob')
  const orphan = { owner: '', paused: true, problem: { kind: 'orphaned', message: expect.stringContaining("'bob'") } }
  expect(await root.getSchedule('bob.daily')).toMatchObject(orphan)
  await root.admin.importDefinitions(await root.admin.exportDefinitions())
  await root.admin.setUser('bob', { tokens: { main: tokenOf('new-bob') }, rights: { queues: ['bob.#'] } })
  const newBob = await login('new-bob')
  expect(await newBob.schedules()).toEqual([])
  await expect(newBob.resumeSchedule('bob.daily')).rejects.toMatchObject({ code: 'Forbidden' })
  await expect(root.runSchedule('bob.daily')).rejects.toMatchObject({ code: 'Precondition' })
  await root.admin.setUser('bob', { rights: { queues: ['bob.#'], manage: true } })
  await newBob.resumeSchedule('bob.daily')
  expect(await newBob.getSchedule('bob.daily')).toMatchObject({ owner: 'bob', dueAt: expect.any(Date) })

  await newBob.pauseSchedule('bob.daily')
  const headers = { authorization: `Bearer ${tokenOf('root')}` }
  const metrics = async () => (await fetch(`${mesh.url('n1').replace('ws', 'http')}/metrics`, { headers })).text()
  await eventually(async () => (await metrics()).includes('\nmeshmq_schedules_paused 1\n'))
})
