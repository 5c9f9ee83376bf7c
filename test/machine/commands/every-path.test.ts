/**
 * What a revocation does to the groups, moves and bindings that a user has set up earlier. The paths of all protocols are
 * tested in test/adapters/shared/permissions/paths.test.ts.
 */
import { describe, expect, it } from 'vitest'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { DeniedPatterns, UserRights } from '../../../wire/model/permissions.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { DEAD_LETTERS, scene } from '../support/scene.ts'
import { codeOf, resultOf } from '../support/world.ts'

const ALL = ['#']

function withAnn(version?: number) {
  const world = new MirroredWorld()
  const all = scene(world, version)
  const permit = (rights: UserRights, denied: DeniedPatterns = {}) =>
    all.client.control({ type: 'setUser', user: 'ann', rights, denied })
  permit({ read: ALL, write: ALL, configure: ALL, publish: ALL, subscribe: ALL })
  all.client.control({ type: 'declareStream', stream: 's', retention: {}, bind: ['s'] })
  const ann = world.open({ user: 'ann' })
  const as = (command: ControlCommand) => codeOf(ann.control(command))
  const consume = (queue: string) => as({ type: 'consume', queue, prefetch: 1, visibilityTimeoutMs: 60_000 })
  return { ...all, world, ann, permit, as, consume, stats: (queue: string) => world.machine.queues.stats(queue)! }
}

describe('a group', () => {
  it.each([false, true])(
    'stops delivering to its creator who may no longer read the stream, exclusive: %s',
    (exclusive) => {
      const { as, consume, permit, stats } = withAnn()
      as({ type: 'declareGroup', stream: 's', queue: 's.g', settings: { exclusive } })
      expect(consume('s.g')).toBe('ok')
      permit({ read: ['s.g'] })
      expect([stats('s.g').consumers, consume('s.g')]).toEqual([0, 'Forbidden'])
    },
  )

  it('can be granted alone to another user, until its stream is denied', () => {
    const { client, ann, consume, permit, stats } = withAnn()
    client.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
    permit({ read: ['s.g'] })
    expect(consume('s.g')).toBe('ok')
    permit({}, { read: ['#stream:s'] })
    expect(stats('s.g').consumers).toBe(0)
    const refusal = JSON.stringify(
      ann.control({ type: 'receive', queue: 's.g', max: 1, waitMs: 0, visibilityTimeoutMs: 100 }),
    )
    expect(refusal).toContain("'read' for 's', the stream of the group 's.g'")
  })

  it('from before the upgrade needs the stream only if its creator could read it then', () => {
    const { world, client, as, consume, permit } = withAnn(6)
    client.control({ type: 'declareStream', stream: 't', retention: {} })
    for (const stream of ['s', 't']) as({ type: 'declareGroup', stream, queue: `${stream}.g` })
    permit({ read: ['s.g', 't', 't.g'] })
    world.raise(7)
    permit({ read: ['s.g', 't.g'] })
    expect(['s.g', 't.g'].map(consume)).toEqual(['ok', 'Forbidden'])
  })

  it('of a denied stream is not reached by an override for a pattern', () => {
    const { client, configure, as, permit } = withAnn()
    client.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
    configure('mine')
    permit({ manage: true }, { read: ['s'] })
    const redirect = (queues: string) => as({ type: 'overrideSettings', queues, settings: { deadLetter: 'mine' } })
    expect(['s.*', 't.*'].map(redirect)).toEqual(['Forbidden', 'ok'])
  })

  it('keeps its dead letters closed after its deletion', () => {
    const { client, as, permit, ready, configure, runTimers, world } = withAnn()
    client.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
    client.publish('s')
    client.settle(client.consume('s.g').consumer, 1, 1, 'rejected')
    client.control({ type: 'deleteQueue', queue: 's.g' })
    configure('mine')
    permit({}, { read: ['s'] })
    as({ type: 'redrive', queue: DEAD_LETTERS, to: 'mine' })
    runTimers(world.timeMs + 1000)
    expect(ready(DEAD_LETTERS, 'mine')).toEqual([1, 0])
  })
})

it('the default dead-letter queue is open to a user with a denial only by its name', () => {
  const { consume, permit } = withAnn()
  permit({}, { read: ['payroll'] })
  expect(consume(DEAD_LETTERS)).toBe('Forbidden')
  permit({ read: ['#', DEAD_LETTERS] })
  expect(consume(DEAD_LETTERS)).toBe('ok')
})

it.each([
  ['from', { read: ['from'] }],
  ['to', { write: ['to'] }],
])('a running move stops when the queue %s is denied', (queue, denied) => {
  const { world, ann, configure, send, permit, ready, stats } = withAnn()
  for (const name of ['from', 'to']) configure(name)
  send('from', {}, {}, {})
  const { redrive } = resultOf(ann.control({ type: 'move', queue: 'from', to: 'to', perSecond: 1 }))
  world.advance(1)
  permit({}, denied)
  for (const ms of [1000, 1000]) world.advance(ms)
  expect(ready('from', 'to')).toEqual([2, 1])
  expect(stats('from').redrives).toMatchObject([{ redrive, isDone: true, stoppedBy: { queue, reason: 'forbidden' } }])
})

it('a denied user still publishes on the topics to which others have bound the denied objects', () => {
  const { world, client, ann, permit, ready } = withAnn()
  client.queue('payroll', 'hired')
  client.control({ type: 'bindStream', stream: 's', pattern: 'hired' })
  permit({}, { queues: ['payroll', 's'] })
  expect([codeOf(ann.publish('hired')), codeOf(ann.publish('s'))]).toEqual(['none', 'Forbidden'])
  expect([...ready('payroll'), world.machine.streams.info('s')!.partitions[0]!.next]).toEqual([1, 1])
})

it("a queue's stats say why its deadLetter is refused", () => {
  const { as, configure, permit, stats } = withAnn()
  configure('theirs')
  as({ type: 'configureQueue', queue: 'jobs', settings: { deadLetter: 'theirs' } })
  expect(stats('jobs').deadLetterRefusal).toBeUndefined()
  permit({ write: [] })
  expect(stats('jobs').deadLetterRefusal).toBe("the user 'ann' lacks the right 'write' for 'theirs'")
})

it('machine version 6 checks none of these paths', () => {
  const { client, ann, as, consume, permit } = withAnn(6)
  client.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
  client.queue('q', 'x')
  permit({}, { read: ['s'], write: ['s'] })
  const codes = [consume('s.g'), consume(DEAD_LETTERS), as({ type: 'bind', queue: 'q', pattern: 's' })]
  expect([...codes, codeOf(ann.publish('s'))]).toEqual(['ok', 'ok', 'ok', 'none'])
})
