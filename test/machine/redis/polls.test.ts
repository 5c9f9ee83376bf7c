/** Which polls a replica may answer, and which must go through the log. */
import { expect, it } from 'vitest'
import type { Operation } from '../../../wire/redis/operations.ts'
import { WALL_AHEAD_MS } from '../support/frames.ts'
import { scene } from '../support/scene.ts'
import { pipelineFrame, pipelineResultOf } from './client.ts'

const pop: Operation<'pop'> = { type: 'pop', name: 'q', end: 'left', max: 1 }
const take: Operation<'take'> = { type: 'take', name: 's', group: 'g', consumer: 'ann', max: 1, holds: true }

function polling() {
  const made = scene()
  const { world, client } = made
  const apply = (...operations: Operation[]) => {
    const frame = pipelineFrame(client, [{ operations }])
    client.sequence += frame.topics.length
    return pipelineResultOf(world.apply(frame))
  }
  const read = (operation: Operation, laterMs = 0, { session } = client) =>
    world.machine.redis.read(session, [{ operations: [operation] }], world.timeMs + WALL_AHEAD_MS + laterMs)!
  return { ...made, apply, read, needsLog: (...given: Parameters<typeof read>) => read(...given).needsLog === true }
}

it('A pop renews its queue for a margin, within which further pops need no entry', () => {
  const { world, configure, apply, needsLog } = polling()
  configure('q', { expiresMs: 1000 })
  expect(needsLog(pop)).toBe(true)
  apply(pop)
  expect([needsLog(pop, 90), needsLog(pop, 110), needsLog({ ...pop, waitMs: 5 })]).toEqual([false, true, true])
  world.advance(1090)
  expect(world.machine.queues.kindOf('q')).toBeDefined()
})

it('A read of a group needs an entry for a new consumer, once a second, and if there is something to read', () => {
  const { apply, read, needsLog } = polling()
  apply({ type: 'createGroup', name: 's', group: 'g', creates: true })
  expect(needsLog(take)).toBe(true)
  expect(apply(take)).toEqual(read(take))
  expect([needsLog(take, 990), needsLog(take, 1000)]).toEqual([false, true])
  apply({ type: 'append', name: 's', count: 1, creates: false })
  expect(needsLog(take)).toBe(true)
  apply(take)
  const retake: Operation = { type: 'retake', name: 's', group: 'g', consumer: 'ann', from: '0-0', max: 1 }
  const claim: Operation = { ...retake, type: 'claimIdle', minIdleMs: 0, delivers: true }
  expect([take, retake, claim].map((each) => needsLog(each))).toEqual([false, true, true])
})

it('A pop that is forbidden, or meets another type, gets its error from the log', () => {
  const { world, client, apply, needsLog } = polling()
  apply({ type: 'put', name: 'v', count: 1 })
  client.control({ type: 'setUser', user: 'root', rights: { admin: true }, tokens: { main: 'a'.repeat(64) } })
  client.control({ type: 'setUser', user: 'ann', rights: { queues: ['ann', 'v'] } })
  const ann = world.open({ user: 'ann' })
  expect(['ann', 'q', 'v'].map((name) => needsLog({ ...pop, name }, 0, ann))).toEqual([false, true, true])
})
