import { expect, it } from 'vitest'
import { ForwardedOperations } from '../../node/core/forwarded-operations.ts'
import type { MemberQuery } from '../../node/peers/member-query.ts'
import { ManualClock } from '../client/support/manual-clock.ts'

const done = { done: true, voters: ['n1'], learners: [], leader: 'n1' } as const

/** A follower has forwarded an operation, which runs at the leader until `finish` is called. */
async function forwarding(timeoutMs = 30_000) {
  const clock = new ManualClock()
  const { promise, resolve } = Promise.withResolvers<typeof done>()
  const scene = { clock, isLinked: true, runs: 0, result: undefined as unknown, finish: () => resolve(done) }
  const ask = async (_: string, query: Extract<MemberQuery, { ticket: number } | { operation: string }>) => {
    if (!scene.isLinked) return undefined
    return query.kind === 'poll' ? leader.poll(query.ticket) : leader.prepare(query.operation, query.hasLogin)
  }
  const replica = { ready: true, barrier: async () => {} } as never
  const common = { clock, generateNonce: () => 7, replica, members: { ask } as never, access: { isOpen: true } }
  const runHere = () => {
    scene.runs++
    return promise
  }
  const leader = new ForwardedOperations({ ...common, runHere })
  const follower = new ForwardedOperations({ ...common, runHere: async () => ({ done: false, leader: 'n1' }) })
  const settle = (result: unknown) => (scene.result = result)
  follower.run({ what: 'upgrade', timeoutMs }, () => {}).then(settle, settle)
  await clock.settle()
  return Object.assign(scene, { leader, follower })
}

it('outlasts short losses of the link to the leader', async () => {
  const scene = await forwarding()
  for (const isLinked of [false, true, false]) {
    scene.isLinked = isLinked
    await scene.clock.advance(8_000)
  }
  scene.finish()
  scene.isLinked = true
  await scene.clock.advance(100)
  expect(scene).toMatchObject({ runs: 1, result: done })
})

it.each([
  [30_000, 10_000],
  [3_000, 3_000],
])('with a timeout of %i ms, gives up on a silent leader after %i ms', async (timeoutMs, silenceMs) => {
  const scene = await forwarding(timeoutMs)
  scene.isLinked = false
  await scene.clock.advance(silenceMs - 100)
  expect(scene.result).toBeUndefined()
  await scene.clock.advance(100)
  expect(scene.result).toMatchObject({ code: 'NoQuorum', outcome: 'unknown' })
})

it('ends with its node', async () => {
  const scene = await forwarding()
  scene.isLinked = false
  scene.follower.stop()
  await scene.clock.advance(100)
  expect([scene.result, scene.clock.timers]).toMatchObject([{ outcome: 'unknown' }, 0])
})

it('has both nodes owe an answer until it has arrived', async () => {
  const { clock, finish, follower, leader } = await forwarding()
  await clock.advance(5_000)
  expect([follower.owesAnswer, leader.owesAnswer]).toEqual([true, true])
  finish()
  await clock.advance(2_100)
  expect([follower.owesAnswer, leader.owesAnswer]).toEqual([false, false])
})
