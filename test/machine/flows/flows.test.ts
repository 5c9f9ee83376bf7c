/** The rules of flows that clients cannot see. The machine is restored from a checkpoint after every entry. */
import { expect, it, onTestFinished } from 'vitest'
import { ReportKind } from '../../../wire/frames/job-reports.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { limits } from '../../../wire/limits.ts'
import { producerScene } from '../kafka/producers/scene.ts'
import { bytesOf, type MirroredWorld } from '../support/checkpoints.ts'
import { encodeFrame, entryOf, type TestFrame } from '../support/frames.ts'
import { DEAD_LETTERS } from '../support/scene.ts'
import { codeOf, messagesOf, resultOf } from '../support/world.ts'
import { flowFrame } from './frames.ts'

function flowScene(version?: number) {
  const { world, client } = producerScene({}, undefined, version)
  for (const queue of ['parents', 'children']) client.control({ type: 'declareQueue', queue })
  return {
    world,
    client,
    send: (children: number, sender = client) =>
      world.apply(flowFrame(sender, 'parents', Array(children).fill('children'))),
    stats: (queue: string) => world.machine.queues.stats(queue)!,
    results: () =>
      world.machine.inspect(({ flows }) => [...flows.byId.values()][0]!.jobs.slice(1).map(({ result }) => result)),
    complete(consumer: number, first: number, count: number, bytes: number) {
      const report = { kind: ReportKind.value, session: 1, sequence: 1, value: new Uint8Array(bytes) }
      const item = { consumer, count: 1, outcome: SettleOutcome.accepted, ms: 0, report }
      return client.settleItems(...Array.from({ length: count }, (_, i) => ({ ...item, firstDelivery: first + i })))
    },
  }
}

it('delivers a parent once, in the entry that completes its last child, and keeps the results in the log until it ends', () => {
  const { world, client, send, complete } = flowScene()
  const [parents, children] = [client.consume('parents').consumer, client.consume('children').consumer]
  const referenced = () => {
    const checkpoint = world.machine.checkpoint()
    bytesOf(checkpoint)
    return [...checkpoint.references()]
  }
  send(2)
  const index = world.machine.appliedIndex
  expect([1, 1, 2, 2].map((delivery) => messagesOf(complete(children, delivery, 1, 5)))).toEqual([
    [],
    [],
    [[index, 0]],
    [],
  ])
  expect(referenced()).toEqual([index, index + 1, index + 3])
  client.settle(parents, 1, 1)
  expect(referenced()).toEqual([])
})

it('omits the results that exceed the bytes of a flow', () => {
  const { world, client, send, complete } = flowScene()
  const fitting = limits.flowResultsBytesMax / limits.resultBytesMax
  send(fitting + 1)
  complete(client.consume('children', 2000).consumer, 1, fitting + 1, limits.resultBytesMax)
  const [flow] = world.machine.inspect(({ flows }) => flows.byId.values())
  expect(flow!.jobs.slice(-2).map(({ result }) => result)).toMatchObject([
    { bytes: limits.resultBytesMax },
    'too-large',
  ])
})

it('spreads the removal of many descendants over several entries', () => {
  const { world, client, send, stats } = flowScene()
  send(600)
  expect(resultOf(client.control({ type: 'purgeQueue', queue: 'parents' }))).toEqual({
    ready: 0,
    delayed: 0,
    blocked: 1,
  })
  expect(stats('children').ready).toBe(600 - 256)
  expect([world.finish().entries, stats('children').ready]).toEqual([2, 0])
})

it.each([
  ['accepted', { ready: 1, deadLettered: 1 }],
  ['rejected', { ready: 0, deadLettered: 2 }],
] as const)('blocks a parent that is redriven before its child, until the child is %s', (outcome, expected) => {
  const { world, client, stats } = flowScene()
  // A redrive visits the queues of origin in the order of their names.
  client.control({ type: 'declareQueue', queue: 'a' })
  world.apply(flowFrame(client, 'a', ['children']))
  const item = { consumer: client.consume('children').consumer, count: 1, ms: 0 }
  client.settleItems({ ...item, firstDelivery: 1, outcome: SettleOutcome.rejected })
  client.control({ type: 'redrive', queue: 'meshmq.dead-letters', perSecond: 1 })
  for (let i = 0; i < 4; i++) world.advance(1000)
  expect([stats('a'), stats('children')]).toMatchObject([{ ready: 0, blocked: 1 }, { unsettled: 1 }])
  client.settleItems({ ...item, firstDelivery: 2, outcome: SettleOutcome[outcome] })
  expect(stats('a')).toMatchObject(expected)
})

it.each([
  [6, { ready: 1, deadLettered: 1 }],
  [7, { ready: 0, blocked: undefined, deadLettered: 2 }],
])('in machine version %i, a redrive that ends without the child leaves its parent %j', (version, expected) => {
  const { world, client, send, stats } = flowScene(version)
  send(1)
  const { consumer } = client.consume('children')
  client.settleItems({ consumer, firstDelivery: 1, count: 1, outcome: SettleOutcome.rejected, ms: 0 })
  client.control({ type: 'redrive', queue: 'meshmq.dead-letters', origin: 'parents', perSecond: 1 })
  world.advance(1)
  expect(stats('parents').blocked).toBe(1)
  world.advance(2000)
  expect({ blocked: undefined, ...stats('parents') }).toMatchObject(expected)
})

it.each(['ready', 'in flight', 'delayed', 'moved'])(
  'blocks a parent that machine version 6 has returned without its child, and that is %s at the upgrade',
  (state) => {
    const { world, client, send, stats } = flowScene(6)
    send(1)
    client.settle(client.receive('children').consumer, 1, 1, 'rejected')
    client.control({ type: 'redrive', queue: DEAD_LETTERS, origin: 'parents' })
    world.finish()
    client.control({ type: 'redrive', queue: DEAD_LETTERS })
    world.finish()
    client.control({ type: 'declareQueue', queue: 'other' })
    if (state === 'moved') client.control({ type: 'move', queue: 'parents', to: 'other' })
    world.finish()
    const queue = state === 'moved' ? 'other' : 'parents'
    const held = state === 'ready' || state === 'moved' ? undefined : client.receive(queue).consumer
    if (state === 'delayed') client.settle(held!, 1, 1, 'failed', 500)
    expect(stats(queue).blocked).toBeUndefined()
    ;(world as MirroredWorld).raise(7)
    if (state === 'in flight') client.settle(held!, 1, 1, 'failed')
    world.advance(1_000)
    expect([messagesOf(client.consume(queue).effects), stats(queue).blocked]).toEqual([[], 1])
    expect(messagesOf(client.settle(client.receive('children').consumer, 1, 1))).toHaveLength(1)
  },
)

it('resumes a large flow in several commands, the children first', () => {
  const { world, client, send, stats } = flowScene()
  const sequence = client.sequence
  send(300)
  client.settle(client.receive('children', 300).consumer, 1, 300, 'rejected')
  const command = { type: 'resumeFlow', queue: 'parents', session: client.session, sequence } as const
  expect(resultOf(client.control(command))).toEqual({ count: 256, full: 0, next: 256 })
  expect(resultOf(client.control({ ...command, from: 256 }))).toEqual({ count: 45, full: 0, next: 0 })
  world.finish()
  expect([stats('parents'), stats('children')]).toMatchObject([{ blocked: 1 }, { ready: 300 }])
})

it.each([
  [['parents', 'children'], ['parents', 'children'], 'ok'],
  [['parents'], ['parents', 'children'], 'Forbidden'],
  [['parents', 'children'], ['parents'], 'Forbidden'],
  [['parents', 'children'], ['children'], 'Forbidden'],
])('with write for %j and read for %j, resuming a flow is %s', (write, read, code) => {
  const { world, client, send, stats } = flowScene()
  client.control({ type: 'setUser', user: 'ann', rights: { write, read } })
  const command = { type: 'resumeFlow', queue: 'parents', session: client.session, sequence: client.sequence } as const
  send(1)
  client.settle(client.receive('children').consumer, 1, 1, 'rejected')
  expect(codeOf(world.open({ user: 'ann' }).control(command))).toBe(code)
  expect(stats(DEAD_LETTERS).ready).toBe(code === 'ok' ? 0 : 2)
})

it('does not let a cycle of dead-letter queues return a parent without its child', () => {
  const { client, send, stats } = flowScene()
  client.control({ type: 'declareQueue', queue: 'wait' })
  client.control({ type: 'configureQueue', queue: 'wait', settings: { deadLetter: 'parents' } })
  client.control({ type: 'configureQueue', queue: 'parents', settings: { deadLetter: 'wait' } })
  send(1)
  client.settle(client.receive('children').consumer, 1, 1, 'rejected')
  client.settle(client.receive('wait').consumer, 1, 1, 'rejected')
  expect([stats('parents').ready, stats(DEAD_LETTERS).ready]).toEqual([0, 2])
})

it('leaves the parents beyond the limit of one entry to the next', () => {
  const { flowReleasesPerEntryMax } = limits
  onTestFinished(() => void Object.assign(limits, { flowReleasesPerEntryMax }))
  Object.assign(limits, { flowReleasesPerEntryMax: 2 })
  const { world, client, send, stats, complete } = flowScene()
  for (let i = 0; i < 5; i++) send(1)
  complete(client.consume('children').consumer, 1, 5, 1)
  expect(stats('parents')).toMatchObject({ ready: 2, blocked: 3 })
  expect([world.finish().entries, stats('parents').ready]).toEqual([1, 5])
})

it('predicts that an entry is expensive if it creates or settles many jobs', () => {
  const { world, client } = flowScene()
  const isExpensive = (...frames: TestFrame[]) =>
    world.machine.isExpensive(
      entryOf(
        0,
        frames.map((frame) => encodeFrame(frame)),
      ),
    )
  const { consumer } = client.consume('children')
  const acks = (count: number) =>
    client.settleFrame({ consumer, firstDelivery: 1, count, outcome: SettleOutcome.accepted, ms: 0 })
  const flows = [999, 999].map((children) => flowFrame(client, 'parents', Array(children).fill('children')))
  const plain = client.publishFrame(...Array(2_000).fill('#children'))
  expect([isExpensive(flows[0]!), isExpensive(plain, acks(2_000)), isExpensive(...flows)]).toEqual([false, false, true])
  world.apply(...flows)
  expect([isExpensive(acks(5_000)), isExpensive(acks(1_998), acks(2))]).toEqual([false, true])
  expect(isExpensive({ kind: 'node', command: { type: 'advance' } })).toBe(true)
  const afterTimeout = entryOf(world.machine.nextTimerMs()!, [encodeFrame(plain)])
  expect([isExpensive(plain), world.machine.isExpensive(afterTimeout)]).toEqual([false, true])
})

it('spreads a move of many jobs over several entries', () => {
  const { world, client, send, stats } = flowScene()
  send(1_100)
  client.control({ type: 'move', queue: 'children', to: 'parents' })
  world.apply()
  expect(stats('parents').ready).toBe(512)
  for (let entries = 0; entries < 2; entries++) world.advance(1)
  expect(stats('parents')).toMatchObject({ ready: 1_100, blocked: 1 })
})

it('spreads the failure of many parents over several entries', () => {
  const { world, client, stats } = flowScene()
  world.apply(...Array.from({ length: 300 }, () => flowFrame(client, 'parents', ['children'])))
  client.control({ type: 'deleteQueue', queue: 'children' })
  expect(stats('parents')).toMatchObject({ blocked: 44, deadLettered: 256 })
  world.finish()
  expect(stats('parents').deadLettered).toBe(300)
})

it.each(['purgeQueue', 'deleteQueue'] as const)(
  'spreads %s with many jobs over several entries, and spares later jobs',
  (type) => {
    const { flowJobsPerSweepMax } = limits
    onTestFinished(() => void Object.assign(limits, { flowJobsPerSweepMax }))
    Object.assign(limits, { flowJobsPerSweepMax: 2 })
    const { world, client, send, stats } = flowScene()
    for (let i = 0; i < 6; i++) send(1)
    client.control({ type, queue: 'children' })
    expect(stats('parents')).toMatchObject({ blocked: 5, deadLettered: 1 })
    client.control({ type: 'declareQueue', queue: 'children' })
    send(1)
    world.finish()
    expect([stats('parents'), stats('children')]).toMatchObject([{ blocked: 1, deadLettered: 6 }, { ready: 1 }])
  },
)

it.each([
  [['parents', 'children'], ['children'], 'none'],
  [['parents', 'children'], ['parents'], 'Forbidden'],
  [['children'], ['#'], 'Forbidden'],
  [['parents'], ['#'], 'Forbidden'],
])('with write for %j and read for %j, the rejection is %s', (write, read, code) => {
  const { world, client, send, stats } = flowScene()
  client.control({ type: 'setUser', user: 'ann', rights: { write, read } })
  expect([codeOf(send(1, world.open({ user: 'ann' }))), stats('children').ready]).toEqual([
    code,
    Number(code === 'none'),
  ])
})

it('counts completed jobs toward the quota until their flow ends', () => {
  const { world, client, send, complete } = flowScene()
  client.control({ type: 'setUser', user: 'ann', rights: { write: ['#'], read: ['#'] }, quotas: { queuedMessages: 3 } })
  const ann = world.open({ user: 'ann' })
  expect([codeOf(send(3, ann)), codeOf(send(2, ann))]).toEqual(['LimitExceeded', 'none'])
  complete(client.consume('children').consumer, 1, 2, 5)
  expect(codeOf(send(1, ann))).toBe('LimitExceeded')
  client.settle(client.consume('parents').consumer, 1, 1)
  expect(codeOf(send(2, ann))).toBe('none')
})

it.each([[[1, 2]], [[0, 0]], [[0, 2]], [[...Array(33).keys()]]])('rejects the depths %j', (depths) => {
  const { world, client } = flowScene()
  const flow = depths.map((depth) => ({ depth, continues: false }))
  expect(codeOf(world.apply({ ...client.publishFrame(...depths.map(() => '#parents')), flow }))).toBe('Validation')
})

it('does not decode a flow in machine version 5', () => {
  expect(codeOf(flowScene(5).send(1))).toBe('Protocol')
})

it("omits results once their flows' creator has twice the quota diskBytes", () => {
  const { world, client, send, complete, results } = flowScene()
  client.control({ type: 'setUser', user: 'ann', rights: { write: ['#'], read: ['#'] }, quotas: { diskBytes: 50_000 } })
  send(3, world.open({ user: 'ann' }))
  complete(client.consume('children').consumer, 1, 3, 40_000)
  expect(results()).toMatchObject([{ bytes: 40_000 }, { bytes: 40_000 }, 'over-quota'])
})

it.each([
  [['children'], 'forbidden'],
  [['children', 'other'], { bytes: 5 }],
])('with read for %j, the result of a child that was moved to another queue is %j', (read, result) => {
  const { world, client, send, complete, results } = flowScene()
  client.control({ type: 'declareQueue', queue: 'other' })
  client.control({ type: 'setUser', user: 'ann', rights: { write: ['#'], read } })
  const ann = world.open({ user: 'ann' })
  send(1, ann)
  expect(codeOf(ann.control({ type: 'move', queue: 'children', to: 'other' }))).toBe('ok')
  world.finish()
  complete(client.consume('other').consumer, 1, 1, 5)
  expect(results()).toMatchObject([result])
})

it('keeps a parent that waits in the default dead-letter queue when its child fails', () => {
  const { world, client, stats } = flowScene()
  world.apply(flowFrame(client, DEAD_LETTERS, ['children']))
  client.settle(client.receive('children').consumer, 1, 1, 'rejected')
  world.finish()
  expect(stats(DEAD_LETTERS).ready).toBe(2)
})
