import { expect, it } from 'vitest'
import { ordered, withCrash } from '../../../node/machine/backlog/message-metadata.ts'
import type { MessageRange } from '../../../node/machine/backlog/order-key.ts'
import { detach } from '../../../node/machine/delivery/detached.ts'
import { addResult, applyResultRule } from '../../../node/machine/delivery/results.ts'
import { CheckpointReader, Machine, type Schedule } from '../../../node/machine/index.ts'
import { addKafkaGroup, resetTimer } from '../../../node/machine/kafka/rules/group-lifecycle.ts'
import { kafkaOf } from '../../../node/machine/kafka/state/kafka.ts'
import { retireConsumer } from '../../../node/machine/lifecycle/consumers.ts'
import { groupTotalsOf } from '../../../node/machine/redis/state/redis.ts'
import { DedupKey } from '../../../node/machine/state/dedup/key.ts'
import {
  addStreamGroup,
  type Consumer,
  keepKeys,
  type Queue,
  type Session,
  type State,
  Stream,
} from '../../../node/machine/state/state.ts'
import { Partition } from '../../../node/machine/stream/partition.ts'
import { isInvariantError } from '../../../raft/index.ts'
import { World } from '../support/world.ts'
import { brokenInvariants, invariants } from './invariants.ts'

const schedule: Schedule = {
  ...{ id: 7, revision: 7, owner: '', isPlanned: true, dueMs: 1, fromMs: 0, firedMs: 0 },
  ...{ runs: 0, skipped: 0, requested: 0, lastDueMs: 0, lastRunMs: 0 },
  ...{ formerOwner: '', isPaused: false, isLastSkipped: false },
  definition: { schedule: 's', everyMs: 100, topic: 'a', message: 'AAE=', missed: 'last' },
}

interface Scene {
  readonly state: State
  /**
   * Has consumers, of which `busy` holds messages and `idle` has credit. Its messages are requeued, delayed, or were
   * never delivered.
   */
  readonly queue: Queue
  readonly busy: Consumer
  readonly idle: Consumer
  /** A receive that waits, on a queue without messages. */
  readonly waiting: Consumer
  readonly attached: Session
  readonly detached: Session
}

/** A state to which each invariant applies. */
function scene(): Scene {
  const world = new World()
  const client = world.open()
  const away = world.open()
  client.queue('q', 'a')
  client.queue('empty', 'b')
  client.control({ type: 'listen', pattern: 'a' })
  const busy = client.consume('q', 6).consumer
  client.publish(...new Array<string>(12).fill('a'))
  client.settle(busy, 1, 2, 'released', 500)
  client.settle(busy, 3, 1, 'released')
  const idle = client.consume('empty', 6).consumer
  const waiting = client.receive('empty', 1, 1000).consumer
  client.control({ type: 'consume', queue: 'none', prefetch: 1, visibilityTimeoutMs: 1 })
  away.detach()
  const reader = new CheckpointReader()
  for (const chunk of world.machine.checkpoint().chunks()) reader.push(chunk)
  const state = reader.finish().take()
  return {
    state,
    queue: state.queues.get('q')!,
    busy: state.consumers.get(busy)!,
    idle: state.consumers.get(idle)!,
    waiting: state.consumers.get(waiting)!,
    attached: state.sessions.get(client.session)!,
    detached: state.sessions.get(away.session)!,
  }
}

function messages(index: number, position = 0, count = 1): MessageRange {
  return { index, position, count, attempts: 1, orderIndex: 0, orderNumber: 0, metadata: undefined }
}

function firstOf({ backlog }: Queue): MessageRange {
  return backlog.snapshot().lists[0]!.ready!.next()
}

function bindToExchange({ exchanges }: State, to: Queue): void {
  exchanges.bind({ from: exchanges.get('amq.direct')!, to, key: 'k', arguments: '{}' })
}

/** Gives the queue a result that breaks no invariant. */
function keepResult({ state, queue }: Scene): NonNullable<Queue['results']> {
  queue.settings = { results: { ttlMs: 5000 } }
  const ended = { state: 'completed', attempt: 1, timeMs: state.timeMs, wallMs: 0 } as const
  addResult(state, queue, { session: 7, sequence: 1, ...ended, value: undefined, message: undefined })
  applyResultRule(state, queue)
  return queue.results!
}

/** Turns a consumer into a detached take that breaks no invariant. */
function detachedTake({ state, busy }: Scene): Consumer {
  retireConsumer(state, busy)
  detach(state, Object.assign(busy, { isSqsReceive: true, requestId: 'r' }))
  return busy
}

/** Adds a stream that breaks no invariant, with two runs of one message and ten bytes each. */
function addStream(state: State, name = 's'): Stream {
  const stream = new Stream(7, name, '', { ageMs: Infinity, bytes: Infinity, count: Infinity })
  const partition = new Partition()
  const envelope = { topic: 't', exchange: undefined, key: undefined, priority: undefined }
  for (const index of [1, 2]) partition.append({ index, position: 0, count: 1, bytes: 10, envelope }, 0, 0)
  stream.partitions.push(partition)
  state.streamTotals.partitions++
  state.streams.set(name, stream)
  state.streamTotals.count(partition, 1)
  return stream
}

/** By the number of the invariant: changes that break it, perhaps together with others. */
const violations: Readonly<Record<number, readonly ((scene: Scene) => void)[]>> = {
  1: [
    ({ attached }) => attached.attached!.boot.sessions.delete(attached),
    ({ attached, detached }) => attached.attached!.boot.sessions.add(detached),
  ],
  2: [
    ({ state, attached }) => state.timers.set(attached.lease, 9),
    ({ state, attached }) => state.timers.set(attached.grace, 9),
    ({ state, detached }) => state.timers.stop(detached.lease),
  ],
  3: [
    ({ state }) => state.outcomes++,
    ({ attached }) => {
      attached.seen = attached.lastSequence
    },
    ({ attached }) => {
      attached.lastSequence = 1
    },
  ],
  4: [
    ({ state, busy }) => state.consumers.delete(busy.id),
    ({ attached, busy }) => attached.consumers.delete(busy.id),
    ({ busy }) => {
      busy.ended = true
    },
  ],
  5: [
    ({ busy }) => {
      busy.nextDelivery = 4
    },
    ({ busy }) => {
      busy.open.add(busy.nextDelivery, messages(1, 0, 20), 1, 1e9)
      busy.nextDelivery += 20
    },
  ],
  6: [({ attached }) => attached.open++, ({ queue }) => queue.unsettled--],
  7: [
    // Requeues a message that was never delivered, one that is in flight, and one that sorts after all others.
    ({ queue }) => queue.backlog.requeue(firstOf(queue)),
    ({ queue, busy }) => queue.backlog.requeue(busy.open.rangeAt(busy.open.startRow, busy.open.startRow + 1), 1e9),
    ({ queue }) => queue.backlog.requeue(messages(1e6)),
    ({ queue }) => queue.backlog.append(messages(1)),
  ],
  8: [({ state }) => state.totals.acked++],
  9: [
    ({ idle }) => {
      idle.queue.ring = undefined
    },
    ({ queue, idle }) => {
      queue.ring = idle
    },
    ({ idle }) => {
      idle.served = true
    },
  ],
  10: [
    ({ queue }) => {
      queue.isDirty = true
    },
    ({ idle }) => idle.queue.backlog.append(messages(99)),
  ],
  11: [
    ({ state, waiting }) => state.waits.stop(waiting.wait!),
    ({ idle }) => {
      idle.served = true
    },
    ({ queue }) => queue.receives++,
  ],
  12: [
    ({ state, queue }) => state.timers.stop(queue.release),
    ({ state, busy }) => state.timers.set(busy.visibility, 1e12),
  ],
  13: [
    ({ state }) => state.sessions.clear(),
    ({ state, queue }) => {
      state.timers.first!.atMs = queue.release.atMs + 1e6
    },
  ],
  14: [
    ({ busy }) => {
      busy.held = []
    },
    ({ queue }) => queue.returning++,
    ({ state, busy }) => {
      for (let i = 0; i < 2; i++) state.work.push({ type: 'return', about: busy })
    },
    ({ queue }) => {
      queue.deleted = true
    },
    ({ attached }) => {
      attached.attached!.boot.voidBelow = Number.POSITIVE_INFINITY
    },
  ],
  15: [
    ({ queue }) => queue.bindings.clear(),
    ({ attached }) => attached.listeners.clear(),
    ({ state }) => state.routes.set('b', { queues: [], cost: 1 }, 0),
    ({ state }) => state.listenerCache.set('a', [], 0),
  ],
  16: [
    ({ busy }) => {
      const metadata = withCrash(withCrash())
      busy.open.add(busy.nextDelivery++, { ...messages(99), metadata }, 1, 1e12)
    },
    ({ queue, idle }) => {
      queue.reserved = idle
    },
  ],
  17: [({ queue }) => queue.deadLetterOf++, ({ busy }) => busy.kept.add(77)],
  18: [({ queue }) => Object.defineProperty(queue.backlog, 'waitingBytes', { value: 1 })],
  19: [
    ({ queue }) => {
      queue.backlog.append({ ...messages(99), metadata: ordered('a') })
      for (let i = 0; i < 2; i++) queue.backlog.take(1, 0)
    },
    ({ busy }) => busy.open.add(busy.nextDelivery++, { ...messages(99), metadata: ordered('a') }, 1, 1e12),
  ],
  27: [({ state }) => state.dedup.add(new DedupKey('a 1'), { session: 1, sequence: 1 }, 1e12, 0)],
  28: [
    ({ state: { users } }) => users.add('ann').tokens.set('a', 'digest'),
    ({ state: { users } }) => users.add('ann').accessKeys.add('id'),
    ({ state: { users } }) => {
      users.add('ann').setPermissions({ publish: ['a'] }, {})
    },
  ],
  29: [({ attached }) => Object.defineProperty(attached, 'user', { value: 'ann' })],
  30: [
    ({ state, queue }) => {
      bindToExchange(state, queue)
      queue.bindings.clear()
      state.queues.delete(queue.name)
    },
    ({ state, queue }) => {
      bindToExchange(state, queue)
      state.exchanges.get('amq.direct')!.bindings.clear()
    },
  ],
  31: [
    ({ state }) => state.schedules.set({ ...schedule, skipped: 1 }),
    ({ state }) => {
      state.schedules.set(schedule)
      state.schedules.set({ ...schedule, id: 8, revision: 8 })
    },
  ],
  32: [
    ({ state, queue }) => addStream(state, queue.name),
    ({ state }) => addStream(state).delayed++,
    ({ state }) => addStream(state).bindings.set('a', 0),
    ({ state }) => addStream(state).partitions[0]!.trim(1),
    ({ state }) => state.timers.set(addStream(state).delays.machine.timer, 1e12),
    ({ state }) => Object.assign(addStream(state).retention, { count: 1 }),
    ({ state }) => Object.assign(addStream(state).retention, { bytes: 10 }),
    ({ state }) => Object.assign(addStream(state).retention, { ageMs: 5 }),
  ],
  33: [
    ({ state, queue }) => addStreamGroup(state, queue, addStream(state)).stream.groups.clear(),
    ({ state, queue }) => addStreamGroup(state, queue, addStream(state)).cursor.moveTo(0, 1e6),
    ({ state, queue }) => {
      state.streams.delete(addStreamGroup(state, queue, addStream(state)).stream.name)
    },
    ({ state, idle }) => addStreamGroup(state, idle.queue, addStream(state)),
  ],
  34: [
    ({ state }) => {
      const stream = addStream(state)
      keepKeys(stream, 5, 0)
      stream.keys!.rows.push({ key: 'k', offset: 0, removal: Infinity })
    },
    ({ state }) => {
      const stream = addStream(state)
      keepKeys(stream, 5, 50)
      const times = { timeMs: 0, wallMs: 0, timestampMs: 0, expiresMs: 5 }
      stream.compacted!.add({ offset: 0, key: 'k', index: 1, position: 0, bytes: 9, isTombstone: false, ...times })
      stream.compacted!.settle()
    },
    ({ state }) => Object.assign(addStream(state), { kind: 'compacted' }),
  ],
  35: [
    ({ state }) => kafkaOf(state).producers.rows++,
    ({ state }) => kafkaOf(state).producers.transactionRows++,
    ({ state }) => kafkaOf(state).producers.heldMessages++,
    ({ state }) => state.timers.set(kafkaOf(state).committedRelease, 1e12),
    ({ state }) => addStream(state).partitions[0]!.transactions.add(7, 0, 1),
  ],
  37: [
    ({ state }) => addKafkaGroup(state, 'g', ''),
    ({ state }) => resetTimer(state, Object.assign(addKafkaGroup(state, 'g', ''), { state: 'stable' })),
  ],
  38: [
    ({ state }) => kafkaOf(state).consumerGroups.characters++,
    ({ state }) => {
      const offset = { stream: 'gone', partition: 0, offset: 1, metadata: '' }
      kafkaOf(state).consumerGroups.setOffset(addKafkaGroup(state, 'g', ''), offset)
    },
  ],
  39: [({ state }) => groupTotalsOf(state).pending++],
  40: [
    (made) => Object.assign(keepResult(made).queue, { settings: {} }),
    (made) => made.state.timers.set(keepResult(made).timer, 1e12),
  ],
  41: [(made) => keepResult(made).bytes++, ({ state }) => state.results.count++],
  42: [
    ({ busy }) => {
      busy.jobs = new Map([[1, { session: 7, sequence: 1, progress: undefined, value: undefined, error: undefined }]])
    },
  ],
  43: [
    ({ waiting }) => Object.assign(waiting, { isSqsReceive: true, served: true }),
    ({ state, busy }) => detach(state, busy),
    (made) => Object.assign(detachedTake(made), { held: [] }),
  ],
  44: [
    (made) => made.state.receivesByRequest.set('other', detachedTake(made)),
    (made) => Object.assign(detachedTake(made), { requestId: 'other' }),
  ],
  45: [
    ({ state }) => state.protocolBytes++,
    ({ queue }) => Object.assign(queue, { settings: { protocol: { name: 'a', values: { a: 'a'.repeat(2000) } } } }),
  ],
  50: [({ state }) => state.usage.diskBytes.add('ann', 1), ({ state }) => state.usage.cluster.keys++],
  55: [({ state }) => state.flows.jobs++],
  63: [({ state }) => state.dedup.accounts.held.ids++],
}

it('no invariant is broken by a state that the machine made', () => {
  const made = scene()
  const { state } = made
  expect(brokenInvariants(state)).toEqual([])
  addStream(state)
  keepResult(made)
  detachedTake(made)
  expect(brokenInvariants(state)).toEqual([])
})

it('each invariant has a number of its own, and a state that breaks it', () => {
  expect(invariants.map(({ number }) => String(number))).toEqual(Object.keys(violations))
})

it.each(invariants)('invariant $number is checked: $sentence', ({ number }) => {
  for (const [i, change] of violations[number]!.entries()) {
    const broken = scene()
    change(broken)
    expect(brokenInvariants(broken.state).join('\n'), `change ${i}`).toContain(`invariant ${number} (`)
  }
})

it('isInvariantError of raft/ recognises a broken invariant of the machine, and not bad input', () => {
  const machine = new Machine()
  const thrownBy = (act: () => void): unknown => {
    try {
      act()
    } catch (error) {
      return error
    }
    throw new Error('nothing was thrown')
  }
  expect(isInvariantError(thrownBy(() => machine.apply(0, 1, new Uint8Array())))).toBe(true)
  expect(isInvariantError(thrownBy(() => new CheckpointReader().push(new Uint8Array())))).toBe(false)
  expect(isInvariantError('InvariantError')).toBe(false)
})
