import { expect, it } from 'vitest'
import { purgeReady } from '../../node/machine/lifecycle/queues.ts'
import { SettleOutcome } from '../../wire/frames/settle.ts'
import { DEAD_LETTERS } from '../../wire/model/names.ts'
import { entryOf } from '../machine/support/frames.ts'
import { resultOf } from '../machine/support/world.ts'
import { Rig, withId } from './rig.ts'

const purge = { type: 'purgeQueue', queue: 'q' } as const

it('Each attempt has its consumer, its times and its error, and a running one its holder', async () => {
  const rig = new Rig()
  const worker = rig.client('worker')
  rig.publish(withId('a'))
  const publishedMs = rig.wallMs
  const { consumer } = worker.consume('q')
  rig.world.timeMs += 40
  const error = { error: 'declined', errorName: 'CardError', errorStack: 'the stack' }
  worker.settleItems({ consumer, firstDelivery: 1, count: 1, outcome: SettleOutcome.released, ms: 0, ...error })
  await rig.write()
  const failed = { attempt: 1, consumer: { name: 'worker' }, outcome: 'failed', error: 'CardError: declined' }
  const attempts = [{ ...failed, startedMs: publishedMs, endedMs: publishedMs + 40 }]
  expect((await rig.ask('a')).messages).toMatchObject([
    {
      publisher: { name: 'app' },
      topic: 't',
      timestampMs: publishedMs,
      copies: [{ queue: 'q', attempts, end: 'queued', state: 'held', holder: { name: 'worker' }, heldAttempt: 2 }],
    },
  ])
  worker.settle(consumer, 2, 1)
  expect(await rig.tell('a')).toEqual(['q [failed,acknowledged] acknowledged by worker'])
})

it('Consumers that take turns each get only their own messages of a frame', async () => {
  const rig = new Rig()
  const workers = ['a', 'b', 'c'].map((name) => rig.client(name)).map((client) => ({ client, ...client.consume('q') }))
  rig.publish(Array.from({ length: 9 }, () => withId('x')))
  const holders = (await rig.ask('x')).messages.map(({ copies }) => copies[0]!.holder!.name)
  expect(new Set(holders).size).toBe(3)
  for (const { client, consumer } of workers) client.settle(consumer, 1, 3)
  expect(await rig.tell('x')).toEqual(holders.map((name) => `q [acknowledged] acknowledged by ${name}`))
})

it('The dead letters of one message from two queues keep their own ends and permissions', async () => {
  const rig = new Rig()
  const { app } = rig
  app.queue('r', 't', { durable: true })
  rig.publish(withId('a'))
  for (const queue of ['q', 'r']) app.settle(app.receive(queue).consumer, 1, 1, 'rejected')
  app.control({ type: 'redrive', queue: DEAD_LETTERS, origin: 'r' })
  rig.world.finish()
  const { copies } = (await rig.ask('a')).messages[0]!
  const ends = ['q dead', 'r dead', `${DEAD_LETTERS} queued`, `${DEAD_LETTERS} moved`, 'r queued']
  expect(copies.map(({ queue, end }) => `${queue} ${end}`)).toEqual(ends)
  const ofQ = await rig.tell('a', { seesCopy: ({ queue }, origin) => (origin?.queue ?? queue) === 'q' })
  expect(ofQ).toEqual([`q [rejected] dead by app; ${DEAD_LETTERS} queued`])
})

it('A purge ends neither the messages in flight nor those that come after it', async () => {
  const rig = new Rig()
  const [first, second] = [rig.client('first'), rig.client('second')]
  rig.publish([withId('a'), withId('a')])
  const consume = {
    type: 'consume',
    queue: 'q',
    prefetch: 1,
    visibilityTimeoutMs: 30_000,
    reportsStarts: true,
  } as const
  const consumer = resultOf(rig.app.control(consume)).consumer as number
  rig.app.control({ type: 'pauseQueue', queue: 'q' })
  first.control(purge)
  rig.publish(withId('a'))
  expect(await rig.tell('a')).toEqual(['q queued', 'q purged by first', 'q queued'])
  // The delivery reaches no handler, so it is no attempt. But it shows that the first purge has spared the message.
  rig.app.settle(consumer, 1, 1, 'returned')
  expect(rig.world.machine.totals.returned).toBe(1)
  second.control(purge)
  expect(await rig.tell('a')).toEqual(['q purged by second', 'q purged by first', 'q purged by second'])
})

it('A purge of the ready messages is not blamed for a delayed one', async () => {
  const rig = new Rig()
  rig.publish([{ ...withId('a'), delayMs: 60_000 }, withId('a')])
  rig.world.machine.inspect((state) => purgeReady(state, state.queues.get('q')!))
  expect(await rig.tell('a')).toEqual(['q queued', 'q purged'])
  rig.world.timeMs += 10
  rig.app.control(purge)
  // Either purge may have dropped either message, so the answer names none.
  const copies = (await rig.ask('a')).messages.map(({ copies: [copy] }) => [copy!.end, copy!.endedMs, copy!.by])
  expect(copies).toEqual(Array(2).fill(['purged', undefined, undefined]))
})

it('If a purge has spared delayed messages, a later expiry of the list leaves it unknown which has dropped one', async () => {
  const rig = new Rig()
  rig.publish([{ ...withId('a'), delayMs: 5 }, withId('a')])
  rig.world.machine.inspect((state) => purgeReady(state, state.queues.get('q')!))
  rig.world.advance(10)
  rig.publish(withId('a'))
  rig.world.machine.inspect((state) => purgeReady(state, state.queues.get('q')!, 'expired'))
  expect(await rig.tell('a')).toEqual(['q unknown', 'q unknown', 'q expired'])
})

it('An attempt stays with a copy that a purge has spared, though another copy arrives meanwhile', async () => {
  const rig = new Rig()
  const { app, world } = rig
  app.queue('r', 't', { durable: true })
  rig.publish({ ...withId('a'), delayMs: 5 })
  world.machine.inspect((state) => purgeReady(state, state.queues.get('q')!))
  world.advance(10)
  const { consumer } = app.consume('q', 1)
  world.advance(100)
  app.control({ type: 'move', queue: 'r', to: 'q' })
  world.advance(1)
  app.settle(consumer, 1, 1)
  expect(await rig.tell('a')).toEqual(['q [acknowledged] acknowledged by app; r moved by a move; q queued'])
})

it('A wall clock that is set back before an expiry does not give the expiry to a purged copy', async () => {
  const rig = new Rig()
  const { app, world } = rig
  rig.publish({})
  app.consume('q', 1)
  app.queue('r', 't', { durable: true })
  rig.publish(withId('a'))
  app.control(purge)
  app.control({ type: 'configureQueue', queue: 'q', settings: { ttlMs: 10 } })
  world.advance(100)
  app.control({ type: 'move', queue: 'r', to: 'q' })
  world.advance(1)
  const setBackMs = rig.wallMs - 50
  world.timeMs += 20
  world.applyBytes(entryOf(world.timeMs, [], setBackMs, setBackMs))
  expect(await rig.tell('a')).toEqual([`q purged by app; r moved by a move; q expired; ${DEAD_LETTERS} queued`])
})

it('The deletion of a queue ends its deliveries, and a new queue of that name is another one', async () => {
  const rig = new Rig()
  rig.publish([withId('a'), withId('a')])
  rig.app.consume('q', 1)
  rig.client('operator').control({ type: 'deleteQueue', queue: 'q' })
  rig.world.finish()
  rig.app.queue('q', 't', { durable: true })
  rig.publish(withId('a'))
  expect(await rig.tell('a')).toEqual(['q [removed] purged by operator', 'q purged by operator', 'q queued'])
  expect((await rig.ask('a')).messages.map(({ copies }) => copies[0]!.reason)).toEqual([
    'deleted',
    'deleted',
    undefined,
  ])
})

it('An expiry names no client, though a client has sent the entry', async () => {
  const rig = new Rig()
  rig.publish({ ...withId('a'), ttlMs: 5 })
  const { consumer } = rig.app.receive('q')
  rig.world.timeMs += 10
  rig.app.settle(consumer, 1, 1, 'released')
  expect(await rig.tell('a')).toEqual([`q [failed] expired; ${DEAD_LETTERS} queued`])
})

it('A message that fails without end keeps its newest attempts, and says that it lacks others', async () => {
  const rig = new Rig()
  rig.publish(withId('a'))
  const { consumer } = rig.app.consume('q')
  for (let delivery = 1; delivery <= 120; delivery++) rig.app.settle(consumer, delivery, 1, 'released')
  const { copies, isPartial } = (await rig.ask('a')).messages[0]!
  expect([copies[0]!.attempts.length, copies[0]!.attempts.at(-1)!.attempt, isPartial]).toEqual([100, 120, true])
})
