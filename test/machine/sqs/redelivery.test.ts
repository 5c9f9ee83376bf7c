/** The order in which takes get messages again: moving back, retries within a batch, and dead letters with keys. */

import { describe, expect, it } from 'vitest'
import { MirroredWorld } from '../support/checkpoints.ts'
import { DEAD_LETTERS } from '../support/scene.ts'
import { streamScene } from '../support/stream-scene.ts'
import { deliveriesOf, World } from '../support/world.ts'
import { numbersOf, receiptsOf, settleCommand, sqsReceiveCommand, sqsScene, TIMEOUT_MS } from './scene.ts'

type Scene = ReturnType<typeof sqsScene>

const keyed = (keys: string) => [...keys].map((key) => ({ key }))
const batchesKeys = true

/** Takes and releases one message at a time. Returns their numbers. */
function fail({ sqsReceive, settle }: Scene, times: number, options = {}): string {
  return Array.from({ length: times }, () => {
    const receipts = sqsReceive({ max: 1, ...options })
    settle('release', receipts)
    return numbersOf(receipts)
  }).join('')
}

describe('a message that has failed in three takes', () => {
  it.each([
    ['is plain', {}, {}],
    ['has a TTL and a priority', { ttlMs: 60_000 }, { ttlMs: 50_000, priority: 7 }],
  ])('goes behind the others after each failure if it %s', (_, settings, attributes) => {
    const scene = sqsScene(settings)
    scene.send('q', attributes, attributes)
    expect(fail(scene, 10)).toBe('0001110101')
  })

  it('comes before the messages that are sent later', () => {
    const scene = sqsScene()
    scene.send('q', {}, {})
    fail(scene, 3)
    scene.send('q', {}, {}, {})
    expect(scene.sqsReceive().map(({ attempt }) => attempt)).toEqual([1, 4, 1, 1, 1])
  })

  it.each([
    ['lets the others of its key pass if the key orders nothing', 1000, {}, '0001'],
    ['stays first in its key otherwise', 1, {}, '0000'],
    ['stays first for receives with batchesKeys', 1000, { batchesKeys }, '0000'],
  ])('%s', (_, concurrency, options, expected) => {
    const scene = sqsScene({ perKey: { concurrency } })
    scene.send('q', ...keyed('aa'))
    expect(fail(scene, 4, options)).toBe(expected)
  })

  it.each([
    ['the same key', keyed('aaaaa'), {}, '000123'],
    ['the same key, with the highest concurrency', keyed('aaaaa'), { perKey: { concurrency: 1000 } }, '000123'],
    ['another key', keyed('abbbbbb'), {}, '01020345'],
    ['a key, unlike itself', [{}, ...keyed('bbbbbb')], {}, '01020345'],
  ])('waits for all older messages that have %s', (_, messages, settings, expected) => {
    const { send, sqsReceive, settle } = sqsScene(settings)
    send('q', ...messages)
    const numbers = Array.from({ length: expected.length + 2 }, () => {
      const receipts = sqsReceive({ max: 1 })
      settle(numbersOf(receipts)[0] === 0 ? 'release' : 'ack', receipts)
      return numbersOf(receipts)
    })
    expect(numbers.join('')).toBe(`${expected}${messages.length - 1}0`)
  })

  it('stays first in its key for other consumers, and keeps the key busy', () => {
    const scene = sqsScene()
    scene.send('q', ...keyed('aaa'))
    expect(fail(scene, 6)).toBe('000111')
    scene.client.consume('q')
    expect(scene.world.machine.queues.inFlight('q', 10)).toMatchObject([{ position: 0 }])
    expect(numbersOf(scene.sqsReceive())).toEqual([2, 1])
  })

  it('keeps its position in its key among thousands that were moved back', () => {
    const { world, send, sqsReceive, settle } = sqsScene({}, new World())
    for (let i = 0; i < 3; i++) send('q', ...keyed('a'.repeat(1000)))
    for (let i = 0; i < 130; i++) settle('release', sqsReceive({ max: 100 }).reverse())
    const order = sqsReceive({ max: 1000, batchesKeys }).map(({ message }) => 1000 * message.index + message.position)
    expect([order.length, order]).toEqual([1000, order.map((_, i) => order[0]! + i)])
    expect(world.machine.queues.stats('q')).toMatchObject({ ready: 2000 })
  })

  it('stays first for other consumers, and in machine version 5', () => {
    const [scene, former] = [sqsScene(), sqsScene({}, undefined, 5)]
    for (const { send } of [scene, former]) send('q', {}, {})
    expect([fail(scene, 3), fail(former, 5)]).toEqual(['000', '00000'])
    scene.client.receive('q')
    expect(scene.world.machine.queues.inFlight('q', 1)).toMatchObject([{ position: 0 }])
  })

  it('lets the messages pass that its group has not read from the stream yet', () => {
    const { client, declare, publish } = streamScene()
    declare('s')
    client.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
    const attempts = Array.from({ length: 5 }, () => {
      publish([2])
      const receipts = receiptsOf(client.control(sqsReceiveCommand({ queue: 's.g', max: 1 })))
      client.control(settleCommand('release', receipts, 0, 's.g'))
      return receipts[0]!.attempt
    })
    expect(attempts).toEqual([1, 2, 3, 4, 1])
  })

  it('expires at its original time', () => {
    const scene = sqsScene({ ttlMs: 1000 })
    scene.send('q', {})
    scene.world.advance(600)
    scene.send('q', {})
    fail(scene, 3)
    expect([399, 1].map((ms) => scene.world.advance(ms) && scene.counts().ready)).toEqual([2, 1])
  })

  it.each([{}, { key: 'k', priority: 7, ttlMs: 50_000 }])('is still found by its first receipt: %j', (attributes) => {
    const scene = sqsScene({ perKey: { concurrency: 1000 } })
    scene.send('q', attributes)
    const first = scene.sqsReceive()
    scene.settle('release', first)
    fail(scene, 3)
    expect([scene.settle('ackLate', first), scene.counts().ready]).toEqual([{}, 0])
  })
})

describe('a busy key', () => {
  it.each([
    ['does not hold back a receive', {}, 6, [1, 2]],
    ['holds it back with perKey', { perKey: { concurrency: 2 } }, 6, [1]],
    ['holds it back in machine version 5', {}, 5, []],
  ])('%s', (_, settings, version, expected) => {
    const { client, send, sqsReceive } = sqsScene(settings, undefined, version)
    send('q', ...keyed('aaa'))
    client.control({ type: 'receive', queue: 'q', max: 1, waitMs: 0, visibilityTimeoutMs: TIMEOUT_MS })
    expect(numbersOf(sqsReceive())).toEqual(expected)
  })

  it('still holds back the receives of a queue from before the upgrade', () => {
    const world = new MirroredWorld()
    const { send, sqsReceive } = sqsScene({}, world, 5)
    world.raise(6)
    send('q', ...keyed('aaa'))
    expect(numbersOf(sqsReceive())).toEqual([0])
  })

  it('gives its next message to a waiting receive, and not to a consumer that has waited for longer', () => {
    const { client, send } = sqsScene()
    client.consume('q')
    send('q', ...keyed('a'))
    client.control(sqsReceiveCommand({ waitMs: 1000 }))
    expect(numbersOf(receiptsOf(send('q', ...keyed('aa'))))).toEqual([0, 1])
  })
})

describe('a message that is requeued from a batch', () => {
  it.each([
    [0, []],
    [1, [0]],
    [2, [0, 1]],
  ])('comes again unless an earlier one is in flight: %i is held', (held, expected) => {
    const { world, send, sqsReceive, settle } = sqsScene()
    send('q', ...keyed('aaaa'))
    settle('extend', [sqsReceive({ batchesKeys, max: 3 })[held]!], 2 * TIMEOUT_MS)
    world.advance(TIMEOUT_MS)
    const again = sqsReceive({ batchesKeys })
    expect(numbersOf(again)).toEqual(expected)
    settle('ack', again)
    expect(sqsReceive({ batchesKeys })).toEqual([])
  })

  it('goes to a waiting receive, and not to another consumer that has waited for longer', () => {
    const { world, client, send, sqsReceive, settle } = sqsScene()
    send('q', ...keyed('aa'))
    settle('extend', [sqsReceive({ batchesKeys })[0]!], 10)
    client.consume('q')
    client.control(sqsReceiveCommand({ batchesKeys, waitMs: 1000 }))
    const effects = world.advance(10)
    expect([deliveriesOf(effects).length, numbersOf(receiptsOf(effects))]).toEqual([1, [0]])
  })

  it.each([
    [6, '2020'],
    [5, '2222'],
  ])('takes turns with the other keys in machine version %i: %s', (version, expected) => {
    const scene = sqsScene({}, undefined, version)
    scene.send('q', ...keyed('aab'))
    scene.settle('release', [scene.sqsReceive({ batchesKeys, max: 2 })[0]!])
    expect(fail(scene, 4, { batchesKeys })).toBe(expected)
  })
})

describe('the dead letters of receives with batchesKeys', () => {
  function deadScene(world?: World) {
    const scene = sqsScene({}, world)
    scene.configure('dead')
    const kill = (queue: string, keys: string, options = {}) => {
      scene.configure(queue, { deadLetter: 'dead', maxAttempts: 1 })
      scene.send(queue, ...keyed(keys))
      scene.settle('release', scene.sqsReceive({ queue, batchesKeys, ...options }), 0, queue)
    }
    return { ...scene, kill, takeDead: (max = 10) => scene.sqsReceive({ queue: 'dead', batchesKeys, max }) }
  }

  it('wait while an earlier one of their key is in flight, as do messages that are sent to their queue', () => {
    const { kill, takeDead, send, settle } = deadScene()
    kill('q', 'aaba')
    send('dead', ...keyed('a'))
    const first = takeDead(1)
    expect([first, takeDead()].map(numbersOf)).toEqual([[0], [2]])
    settle('ack', first, 0, 'dead')
    expect(numbersOf(takeDead())).toEqual([1, 3, 0])
  })

  it('do not overtake the dead letters of other consumers', () => {
    const { kill, takeDead } = deadScene()
    for (const batchesKeys of [false, false, true]) kill('q', 'a', { batchesKeys })
    const indexes = takeDead().map(({ message }) => message.index)
    expect([indexes.length, indexes]).toEqual([3, indexes.toSorted((a, b) => a - b)])
  })

  it('are counted, peeked and redriven by their source', () => {
    const { world, client, kill, counts, runTimers } = deadScene()
    kill('q', 'aa')
    kill('r', 'aab')
    expect(world.machine.queues.deadLetters('dead').map(({ messages }) => messages)).toEqual([2, 3])
    expect(world.machine.queues.peek('dead', 1, { origin: 'r' })!.deaths).toMatchObject([[{ queue: 'r' }]])
    client.control({ type: 'redrive', queue: 'dead', origin: 'r' })
    runTimers(world.timeMs + 10)
    expect(['q', 'r', 'dead'].map((queue) => counts(queue).ready)).toEqual([0, 3, 2])
  })

  it('are redriven in small steps, since each is looked up in the list of its key', () => {
    const { world, client, kill, counts, runTimers } = deadScene(new World())
    for (let i = 0; i < 20; i++) kill('q', 'a'.repeat(100), { max: 100 })
    client.control({ type: 'redrive', queue: 'dead' })
    world.advance(1)
    expect(counts().ready).toBeLessThan(1000)
    runTimers(world.timeMs + 100)
    expect(counts().ready).toBe(2000)
  })

  it('hold nothing back in the default dead-letter queue, which all queues share', () => {
    const { send, sqsReceive, settle } = sqsScene({ maxAttempts: 1 })
    send('q', ...keyed('aa'))
    settle('release', sqsReceive({ batchesKeys }))
    expect(sqsReceive({ queue: DEAD_LETTERS })).toHaveLength(2)
  })
})

it("does not let a message's own maxAttempts exceed the queue's in receives", () => {
  const { send, sqsReceive, settle, counts } = sqsScene({ maxAttempts: 1 })
  send('q', { maxAttempts: 10_000 })
  settle('release', sqsReceive())
  expect([counts().ready, counts('meshmq.dead-letters').ready]).toEqual([0, 1])
})
