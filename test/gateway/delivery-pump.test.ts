import { describe, expect, it } from 'vitest'
import { systemClock } from '../../node/base/clock.ts'
import { SendBudget } from '../../node/base/send-budget.ts'
import { DeliveryPump } from '../../node/gateway/delivery-pump.ts'
import { SharedFrames } from '../../node/gateway/shared-frames.ts'
import { silentLogger } from '../../node/logging/logger.ts'
import { encodeEntry, messagePosition } from '../../node/machine/entry/entry.ts'
import { compactEntry, Machine } from '../../node/machine/index.ts'
import type { FrameSocket } from '../../node/net/frame-socket.ts'
import { BodyReader } from '../../node/replica/body-reader.ts'
import { type Entry, EntryType } from '../../raft/index.ts'
import { FrameKind } from '../../wire/frame.ts'
import { decodeDeliverFrame } from '../../wire/frames/deliver.ts'
import { PublishFrameBuilder } from '../../wire/frames/publish.ts'
import { decodeSessionFrame } from '../../wire/frames/session.ts'

const BUFFER_MAX = 1_000
const MESSAGES_PER_ENTRY = 10
const to = { session: 1, node: 'n1', bootId: 1, epoch: 1 }

/** A client's socket. The test decides when the other end reads. */
class SlowSocket implements FrameSocket {
  readonly open = true
  readonly sent: Uint8Array[] = []
  bufferedBytes = 0
  receive = () => {}
  fail = () => {}
  #drained = () => {}

  send(frame: Uint8Array): void {
    this.sent.push(frame)
    this.bufferedBytes += frame.length
  }

  onDrain(handler: () => void): void {
    this.#drained = handler
  }

  read(): void {
    this.bufferedBytes = 0
    this.#drained()
  }

  /** Delivery number and first byte of each message that was sent. */
  get deliveries(): [number, number][] {
    const all = this.sent.flatMap((frame) => decodeDeliverFrame(frame).deliveries)
    return all.map(({ delivery, message }) => [delivery, message[0]!])
  }

  onClose(): void {}
  pause(): void {}
  resume(): void {}
  close(): void {}
  terminate(): void {}
  watch(): void {}
}

/** The messages of entry `index` begin with the bytes index, index + 1, … */
function entryAt(index: number, bytes: number): Entry {
  const builder = new PublishFrameBuilder()
  for (let i = 0; i < MESSAGES_PER_ENTRY; i++) builder.add('a', new Uint8Array(bytes).fill(index + i))
  const frame = builder.finish({ group: 0, session: 9, epoch: 9, sequence: index, seen: 0 })
  const data = encodeEntry({ timeMs: 0, wallMs: 0 }, [frame])
  return { index, term: 1, type: EntryType.command, data }
}

/** The consumer of each frame that was sent. */
function consumersOf(socket: SlowSocket): number[] {
  return socket.sent.map((frame) => decodeDeliverFrame(frame).consumer)
}

function deliver(index: number, firstDelivery: number, consumer = 5) {
  const rows = Array.from({ length: MESSAGES_PER_ENTRY }, (_, i) => i)
  return {
    type: 'deliver' as const,
    to,
    consumer,
    firstDelivery,
    indexes: rows.map(() => index),
    positions: rows.map((i) => messagePosition(0, i)),
    attempts: rows.map(() => 1),
  }
}

/**
 * Bodies whose reads resolve when the test says so. Entries in `inMemory` need no read, and the messages of those in
 * `gone` no longer exist.
 */
function pumpOf(socket: SlowSocket, inMemory: readonly number[], bytes = 20, gone: readonly number[] = []) {
  const reads: { from: number; resolve: () => void }[] = []
  const source = {
    entry: (index: number) => (inMemory.includes(index) ? entryAt(index, bytes) : undefined),
    appliedIndex: () => 0,
    readEntries: (from: number) =>
      new Promise<Entry[]>((resolve) => {
        reads.push({ from, resolve: () => resolve(gone.includes(from) ? [] : [entryAt(from, bytes)]) })
      }),
    recover: (_: number, done: (isHeld: boolean) => void) => done(false),
  }
  const fail = (error: unknown) => expect.fail(String(error))
  const options = pumpOptions(new BodyReader(source, fail))
  return { pump: new DeliveryPump(socket, options), options, reads }
}

function pumpOptions(bodies: BodyReader) {
  return {
    group: 0,
    bodies,
    bindings: new Machine(),
    logger: silentLogger,
    clock: { ...systemClock, now: () => 0 },
    lagMs: () => 0,
    bufferBytesMax: BUFFER_MAX,
    sendBudget: new SendBudget(systemClock),
    sharedFrames: new SharedFrames(),
  }
}

describe('the delivery pump', () => {
  it('stops one frame above the limit of a client that does not read, and continues from there later', () => {
    const socket = new SlowSocket()
    const { pump } = pumpOf(socket, [1, 11, 21], 200)
    pump.push(deliver(1, 1))
    pump.push(deliver(11, 11))
    pump.push(deliver(21, 21))
    expect(socket.sent).toHaveLength(1)
    socket.read()
    expect(socket.sent).toHaveLength(2)
    socket.read()
    socket.read()
    expect(socket.deliveries).toEqual(Array.from({ length: 30 }, (_, i) => [i + 1, i + 1]))
  })

  it('sends to a thousand clients over several turns, and to each in order', () => {
    const deferred: (() => void)[] = []
    const sendBudget = new SendBudget({ ...systemClock, defer: (callback) => void deferred.push(callback) })
    const sockets = Array.from({ length: 1_000 }, () => new SlowSocket())
    const options = { ...pumpOf(new SlowSocket(), [1, 11]).options, sendBudget }
    const pumps = sockets.map((socket) => new DeliveryPump(socket, options))
    for (const index of [1, 11]) for (const pump of pumps) pump.push(deliver(index, index))
    expect(sockets.filter(({ sent }) => sent.length > 0).length).toBeLessThanOrEqual(512)
    while (deferred.length > 0) deferred.shift()!()
    for (const { deliveries } of sockets)
      expect(deliveries).toEqual(Array.from({ length: 20 }, (_, i) => [i + 1, i + 1]))
  })

  it('reads the same messages only twice for many consumers, whose frames equal unshared ones', () => {
    const { options } = pumpOf(new SlowSocket(), [1, 11])
    let reads = 0
    const get = options.bodies.get.bind(options.bodies)
    options.bodies.get = (index) => {
      reads++
      return get(index)
    }
    const sent = (effect: Parameters<DeliveryPump['push']>[0], lagMs: number, sharedFrames = options.sharedFrames) => {
      const socket = new SlowSocket()
      new DeliveryPump(socket, { ...options, sharedFrames, lagMs: () => lagMs }).push(effect)
      return socket.sent
    }
    for (let consumer = 1; consumer <= 50; consumer++) for (const index of [1, 11]) sent(deliver(index, 1, consumer), 0)
    expect(reads).toBe(2 * 2 * MESSAGES_PER_ENTRY)
    const plain = deliver(1, 7, 99)
    const others = [
      plain,
      { ...plain, fence: 3 },
      { ...plain, attempts: plain.attempts.with(9, 2) },
      { ...plain, indexes: plain.indexes.with(9, 11) },
      { ...plain, positions: plain.positions.with(9, messagePosition(0, 0)) },
      { ...plain, neverFailed: plain.attempts.map(() => true as const) },
      { ...plain, indexes: [1], positions: plain.positions.slice(0, 1), attempts: [1] },
    ]
    for (const effect of others) {
      for (const lagMs of [0, 700]) {
        sent(plain, 0)
        expect(sent(effect, lagMs)).toEqual(sent(effect, lagMs, new SharedFrames()))
      }
    }
  })

  it('tells the client how long a delivery has waited, in a replica that lags and behind a full socket', () => {
    const socket = new SlowSocket()
    const { pump, options } = pumpOf(socket, [1, 11], 200)
    pump.push(deliver(1, 1))
    options.lagMs = () => 700
    pump.push(deliver(11, 11))
    options.clock.now = () => 30_000
    socket.read()
    expect(socket.sent.map((frame) => decodeDeliverFrame(frame).deliveries[0]!.waitedMs)).toEqual([undefined, 30_700])
  })

  it('sends the client the fence of the deliveries', () => {
    const socket = new SlowSocket()
    pumpOf(socket, [1]).pump.push({ ...deliver(1, 1), fence: 77 })
    expect(decodeDeliverFrame(socket.sent[0]!).deliveries.map(({ fence }) => fence)).toEqual(Array(10).fill(77))
  })

  it('keeps the order when some messages are in memory and others must be read back first', async () => {
    const socket = new SlowSocket()
    const { pump, reads } = pumpOf(socket, [11])
    pump.push(deliver(1, 1))
    pump.push(deliver(11, 11))
    expect(socket.sent).toHaveLength(0)
    expect(reads.map(({ from }) => from)).toEqual([1])
    reads[0]!.resolve()
    await Promise.resolve().then(() => {})
    expect(socket.deliveries).toEqual(Array.from({ length: 20 }, (_, i) => [i + 1, i + 1]))
  })

  it('leaves out messages that are gone from the log, since they are no longer in flight', async () => {
    const socket = new SlowSocket()
    const { pump, reads } = pumpOf(socket, [11], 20, [1])
    const first = deliver(1, 1)
    const [one, two] = [first.indexes.slice(0, 2), first.positions.slice(0, 2)]
    pump.push({ ...first, indexes: [...one, 11, 11], positions: [...two, 0, messagePosition(0, 1)] })
    pump.push(deliver(11, 5))
    for (let row = 0; row < 2; row++) {
      reads[row]!.resolve()
      await Promise.resolve().then(() => {})
    }
    expect(socket.deliveries.map(([delivery]) => delivery)).toEqual([3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14])
  })

  it('leaves out messages that were cut out of their entries, and sends the others', () => {
    const socket = new SlowSocket()
    const whole = entryAt(1, 20)
    const data = compactEntry(whole.data, [
      [1, 2],
      [5, 1],
    ])
    const source = {
      entry: () => ({ ...whole, data }),
      appliedIndex: () => 0,
      readEntries: async () => [],
      recover: () => expect.unreachable('the entry is in memory'),
    }
    const pump = new DeliveryPump(socket, pumpOptions(new BodyReader(source, () => {})))
    pump.push(deliver(1, 1))
    pump.push(deliver(1, 11))
    expect(socket.deliveries.map(([delivery]) => delivery)).toEqual([2, 3, 6, 12, 13, 16])
  })

  it('does not let a consumer wait for another one whose messages come from the disk', async () => {
    const socket = new SlowSocket()
    const { pump, reads } = pumpOf(socket, [11, 21])
    socket.bufferedBytes = BUFFER_MAX + 1
    pump.push(deliver(1, 1, 5))
    pump.push(deliver(11, 11, 6))
    socket.read()
    pump.push(deliver(21, 11, 5))
    expect(consumersOf(socket)).toEqual([6])
    pump.push(deliver(21, 21, 6))
    expect(consumersOf(socket)).toEqual([6, 6])
    socket.read()
    reads[0]!.resolve()
    await Promise.resolve().then(() => {})
    expect(consumersOf(socket)).toEqual([6, 6, 5, 5])
  })

  it('keeps the order among the subscriptions on one queue, also if some messages come from the disk', async () => {
    const socket = new SlowSocket()
    const { pump, reads } = pumpOf(socket, [11, 21], 2)
    pump.push({ ...deliver(1, 1, 5), subscriptionQueue: 'a' })
    pump.push({ ...deliver(11, 1, 6), subscriptionQueue: 'a' })
    pump.push({ ...deliver(21, 11, 5), subscriptionQueue: 'a' })
    pump.push({ ...deliver(11, 1, 7), subscriptionQueue: 'b' })
    expect(consumersOf(socket)).toEqual([7])
    reads[0]!.resolve()
    await Promise.resolve().then(() => {})
    socket.read()
    expect(consumersOf(socket)).toEqual([7, 5, 6, 5])
  })

  it.each([
    [5, [6, 7]],
    [6, [5, 7, 5]],
  ])('goes on with the other subscriptions on a queue when the consumer %i ends', async (ended, rest) => {
    const socket = new SlowSocket()
    const { pump, reads } = pumpOf(socket, [11], 2)
    for (const effect of [deliver(1, 1, 5), deliver(11, 1, 6), deliver(11, 1, 7), deliver(11, 11, 5)])
      pump.push({ ...effect, subscriptionQueue: 'a' })
    expect(consumersOf(socket)).toEqual([])
    pump.cancel(ended)
    reads[0]!.resolve()
    await Promise.resolve().then(() => {})
    socket.read()
    expect(consumersOf(socket)).toEqual(rest)
  })

  it('serves consumers round robin, a frame each, while the client reads slowly', () => {
    const socket = new SlowSocket()
    const { pump } = pumpOf(socket, [1, 11, 21], 200)
    for (const consumer of [5, 5, 5, 6, 6]) pump.push(deliver(1, 1, consumer))
    for (let i = 0; i < 4; i++) socket.read()
    expect(consumersOf(socket)).toEqual([5, 5, 6, 5, 6])
  })

  it('sends nothing for a consumer that ended while its message was read, and can forget everything', async () => {
    const socket = new SlowSocket()
    const { pump, reads } = pumpOf(socket, [])
    pump.push(deliver(1, 1, 5))
    pump.cancel(5)
    pump.push(deliver(11, 1, 6))
    pump.clear()
    for (const { resolve } of reads) resolve()
    await Promise.resolve().then(() => {})
    expect(socket.sent).toEqual([])
    pump.push(deliver(11, 1, 6))
    expect(consumersOf(socket)).toEqual([6])
  })

  it('sends nothing more for a consumer that has ended, and everything for the others', () => {
    const socket = new SlowSocket()
    const { pump } = pumpOf(socket, [1, 11, 21], 200)
    pump.push(deliver(1, 1))
    pump.push(deliver(11, 1, 6))
    pump.push(deliver(21, 11))
    pump.cancel(6)
    socket.read()
    socket.read()
    expect(socket.deliveries.map(([, byte]) => byte)).toEqual([
      ...Array.from({ length: 10 }, (_, i) => i + 1),
      ...Array.from({ length: 10 }, (_, i) => i + 21),
    ])
  })
})

describe('the notice that a message was removed', () => {
  it('does not overtake the delivery of that message', () => {
    const socket = new SlowSocket()
    const { pump } = pumpOf(socket, [1, 2], BUFFER_MAX)
    const sent = () =>
      socket.sent.map((frame) => (frame[0] === FrameKind.removed ? decodeSessionFrame(frame) : 'deliver'))
    pump.push(deliver(1, 1))
    pump.push(deliver(2, 11))
    pump.removed({ consumer: 5, delivery: 11 })
    pump.removed({ consumer: 5, delivery: 10 })
    expect(sent()).toEqual(['deliver', { consumer: 5, delivery: 10 }])
    socket.read()
    expect(sent().slice(2)).toEqual(['deliver', { consumer: 5, delivery: 11 }])
  })
})
