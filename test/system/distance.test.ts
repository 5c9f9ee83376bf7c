/** Whole nodes that are far apart, on virtual time. */
import { describe, expect, it } from 'vitest'
import { Scheduler } from '../simulation/scheduler.ts'
import { Trace } from '../simulation/trace.ts'
import { Random } from '../support/random.ts'
import { SimulatedClient } from './client.ts'
import { NodeGroup, type NodeGroupSetup } from './node-group.ts'

const STEP_MS_MAX = 600_000

async function startCluster(roundTripMs: number, setup: NodeGroupSetup) {
  const scheduler = new Scheduler(3)
  const group = new NodeGroup(scheduler, new Random(1), new Trace(() => scheduler.now()), setup)
  group.network.distance = () => roundTripMs / 2

  /** Resolves with the virtual time that has passed. */
  async function until(isDone: () => boolean): Promise<number> {
    const startMs = scheduler.now()
    await scheduler.runUntil(startMs + STEP_MS_MAX, () => {}, isDone)
    expect([isDone(), group.failures]).toEqual([true, []])
    return scheduler.now() - startMs
  }

  async function run<T>(call: () => Promise<T>): Promise<T> {
    let result!: Promise<T>
    let isDone = false
    scheduler.after(0, () => {
      result = call()
      void Promise.allSettled([result]).then(() => (isDone = true))
    })
    await until(() => isDone)
    return await result
  }

  for (const node of group.nodes) node.start()
  await until(() => group.areCaughtUp())
  return { group, scheduler, until, run }
}

describe.each([
  { electionTimeoutMs: 600, roundTripMs: 550 },
  { electionTimeoutMs: 9_000, roundTripMs: 8_000 },
])('with an election timeout of $electionTimeoutMs ms and a round trip of $roundTripMs ms', (timing) => {
  const { electionTimeoutMs, roundTripMs } = timing
  const start = () => startCluster(roundTripMs, { electionTimeoutMs })

  it('a follower confirms a read', async () => {
    const { group, run } = await start()
    const { commitIndex } = group.leader.core!.replica.driver.status()
    expect(await run(() => group.followers[0]!.core!.replica.barrier())).toBeGreaterThanOrEqual(commitIndex)
  })

  it('a broadcast counts the listeners of all nodes', async () => {
    const { group, run } = await start()
    for (const { core } of group.nodes) {
      const client = { mayRead: () => true, deliver: () => true }
      core!.broadcasts.listen({ kind: 'channel', name: 'news', user: '', client, missed: () => {} })
    }
    expect(await run(() => group.leader.core!.broadcasts.send('news', false, Uint8Array.of(1)))).toBe(3)
  })

  it('a query gets the answers of all members', async () => {
    const { group, run } = await start()
    const resources = await run(() => group.leader.core!.members.resources())
    expect(resources.map((member) => member.sessions)).toEqual([0, 0, 0])
  })

  it('a stopping node waits for the three acknowledgements of its handover', async () => {
    const { group, scheduler, run } = await start()
    const startMs = scheduler.now()
    await run(() => group.followers[0]!.core!.requests.leave([group.leader.id]))
    expect((scheduler.now() - startMs) / roundTripMs).toBeCloseTo(3, 1)
  })
})

describe('a node that returns', () => {
  const ROUND_TRIP_MS = 50
  const MESSAGES = 96
  const MESSAGE_BYTES = 250 * 1024

  it.each(['queue', 'stream'])('fetches the messages of a %s with three queries at a time', async (kind) => {
    const { group, until, run } = await startCluster(ROUND_TRIP_MS, { checkpointBytes: 1024 * 1024 })
    const process = new SimulatedClient('c1', group.network, new Random(2), 0)
    const client = await run(() => process.connect({ servers: [group.leader.id] }))
    if (kind === 'stream') await run(() => client.stream('kept').declare({ retention: 'forever', bind: ['kept'] }))
    else await run(async () => (await client.subscribe('kept', () => {}, { queue: 'kept' })).close())
    const away = group.followers[0]!
    away.crash()
    for (let n = 0; n < MESSAGES; n++) await run(() => client.publish('kept', new Uint8Array(MESSAGE_BYTES)))
    away.start()
    await until(() => away.core?.checkpointing.installing !== undefined)
    const installMs = await until(() => away.work.installs > 0)
    // An answer holds one message, so one query at a time would take a round trip for each.
    expect(installMs / ROUND_TRIP_MS).toBeGreaterThan(MESSAGES / 4)
    expect(installMs / ROUND_TRIP_MS).toBeLessThan(MESSAGES / 2)
  })
})
