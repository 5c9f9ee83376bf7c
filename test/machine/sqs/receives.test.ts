/** What a receive gets: batches of a key, and the same deliveries again when it is repeated. */

import { describe, expect, it } from 'vitest'
import { limits } from '../../../wire/limits.ts'
import { WALL_AHEAD_MS } from '../support/frames.ts'
import { deliveriesOf, receivedOf, resultOf, typesOf } from '../support/world.ts'
import { numbersOf, receiptsOf, sqsReceiveCommand, sqsScene, TIMEOUT_MS } from './scene.ts'

const keyed = (keys: string) => [...keys].map((key) => ({ key }))
const batchesKeys = true

describe('a receive with batchesKeys', () => {
  it('gets the messages of a key together, and nobody gets more of them until all have ended', () => {
    const { send, sqsReceive, settle } = sqsScene()
    send('q', ...keyed('abaaba'))
    const first = sqsReceive({ batchesKeys, max: 3 })
    expect([first, sqsReceive({ batchesKeys })].map(numbersOf)).toEqual([
      [0, 2, 3],
      [1, 4],
    ])
    settle('release', [first[2]!])
    settle('ack', [first[0]!])
    expect(sqsReceive({ batchesKeys })).toEqual([])
    settle('release', [first[1]!])
    expect(numbersOf(sqsReceive({ batchesKeys }))).toEqual([2, 3, 5])
  })

  it('gets nothing of a key while one of its messages still waits for a retry', () => {
    const { world, client, send, sqsReceive, runTimers } = sqsScene({ retry: { initialMs: 1000 } })
    send('q', ...keyed('aaaaa'))
    sqsReceive({ batchesKeys, max: 4 })
    client.control(sqsReceiveCommand({ batchesKeys, waitMs: 60_000 }))
    runTimers(world.timeMs + TIMEOUT_MS + 1001)
    expect(world.machine.queues.inFlight('q', 10)).toMatchObject([0, 1, 2, 3, 4].map((position) => ({ position })))
  })

  it('shares no key with a receive that waits beside it', () => {
    const { client, send } = sqsScene()
    for (let i = 0; i < 2; i++) client.control(sqsReceiveCommand({ batchesKeys, waitMs: 1000 }))
    const positions = deliveriesOf(send('q', ...keyed('aabab'))).map((each) => each.positions)
    expect(positions).toEqual([
      [0, 1, 3],
      [2, 4],
    ])
  })

  it.each([{ rate: { count: 2, perMs: 1000 } }, { perKey: { rate: { count: 2, perMs: 1000 } } }])(
    'stays within %j',
    (settings) => {
      const { send, sqsReceive } = sqsScene(settings)
      send('q', ...keyed('aaa'))
      expect(numbersOf(sqsReceive({ batchesKeys }))).toEqual([0, 1])
    },
  )
})

describe('a receive that waits', () => {
  it('keeps its queue from expiring, and the idle time counts from its end, with a margin', () => {
    const { world, sqsReceive } = sqsScene({ expiresMs: 1000 })
    sqsReceive({ waitMs: 5000 })
    const exists = [5000, 1099, 1].map((ms) => world.advance(ms) && world.machine.queues.stats('q') !== undefined)
    expect(exists).toEqual([true, true, false])
  })

  it('neither keeps a queue that is not durable, nor deletes it when it ends', () => {
    const { world, client, sqsReceive } = sqsScene({ durable: false })
    sqsReceive()
    sqsReceive({ waitMs: 5000 })
    const { consumer } = client.consume('q')
    expect(typesOf(client.control({ type: 'cancel', consumer }))).toContain('cancelled')
    expect(world.machine.queues.stats('q')).toBeUndefined()
  })
})

describe('a receive that repeats a requestId', () => {
  const options = { requestId: 'r', max: 2, visibilityTimeoutMs: 2 * limits.receiveRepeatMs }

  it('gets the same deliveries after its outcome, in any session, with a new deadline', () => {
    const { world, send, sqsReceive, counts } = sqsScene()
    send('q', {}, {}, {})
    const receipts = sqsReceive(options)
    world.advance(limits.receiveRepeatMs - 1)
    const effects = world.open().control(sqsReceiveCommand({ requestId: 'r' }))
    const { consumer } = resultOf(effects)
    expect(typesOf(effects)).toEqual(['outcome', 'deliver', 'received'])
    expect(deliveriesOf(effects)).toMatchObject([{ consumer, positions: [0, 1], attempts: [1, 1] }])
    expect([receivedOf(effects), receiptsOf(effects)]).toEqual([[[consumer, 2]], receipts])
    expect([TIMEOUT_MS - 1, 1].map((ms) => world.advance(ms) && counts().ready)).toEqual([1, 3])
  })

  it.each(['ack', 'extend', 'too late', 'another queue'] as const)('is a new take after: %s', (change) => {
    const { world, configure, send, sqsReceive, settle } = sqsScene()
    configure('other')
    send('q', {}, {}, {})
    const [first] = sqsReceive(options)
    if (change === 'ack' || change === 'extend') settle(change, [first!], 60_000)
    if (change === 'too late') world.advance(limits.receiveRepeatMs)
    const queue = change === 'another queue' ? 'other' : 'q'
    expect(numbersOf(sqsReceive({ ...options, queue }))).toEqual(queue === 'q' ? [2] : [])
  })

  it('repeats the latest take with that id, also after an earlier one has ended', () => {
    const { send, sqsReceive, settle } = sqsScene()
    send('q', {}, {}, {})
    const [first, second] = sqsReceive(options)
    settle('ack', [first!])
    const latest = sqsReceive(options)
    settle('ack', [second!])
    expect([numbersOf(latest), sqsReceive(options)]).toEqual([[2], latest])
  })
})

describe('a poll without a log entry', () => {
  it.each([
    [2000, 200],
    [60_000, 1000],
  ])('is allowed while a queue with expiresMs %i outlasts it by that long: %i ms', (expiresMs, marginMs) => {
    const { world, sqsReceive } = sqsScene({ expiresMs })
    const needsRenewal = (afterMs: number) =>
      world.machine.queues.needsRenewal('q', world.timeMs + WALL_AHEAD_MS + afterMs)
    expect(needsRenewal(0)).toBe(true)
    sqsReceive()
    // The last two stand for a node whose clock is slightly behind, and for a clock that was set back.
    expect([0, marginMs - 1, marginMs, -5, -5000].map(needsRenewal)).toEqual([false, false, true, false, true])
  })

  it('is not allowed once a delay or a visibility timeout has ended, although no entry has said so yet', () => {
    const { world, send, sqsReceive } = sqsScene()
    const isEmpty = (afterMs: number) => world.machine.queues.isEmptyAt('q', world.timeMs + WALL_AHEAD_MS + afterMs)
    send('q', { delayMs: 100 })
    expect([0, 90, 100].map(isEmpty)).toEqual([true, true, false])
    world.advance(100)
    expect(isEmpty(0)).toBe(false)
    sqsReceive({ visibilityTimeoutMs: 500 })
    expect([0, 490, 500].map(isEmpty)).toEqual([true, true, false])
  })
})

it.each([
  [6, 'q'],
  [5, undefined],
])('In version %i, a receipt names this first queue after two moves and a dead-lettering: %s', (version, first) => {
  const { client, configure, send, sqsReceive, runTimers } = sqsScene({}, undefined, version)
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
  const receipts = [
    ...sqsReceive({ queue: 'third', visibilityTimeoutMs: 0 }),
    ...sqsReceive({ queue: 'meshmq.dead-letters' }),
  ]
  expect(receipts.map(({ movedFrom }) => movedFrom)).toEqual([first, first])
})
