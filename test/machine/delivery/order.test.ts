/**
 * Messages that are enqueued other than by a publish sort after all earlier messages, though their bodies are older.
 * The tests move messages in the state itself, between two entries, as apply would.
 */

import { isDeepStrictEqual } from 'node:util'
import { describe, expect, it } from 'vitest'
import { publishedNumber } from '../../../node/machine/backlog/order-key.ts'
import { markDirty } from '../../../node/machine/delivery/dispatch.ts'
import { messagePosition } from '../../../node/machine/entry/entry.ts'
import { CheckpointReader, type Effect, Machine, type RestoredState } from '../../../node/machine/index.ts'
import { createState } from '../../../node/machine/protocols.ts'
import { ApplyContext } from '../../../node/machine/state/apply-context.ts'
import { Queue, type State } from '../../../node/machine/state/state.ts'
import { limits } from '../../../wire/limits.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { fc, runs } from '../../support/property.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { bytesOf, hexOf } from '../support/checkpoints.ts'
import { type Client, deliveriesOf, World } from '../support/world.ts'

/** Moves up to `count` messages to the end of another queue, as a timer of the next entry would. */
function move(state: State, from: string, to: string, count: number): void {
  const step = new ApplyContext(state, state.appliedIndex + 1)
  const [source, target] = [state.queues.get(from)!, state.queues.get(to)!]
  for (let left = count; left > 0 && source.backlog.ready > 0;) {
    const run = source.backlog.take(left, 0)
    target.backlog.append({ ...run, ...step.nextOrderKey(run.count) })
    left -= run.count
  }
  markDirty(state, target)
}

/** Replaces the machine's state by one that the test can reach. */
function adopt(machine: Machine, state: State): State {
  machine.restore({ group: 0, take: () => state } as unknown as RestoredState)
  return state
}

/**
 * A world whose messages can be moved. Its twin does the same, and is restored from a checkpoint when the test says so.
 */
class MovingWorld extends World {
  readonly #state = adopt(this.machine, createState())
  readonly #twin = new Machine()
  #twinState = adopt(this.#twin, createState())

  constructor() {
    super()
    for (const machine of [this.machine, this.#twin]) machine.raise(MACHINE_VERSION)
  }

  override applyBytes(entry: Uint8Array): Effect[] {
    const effects = super.applyBytes(entry)
    expect(this.machine.inspect(brokenInvariants)).toEqual([])
    expect(isDeepStrictEqual(this.#twin.apply(this.entries.length, 1, entry), effects)).toBe(true)
    expect(this.#twin.stateHash()).toBe(this.machine.stateHash())
    return effects
  }

  move(from: string, to: string, count: number): Effect[] {
    for (const state of [this.#state, this.#twinState]) move(state, from, to, count)
    return this.advance(0)
  }

  restoreTwin(): void {
    const chunks = bytesOf(this.#twin.checkpoint())
    const reader = new CheckpointReader()
    for (const chunk of chunks) reader.push(chunk)
    this.#twinState = adopt(this.#twin, reader.finish().take())
    expect(hexOf(bytesOf(this.#twin.checkpoint()))).toBe(hexOf(chunks))
  }
}

/** Bodies are published to `one` and `two`, and moved to `target`, which gets messages of its own as well. */
function scene() {
  const world = new MovingWorld()
  const client = world.open({ leaseMs: limits.delayMsMax })
  client.queue('one', 'dead')
  client.queue('two', 'dead')
  client.queue('target', 'alive')
  return { world, client }
}

function placesOf(effects: readonly Effect[]): string[] {
  return deliveriesOf(effects).flatMap(({ indexes, positions }) =>
    indexes.map((index, i) => `${index}/${positions[i]}`),
  )
}

describe('a message that moved behind newer ones', () => {
  it('keeps its position when it is requeued, and when the state is restored', () => {
    const { world, client } = scene()
    const first = world.entries.length + 1
    client.publish('dead', 'dead')
    client.publish('alive')
    world.move('one', 'target', 2)
    client.publish('alive')
    world.restoreTwin()
    const { consumer, effects } = client.consume('target')
    const places = placesOf(effects)
    expect(places).toEqual([`${first + 1}/0`, `${first}/0`, `${first}/1`, `${first + 3}/0`])
    world.restoreTwin()
    expect(placesOf(client.settle(consumer, 1, 4, 'released'))).toEqual(places)
    client.settle(consumer, 5, 4, 'released', 100)
    world.restoreTwin()
    expect(placesOf(world.advance(100))).toEqual(places)
  })

  it('coexists with a second copy of its body that came from another queue', () => {
    const { world, client } = scene()
    client.publish('dead', 'dead')
    world.move('one', 'target', 2)
    world.move('two', 'target', 2)
    const { consumer, effects } = client.consume('target')
    const places = placesOf(effects)
    expect(new Set(places).size).toBe(2)
    expect(places).toEqual([...places.slice(0, 2), ...places.slice(0, 2)])
    client.settle(consumer, 2, 1)
    expect(placesOf(client.settle(consumer, 1, 4, 'released'))).toEqual([places[0], ...places.slice(2)])
  })

  it('keeps its position whatever else happens, on replicas that were restored and on others', async () => {
    const small = fc.nat({ max: 5 })
    const step = fc.record({
      type: fc.constantFrom('publish', 'publish', 'move', 'move', 'settle', 'settle', 'settle', 'advance', 'restore'),
      from: fc.constantFrom('one', 'two'),
      a: small,
      b: small,
    })
    await fc.assert(
      fc.property(fc.array(step, { minLength: 5, maxLength: 60, size: 'max' }), (steps) => {
        const { world, client } = scene()
        const model = new OrderedQueue()
        const { consumer } = client.consume('target', 6)
        /** What waits in the two queues that messages are moved from. */
        const waiting = { one: [] as string[], two: [] as string[] }
        for (const { type, from, a, b } of steps) {
          if (type === 'publish') {
            const topics = Array.from({ length: a + 1 }, (_, i) => ((a + b + i) % 3 === 0 ? 'alive' : 'dead'))
            const index = world.entries.length + 1
            for (const [i, topic] of topics.entries()) {
              if (topic === 'alive') model.join(`${index}/${i}`)
              else for (const queue of [waiting.one, waiting.two]) queue.push(`${index}/${i}`)
            }
            model.take(client.publish(...topics))
          } else if (type === 'move') {
            for (const place of waiting[from].splice(0, a + 1)) model.join(place)
            model.take(world.move(from, 'target', a + 1))
          } else if (type === 'settle') {
            model.take(settleSome(client, consumer, model, a, b))
          } else if (type === 'advance') {
            model.release()
            model.take(world.advance(100))
          } else world.restoreTwin()
        }
      }),
      { numRuns: runs(60) },
    )
  })
})

it('a checkpoint of machine version 3, which has no order keys, throws instead of dropping one', () => {
  const machine = new Machine()
  const state = adopt(machine, createState())
  const queue = new Queue(1, 'q', true, undefined)
  queue.backlog.append({
    index: 1,
    position: 0,
    count: 1,
    attempts: 0,
    ...new ApplyContext(state, 2).nextOrderKey(1),
    metadata: undefined,
  })
  state.queues.set('q', queue)
  expect(() => bytesOf(machine.checkpoint())).toThrow('an order key')
})

it('order numbers of an entry increase as its messages are enqueued, by a publish or otherwise', () => {
  const step = new ApplyContext(createState(), 7)
  const numbers = [step.nextOrderKey(3).orderNumber + 2]
  for (step.frame = 0; step.frame < 4096; step.frame += 455) {
    for (const i of [0, limits.frameMessagesMax - 1]) numbers.push(publishedNumber(messagePosition(step.frame, i)))
    for (const count of [1, limits.queuedMessagesMax / 10])
      numbers.push(step.nextOrderKey(count).orderNumber + count - 1)
  }
  expect(numbers).toEqual([...new Set(numbers)].sort((a, b) => a - b))
  expect(numbers.every(Number.isSafeInteger)).toBe(true)
})

/** Settles up to `b` of the unacked deliveries: most are requeued, some of them with a delay. */
function settleSome(client: Client, consumer: number, model: OrderedQueue, a: number, b: number): Effect[] {
  const [first = 1] = [...model.open.keys()].slice(a)
  const settled = Array.from({ length: b }, (_, i) => first + i)
  if (a === 0) {
    model.settle(settled, 'gone')
    return client.settle(consumer, first, b)
  }
  model.settle(settled, a < 3 ? 'delayed' : 'free')
  return client.settle(consumer, first, b, 'released', a < 3 ? 100 : 0)
}

interface OrderedMessage {
  readonly place: string
  is: 'free' | 'open' | 'delayed' | 'gone'
}

/** A queue as a list in the order in which messages were enqueued, with one consumer. */
class OrderedQueue {
  readonly #messages: OrderedMessage[] = []
  readonly open = new Map<number, OrderedMessage>()
  #delivery = 0

  join(place: string): void {
    this.#messages.push({ place, is: 'free' })
  }

  /** The consumer must have got the first free messages. */
  take(effects: readonly Effect[]): void {
    const places = placesOf(effects)
    const free = this.#messages.filter(({ is }) => is === 'free').slice(0, 6 - this.open.size)
    expect(places).toEqual(free.map(({ place }) => place))
    for (const message of free) {
      message.is = 'open'
      this.open.set(++this.#delivery, message)
    }
  }

  settle(deliveries: readonly number[], is: 'free' | 'delayed' | 'gone'): void {
    for (const delivery of deliveries) {
      const message = this.open.get(delivery)
      if (message !== undefined) message.is = is
      this.open.delete(delivery)
    }
  }

  release(): void {
    for (const message of this.#messages) if (message.is === 'delayed') message.is = 'free'
  }
}
