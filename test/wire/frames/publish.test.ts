import { describe, expect, it } from 'vitest'
import { LOG_HEADER_BYTES, logHeader, restampLogFrame, viewOf } from '../../../wire/frame.ts'
import { onlyAcknowledges, PublishFrame, PublishFrameBuilder, readPublishFrame } from '../../../wire/frames/publish.ts'
import { limits } from '../../../wire/limits.ts'
import { type MessageAttributes, queueRequired } from '../../../wire/message/attributes.ts'
import { queueDestination } from '../../../wire/model/destination.ts'
import { fc, runs } from '../../support/property.ts'
import { flips, hex, prefixes } from '../support.ts'

const stamp = { group: 0, session: 4097, epoch: 8192, sequence: 7, seen: 6 }

function frameOf(messages: readonly (readonly [topic: string, message: Uint8Array])[]): Uint8Array {
  const builder = new PublishFrameBuilder()
  for (const [topic, message] of messages) builder.add(topic, message)
  return builder.finish(stamp)
}

function read(frame: Uint8Array) {
  return readPublishFrame(frame, viewOf(frame), 0, frame.length)
}

/** The contents of the frame, message by message. */
function contents(frame: Uint8Array, at = 0, length = frame.length): [string, number[]][] | undefined {
  const whole = readPublishFrame(frame, viewOf(frame), at, length)
  if (whole === undefined) return undefined
  return Array.from({ length: whole.count }, (_, i) => {
    return [whole.topic(whole.topicNumber(i)), [...whole.message(i)]]
  })
}

const small = frameOf([
  ['a.b', Uint8Array.of(1, 2)],
  ['c', Uint8Array.of()],
  ['a.b', Uint8Array.of(3)],
])

const message = fc.tuple(
  fc.constantFrom('a', 'orders.created', 'ü.ñ', 'x'.repeat(255)),
  fc.uint8Array({ maxLength: 40 }),
)

describe('a publish frame', () => {
  it('has this layout', () => {
    expect(hex(small)).toBe(
      [
        '01010000' + '4d000000', // kind, version, group; length
        '000000000001b040' + '000000000000c040', // session 4097, epoch 8192
        '0000000000001c40' + '0000000000001840', // sequence 7, seen 6
        '03000000' + '08000000', // 3 messages, 8 bytes of topics
        '0300' + '612e62' + '0100' + '63', // topics
        '0000' + '0100' + '0000', // topic of each
        '02000000' + '02000000' + '03000000', // end of each
        '010203',
      ].join(''),
    )
  })

  it('decodes to the messages that were encoded, wherever it lies in a buffer', async () => {
    await fc.assert(
      fc.property(fc.array(message, { minLength: 1, maxLength: 30 }), fc.nat(20), (messages, before) => {
        const frame = frameOf(messages)
        const expected = messages.map(([topic, bytes]) => [topic, [...bytes]])
        expect(contents(frame)).toEqual(expected)
        const buffer = new Uint8Array(before + frame.length + 5).fill(0xee)
        buffer.set(frame, before)
        expect(contents(buffer, before, frame.length)).toEqual(expected)
      }),
    )
  })

  it('is malformed if it is truncated anywhere, or if the given length is wrong', () => {
    for (const cut of prefixes(small)) expect(read(cut)).toBeUndefined()
    const view = viewOf(small)
    expect(readPublishFrame(small, view, 0, small.length + 1)).toBeUndefined()
    expect(readPublishFrame(small, view, 1, small.length - 1)).toBeUndefined()
  })

  it('never makes its reader throw or point outside the frame, whichever byte is changed', () => {
    for (const corrupted of flips(small)) {
      const whole = read(corrupted)
      if (whole === undefined) continue
      for (let i = 0; i < whole.count; i++) {
        const { byteOffset, length } = whole.message(i)
        expect(byteOffset - corrupted.byteOffset).toBeGreaterThan(LOG_HEADER_BYTES)
        expect(byteOffset - corrupted.byteOffset + length).toBeLessThanOrEqual(corrupted.length)
        expect(whole.topic(whole.topicNumber(i))).toBeTypeOf('string')
      }
    }
  })

  it('never makes its reader throw on random bytes with a correct length', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 48, maxLength: 200 }), (bytes) => {
        const view = viewOf(bytes)
        view.setUint8(1, 1)
        view.setUint32(4, bytes.length, true)
        expect(() => read(bytes)).not.toThrow()
      }),
      { numRuns: runs(500) },
    )
  })

  it('is malformed with a byte after its last message, or with a topic that is not in its table', () => {
    const longer = new Uint8Array([...small, 0])
    viewOf(longer).setUint32(4, longer.length, true)
    expect(read(longer)).toBeUndefined()
    const lost = small.slice()
    // The topic of the second message, after 8 bytes of topics.
    viewOf(lost).setUint16(LOG_HEADER_BYTES + 8 + 2, 2, true)
    expect(read(lost)).toBeUndefined()
  })

  it('is malformed without messages, with topics that are too long or not UTF-8, or with a message that is too large', () => {
    expect(read(new PublishFrameBuilder().finish(stamp))).toBeUndefined()
    const badTopic = small.slice()
    badTopic[50] = 0xff
    expect(read(badTopic)).toBeUndefined()
    const destination = queueDestination('x'.repeat(limits.nameBytesMax))
    expect(read(frameOf([[destination, Uint8Array.of(1)]]))!.topic(0)).toBe(destination)
    // Machine version 3 knows only topics, which are shorter.
    const first = frameOf([[destination, Uint8Array.of(1)]])
    expect(readPublishFrame(first, viewOf(first), 0, first.length, true)).toBeUndefined()
    expect(read(frameOf([['x', new Uint8Array(limits.messageBytesMax)]]))).toBeDefined()
    expect(read(frameOf([['x', new Uint8Array(limits.messageBytesMax + 1)]]))).toBeUndefined()
  })

  it('has smaller messages before machine version 4', () => {
    const readFirst = (frame: Uint8Array) => readPublishFrame(frame, viewOf(frame), 0, frame.length, true)
    expect(readFirst(frameOf([['x', new Uint8Array(limits.smallMessageBytesMax)]]))).toBeDefined()
    expect(readFirst(frameOf([['x', new Uint8Array(limits.smallMessageBytesMax + 1)]]))).toBeUndefined()
  })

  it('is copied for another attachment with only epoch and seen changed', () => {
    const copy = restampLogFrame(small, 9000, 8)
    const view = viewOf(copy)
    expect(logHeader.epoch(view, 0)).toBe(9000)
    expect(logHeader.seen(view, 0)).toBe(8)
    expect(logHeader.epoch(viewOf(small), 0)).toBe(8192)
    expect(hex(restampLogFrame(copy, 8192, 6))).toBe(hex(small))
  })
})

const text = fc.constantFrom('', 'tenant-1', 'ü', 'x'.repeat(limits.nameBytesMax))
const attributes = fc.record(
  {
    ttlMs: fc.nat(limits.ageMsMax),
    delayMs: fc.nat(limits.ageMsMax),
    deliverAtMs: fc.maxSafeNat().filter((ms) => ms < Number.MAX_SAFE_INTEGER),
    priority: fc.nat(limits.priorityMax),
    requireQueue: fc.constant(1),
    key: text,
    dedupId: text,
    dedupMs: fc.nat(limits.dedupMsMax),
  },
  { requiredKeys: [] },
)

function frameWith(all: readonly MessageAttributes[]): Uint8Array {
  const builder = new PublishFrameBuilder()
  for (const [i, each] of all.entries()) builder.add('a', Uint8Array.of(i), each)
  return builder.finish(stamp)
}

describe('attributes of messages', () => {
  it('arrive as they were given, beside messages that have none', async () => {
    await fc.assert(
      fc.property(fc.array(attributes, { minLength: 1, maxLength: 20 }), (all) => {
        const whole = read(frameWith(all))!
        expect(all.map((_, i) => whole.attributesOf(i) ?? {})).toEqual(all)
        // Deliveries read accepted frames without another check, and in any order.
        const frame = frameWith(all)
        const accepted = new PublishFrame(frame, viewOf(frame), 0)
        for (const i of [...all.keys()].reverse()) expect(accepted.attributesOf(i) ?? {}).toEqual(all[i])
        expect(all.map((_, i) => [...whole.message(i)])).toEqual(all.map((_, i) => [i]))
        for (let i = 0; i < all.length; i = whole.rangeEnd(i)) {
          for (let next = i; next < whole.rangeEnd(i); next++) expect(all[next]).toEqual(all[i])
        }
      }),
    )
  })

  it('end a range only where one differs that is not the key, the priority or the dedupId', () => {
    const rangeEnds = (...all: MessageAttributes[]) => all.map((_, i) => read(frameWith(all))!.rangeEnd(i))
    expect(rangeEnds({ ttlMs: 1, key: 'a' }, { ttlMs: 1, key: 'b' }, { ttlMs: 1, priority: 2 })).toEqual([3, 3, 3])
    expect(rangeEnds({ ttlMs: 1 }, { ttlMs: 1 }, { ttlMs: 2 })).toEqual([2, 2, 3])
    expect(rangeEnds({}, queueRequired, { requireQueue: 1 })).toEqual([1, 3, 3])
    const mixed = read(frameWith([{}, queueRequired]))!
    expect([mixed.commonAttributesOf(0), mixed.commonAttributesOf(1)]).toEqual([{}, { requireQueue: 1 }])
  })

  it('never make the reader throw, whichever byte is changed or missing', () => {
    const frame = frameWith([{ key: 'a', ttlMs: 5 }, { dedupId: 'ü' }])
    for (const cut of prefixes(frame)) expect(read(cut)).toBeUndefined()
    for (const corrupted of flips(frame)) {
      const whole = read(corrupted)
      for (let i = 0; i < (whole?.count ?? 0); i++) expect(() => whole!.attributesOf(i)).not.toThrow()
    }
  })

  it.each<MessageAttributes>([
    { priority: limits.priorityMax + 1 },
    { ttlMs: 1.5 },
    { key: 'x'.repeat(limits.nameBytesMax + 1) },
  ])('are rejected if they are out of bounds: %j', (each) => {
    expect(read(frameWith([each]))).toBeUndefined()
  })
})

describe('a transaction', () => {
  const acks = [
    { consumer: 4096, delivery: 1 },
    { consumer: 2 ** 50, delivery: 2 ** 40 },
  ]
  const transaction = (builder = new PublishFrameBuilder(acks)) => {
    for (const i of [0, 1, 2]) builder.add('a', Uint8Array.of(i), i === 1 ? { key: 'b' } : undefined)
    expect(builder.finish(stamp)).toHaveLength(builder.length)
    return builder.finish(stamp)
  }

  it('has the deliveries that it acknowledges beside its messages', () => {
    const frame = transaction()
    const whole = read(frame)!
    expect(whole.acks).toEqual(acks)
    expect([0, 1, 2].map((i) => [...whole.message(i)])).toEqual([[0], [1], [2]])
    expect(whole.attributesOf(1)).toEqual({ key: 'b' })
    expect(read(frameWith([{}]))!.acks).toBeUndefined()
  })

  it('never makes the reader throw, whichever byte is changed or missing', () => {
    const frame = transaction()
    for (const cut of prefixes(frame)) expect(read(cut)).toBeUndefined()
    for (const corrupted of flips(frame)) expect(() => read(corrupted)?.acks).not.toThrow()
  })

  it('is known by its header if it publishes nothing', () => {
    const only = new PublishFrameBuilder(acks)
    only.add('', new Uint8Array(0))
    expect(onlyAcknowledges(viewOf(only.finish(stamp)), 0)).toBe(true)
    expect(onlyAcknowledges(viewOf(transaction()), 0)).toBe(false)
    expect(onlyAcknowledges(viewOf(frameWith([{}])), 0)).toBe(false)
  })
})

describe('the builder', () => {
  const fill = (topicOf: (i: number) => string, size: number): Uint8Array => {
    const builder = new PublishFrameBuilder()
    for (let i = 0; builder.fits(topicOf(i), size); i++) builder.add(topicOf(i), new Uint8Array(size))
    return builder.finish(stamp)
  }

  it.each([
    ['large messages', () => 'a', 100_000],
    ['empty messages', () => 'a', 0],
    ['messages with a topic each', (i: number) => `${'x'.repeat(240)}.${i}`, 10],
  ])('closes a frame of %s while a node still accepts it', (_, topicOf, size) => {
    const frame = fill(topicOf, size)
    expect(frame.length).toBeLessThanOrEqual(limits.frameBytesTarget + 64 * 1024)
    expect(read(frame)!.count).toBeLessThanOrEqual(limits.frameMessagesMax)
  })

  it('accepts one message of full size alone, and the frame is not too large', () => {
    const builder = new PublishFrameBuilder()
    const topic = 'x'.repeat(255)
    expect(builder.fits(topic, limits.messageBytesMax)).toBe(true)
    builder.add(topic, new Uint8Array(limits.messageBytesMax))
    expect(builder.fits(topic, 1)).toBe(false)
    expect(builder.finish(stamp).length).toBeLessThanOrEqual(limits.frameBytesMax)
  })
})
