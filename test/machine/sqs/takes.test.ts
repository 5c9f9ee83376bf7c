/** What a take gets: batches of a key, and the same deliveries again when it is repeated. */

import { describe, expect, it } from 'vitest'
import { limits } from '../../../wire/limits.ts'
import { WALL_AHEAD_MS } from '../support/frames.ts'
import { deliveriesOf, receivedOf, resultOf, typesOf } from '../support/world.ts'
import { numbersOf, receiptsOf, TIMEOUT_MS, takeCommand, takeScene } from './scene.ts'

const keyed = (keys: string) => [...keys].map((key) => ({ key }))
const batchesKeys = true

describe('a take with batchesKeys', () => {
  it('gets the messages of a key together, and nobody gets more of them until all have ended', () => {
    const { send, take, settle } = takeScene()
    send('q', ...keyed('abaaba'))
    const first = take({ batchesKeys, max: 3 })
    expect([first, take({ batchesKeys })].map(numbersOf)).toEqual([
      [0, 2, 3],
      [1, 4],
    ])
    settle('release', [first[2]!])
    settle('ack', [first[0]!])
    expect(take({ batchesKeys })).toEqual([])
    settle('release', [first[1]!])
    expect(numbersOf(take({ batchesKeys }))).toEqual([2, 3, 5])
  })

  it('gets nothing of a key while one of its messages still waits for a retry', () => {
    const { world, client, send, take, runTimers } = takeScene({ retry: { initialMs: 1000 } })
    send('q', ...keyed('aaaaa'))
    take({ batchesKeys, max: 4 })
    client.control(takeCommand({ batchesKeys, waitMs: 60_000 }))
    runTimers(world.timeMs + TIMEOUT_MS + 1001)
    expect(world.machine.queues.inFlight('q', 10)).toMatchObject([0, 1, 2, 3, 4].map((position) => ({ position })))
  })

  it('shares no key with a take that waits beside it', () => {
    const { client, send } = takeScene()
    for (let i = 0; i < 2; i++) client.control(takeCommand({ batchesKeys, waitMs: 1000 }))
    const positions = deliveriesOf(send('q', ...keyed('aabab'))).map((each) => each.positions)
    expect(positions).toEqual([
      [0, 1, 3],
      [2, 4],
    ])
  })

  it.each([{ rate: { count: 2, perMs: 1000 } }, { perKey: { rate: { count: 2, perMs: 1000 } } }])(
    'stays within %j',
    (settings) => {
      const { send, take } = takeScene(settings)
      send('q', ...keyed('aaa'))
      expect(numbersOf(take({ batchesKeys }))).toEqual([0, 1])
    },
  )
})

describe('a take that waits', () => {
  it('keeps its queue from expiring, and the idle time counts from its end, with a margin', () => {
    const { world, take } = takeScene({ expiresMs: 1000 })
    take({ waitMs: 5000 })
    const exists = [5000, 1099, 1].map((ms) => world.advance(ms) && world.machine.queues.stats('q') !== undefined)
    expect(exists).toEqual([true, true, false])
  })

  it('neither keeps a queue that is not durable, nor deletes it when it ends', () => {
    const { world, client, take } = takeScene({ durable: false })
    take()
    take({ waitMs: 5000 })
    const { consumer } = client.consume('q')
    expect(typesOf(client.control({ type: 'cancel', consumer }))).toContain('cancelled')
    expect(world.machine.queues.stats('q')).toBeUndefined()
  })
})

describe('a take that repeats a requestId', () => {
  const options = { requestId: 'r', max: 2, visibilityTimeoutMs: 2 * limits.receiveRepeatMs }

  it('gets the same deliveries after its outcome, in any session, with a new deadline', () => {
    const { world, send, take, counts } = takeScene()
    send('q', {}, {}, {})
    const receipts = take(options)
    world.advance(limits.receiveRepeatMs - 1)
    const effects = world.open().control(takeCommand({ requestId: 'r' }))
    const { consumer } = resultOf(effects)
    expect(typesOf(effects)).toEqual(['outcome', 'deliver', 'received'])
    expect(deliveriesOf(effects)).toMatchObject([{ consumer, positions: [0, 1], attempts: [1, 1] }])
    expect([receivedOf(effects), receiptsOf(effects)]).toEqual([[[consumer, 2]], receipts])
    expect([TIMEOUT_MS - 1, 1].map((ms) => world.advance(ms) && counts().ready)).toEqual([1, 3])
  })

  it.each(['ack', 'extend', 'too late', 'another queue'] as const)('is a new take after: %s', (change) => {
    const { world, configure, send, take, settle } = takeScene()
    configure('other')
    send('q', {}, {}, {})
    const [first] = take(options)
    if (change === 'ack' || change === 'extend') settle(change, [first!], 60_000)
    if (change === 'too late') world.advance(limits.receiveRepeatMs)
    const queue = change === 'another queue' ? 'other' : 'q'
    expect(numbersOf(take({ ...options, queue }))).toEqual(queue === 'q' ? [2] : [])
  })

  it('repeats the latest take with that id, also after an earlier one has ended', () => {
    const { send, take, settle } = takeScene()
    send('q', {}, {}, {})
    const [first, second] = take(options)
    settle('ack', [first!])
    const latest = take(options)
    settle('ack', [second!])
    expect([numbersOf(latest), take(options)]).toEqual([[2], latest])
  })
})

describe('a poll without a log entry', () => {
  it.each([
    [2000, 200],
    [60_000, 1000],
  ])('is allowed while a queue with expiresMs %i outlasts it by that long: %i ms', (expiresMs, marginMs) => {
    const { world, take } = takeScene({ expiresMs })
    const needsRenewal = (afterMs: number) =>
      world.machine.queues.needsRenewal('q', world.timeMs + WALL_AHEAD_MS + afterMs)
    expect(needsRenewal(0)).toBe(true)
    take()
    // The last two stand for a node whose clock is slightly behind, and for a clock that was set back.
    expect([0, marginMs - 1, marginMs, -5, -5000].map(needsRenewal)).toEqual([false, false, true, false, true])
  })

  it('is not allowed once a delay or a visibility timeout has ended, although no entry has said so yet', () => {
    const { world, send, take } = takeScene()
    const isEmpty = (afterMs: number) => world.machine.queues.isEmptyAt('q', world.timeMs + WALL_AHEAD_MS + afterMs)
    send('q', { delayMs: 100 })
    expect([0, 90, 100].map(isEmpty)).toEqual([true, true, false])
    world.advance(100)
    expect(isEmpty(0)).toBe(false)
    take({ visibilityTimeoutMs: 500 })
    expect([0, 490, 500].map(isEmpty)).toEqual([true, true, false])
  })
})

it.each([
  [6, 'q'],
  [5, undefined],
])('In version %i, a receipt names this first queue after two moves and a dead-lettering: %s', (version, first) => {
  const { client, configure, send, take, runTimers } = takeScene({}, undefined, version)
  configure('second')
  configure('third', { maxAttempts: 1 })
  send('q', {})
  for (const [queue, to] of [
    ['q', 'second'],
    ['second', 'third'],
  ] as const) {
    client.control({ type: 'move', queue, to })
    runTimers(undefined, 1)
  }
  const receipts = [...take({ queue: 'third', visibilityTimeoutMs: 0 }), ...take({ queue: 'meshmq.dead-letters' })]
  expect(receipts.map(({ movedFrom }) => movedFrom)).toEqual([first, first])
})
