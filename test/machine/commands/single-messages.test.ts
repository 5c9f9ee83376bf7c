/** Single messages in queues that are longer than those of the random logs: blocks, heaps and pools are split. */

import { describe, expect, it } from 'vitest'
import { SINGLE_MESSAGE_SCAN_MAX } from '../../../node/machine/base/constants.ts'
import type { QueuedCopy } from '../../../node/machine/index.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import type { MessageState } from '../../../wire/model/queued-message.ts'
import { expectEqual } from '../../support/equal.ts'
import { Random } from '../../support/random.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { bytesOf, hexOf, restoredFrom } from '../support/checkpoints.ts'
import { finish, listAll } from '../support/listings.ts'
import { DEAD_LETTERS, scene } from '../support/scene.ts'
import { codeOf, deliveriesOf, resultOf, staleOf, typesOf, World } from '../support/world.ts'

const namesOf = (copies: readonly QueuedCopy[]) => copies.map(({ handle }) => `${handle.index}/${handle.position}`)
const handlesOf = (copies: readonly QueuedCopy[]) => copies.map(({ handle }) => handle)

function withQueue(world?: World) {
  const made = scene(world)
  made.configure('q')
  const list = (state: MessageState, queue = 'q') => listAll(made.world.machine, queue, state)
  const change = (type: 'removeMessages' | 'promoteMessages' | 'redriveMessages', copies: QueuedCopy[], queue = 'q') =>
    made.client.control({ type, queue, messages: handlesOf(copies) })
  return { ...made, list, change }
}

describe('a long queue', () => {
  const shapes: [string, MessageState, (i: number) => MessageAttributes][] = [
    ['long runs', 'ready', () => ({})],
    ['a row for each message', 'ready', (i) => ({ priority: i % 2, ttlMs: 1e6 })],
    ['keys that take turns', 'ready', (i) => ({ key: `${(i >> 1) % 2}` })],
    ['delays in runs', 'delayed', (i) => ({ delayMs: 1 + (((i >> 1) * 7919) % 5000) })],
  ]

  it.each(shapes)('with %s loses the removed messages and no others, and its captures lose none', (_, state, of) => {
    const { world, send, list, change } = withQueue(new World())
    const random = new Random(3)
    for (let frame = 0; frame < 3; frame++) send('q', ...Array.from({ length: 3000 }, (_, i) => of(i)))
    let left = list(state)
    expect(new Set(namesOf(left)).size).toBe(9000)
    const before = hexOf(bytesOf(world.machine.checkpoint()))
    const snapshot = world.machine.checkpoint()
    const twin = restoredFrom(bytesOf(world.machine.checkpoint()))
    for (const chosen of [random.shuffled(left).slice(0, 60), left.slice(0, 20), left.slice(-20)]) {
      const count = chosen.filter((each) => left.includes(each)).length
      expect(resultOf(change('removeMessages', chosen))).toEqual({ count })
      twin.apply(world.entries.length, 1, world.entries.at(-1)!)
      left = left.filter((each) => !chosen.includes(each))
    }
    expectEqual(namesOf(list(state)), namesOf(left))
    expectEqual(world.machine.inspect(brokenInvariants), [])
    expect(twin.stateHash()).toBe(world.machine.stateHash())
    expect(hexOf(bytesOf(snapshot)) === before).toBe(true)
  })

  it('finds a delivery or a retry by its handle alone when there are too many to scan', () => {
    const { world, client, send, change } = withQueue(new World())
    for (let frame = 0; frame < 3; frame++) send('q', ...Array(6000).fill({}))
    const first = (state: MessageState) =>
      finish(world.machine.queues.list('q', state, undefined, 1)!).map(({ copy }) => copy)
    const ready = first('ready')
    const consumers = [0, 1].map(() => client.consume('q', 9000).consumer)
    expect(world.machine.queues.stats('q')!.unsettled).toBeGreaterThan(SINGLE_MESSAGE_SCAN_MAX)
    expect(resultOf(change('removeMessages', ready))).toEqual({ count: 0 })
    expect(resultOf(change('removeMessages', first('in-flight')))).toEqual({ count: 1 })
    const held = first('in-flight')
    for (const consumer of consumers) client.settle(consumer, 1, 9000, 'released', 5000)
    expect(resultOf(change('promoteMessages', held))).toEqual({ count: 0 })
    expect(resultOf(change('promoteMessages', first('delayed')))).toEqual({ count: 1 })
  })
})

describe('a listing', () => {
  it('goes on after a message that has left the queue', () => {
    const { world, send, list, change } = withQueue()
    send('q', {}, { priority: 9 }, {}, {})
    const all = list('ready')
    const { cursor } = finish(world.machine.queues.list('q', 'ready', undefined, 2)!).at(-1)!
    change('removeMessages', all.slice(0, 2))
    const rest = finish(world.machine.queues.list('q', 'ready', cursor, 10)!)
    expect(rest.map(({ copy }) => copy.handle.position)).toEqual([2, 3])
  })

  it('shows each delayed message once although the wall clock jumps between two pages', () => {
    const { world, send } = withQueue()
    const clockMs = world.machine.wallMs
    send('q', { deliverAtMs: clockMs + 5000 }, { delayMs: 6000 }, { deliverAtMs: clockMs + 7000 })
    const { cursor } = finish(world.machine.queues.list('q', 'delayed', undefined, 2)!).at(-1)!
    world.clockMs = clockMs - 60_000
    world.advance(0)
    const rest = finish(world.machine.queues.list('q', 'delayed', cursor, 10)!)
    expect(rest.map(({ copy }) => [copy.handle.position, copy.untilMs])).toEqual([[2, clockMs + 7000]])
  })
})

describe('removing a message in flight', () => {
  it('tells its holder, frees its key, and makes a late settle stale', () => {
    const { client, send, list, change } = withQueue()
    send('q', { key: 'k' }, { key: 'k' })
    const { consumer } = client.consume('q')
    const effects = change('removeMessages', list('in-flight'))
    expect(typesOf(effects)).toEqual(['removed', 'outcome', 'audited', 'deliver'])
    expect(effects[0]).toMatchObject({ consumer, delivery: 1 })
    expect(deliveriesOf(effects)[0]!.positions).toEqual([1])
    expect(staleOf(client.settle(consumer, 1, 1, 'rejected'))).toEqual([[consumer, 1, 1]])
    expect(list('ready', DEAD_LETTERS)).toEqual([])
  })
})

describe('the copies of one message in a dead-letter queue', () => {
  it('have their own handles, and go back to their own queues', () => {
    const { world, client, list, change, ready } = withQueue()
    for (const queue of ['a', 'b']) client.queue(queue, 'x')
    client.publish('x')
    for (const queue of ['a', 'b']) client.settle(client.receive(queue).consumer, 1, 1, 'rejected')
    const [fromA, fromB] = list('ready', DEAD_LETTERS)
    const wanted = new Map([[fromA!.handle.index, [0]]])
    expect(finish(world.machine.queues.locate(DEAD_LETTERS, wanted, { origin: 'b' })!)).toEqual([fromB])
    expect(resultOf(change('redriveMessages', [fromB!, fromB!], DEAD_LETTERS))).toEqual({
      count: 1,
      full: 0,
      orphaned: 0,
    })
    expect(ready('a', 'b', DEAD_LETTERS)).toEqual([0, 1, 1])
  })
})

describe('a command on single messages', () => {
  it.each([
    [[]],
    [Array(101).fill({ index: 1, position: 0 })],
    [[null]],
    [[{ index: -1, position: 0 }]],
    [[{ index: 1, position: 0, key: 5 }]],
    [[{ index: 1, position: 0, dueMs: Number.NaN }]],
    ['all'],
  ])('with invalid handles is rejected (%#)', (messages) => {
    const { client } = withQueue()
    expect(codeOf(client.control({ type: 'removeMessages', queue: 'q', messages: messages as never }))).toBe(
      'Validation',
    )
  })
})
