import { describe, expect, it } from 'vitest'
import { EnvelopeKind, EnvelopeWriter, readEnvelopes } from '../../node/peers/envelope.ts'
import { readRaftMessage, writeRaftMessage } from '../../node/peers/raft-codec.ts'
import {
  decodeNotes,
  decodeReplies,
  decodeRequests,
  encodeNotes,
  encodeReplies,
  encodeRequests,
  type PeerNote,
  type PeerReply,
} from '../../node/peers/request-codec.ts'
import { type AppendRequest, type Entry, EntryType, type Message } from '../../raft/index.ts'
import { joinParts } from '../../wire/collections/byte-parts.ts'
import { encode } from '../../wire/values/msgpack.ts'
import { fc } from '../support/property.ts'

const group = { id: 3, incarnation: 7 }
const ends = { from: 'n1', fromIncarnation: 'a', to: 'n2', toIncarnation: 'b' }

const index = fc.integer({ min: 0, max: 2 ** 48 })
const addressing = {
  from: fc.constant(ends.from),
  fromIncarnation: fc.constant(ends.fromIncarnation),
  to: fc.constant(ends.to),
  toIncarnation: fc.constantFrom('', ends.toIncarnation),
  term: index,
}
const entries = (prevIndex: number) =>
  fc
    .array(
      fc.record({ term: index, type: fc.constantFrom<EntryType>(0, 1, 2), data: fc.uint8Array({ maxLength: 40 }) }),
      { maxLength: 5 },
    )
    .map((list) => list.map((entry, i): Entry => ({ ...entry, index: prevIndex + 1 + i })))
const typed = <T extends Message['type']>(type: T) => ({ type: fc.constant(type) })
const message: fc.Arbitrary<Message> = fc.oneof(
  fc.record(
    {
      ...typed('voteRequest'),
      ...addressing,
      pre: fc.boolean(),
      lastIndex: index,
      lastTerm: index,
      bootstrap: fc.array(fc.string(), { maxLength: 5 }),
      transfer: fc.constant(true as const),
      doubt: index,
    },
    {
      requiredKeys: [
        'type',
        ...(Object.keys(addressing) as (keyof typeof addressing)[]),
        'pre',
        'lastIndex',
        'lastTerm',
        'doubt',
      ],
    },
  ),
  fc.record({
    ...typed('voteResponse'),
    ...addressing,
    pre: fc.boolean(),
    granted: fc.boolean(),
    doubt: index,
    asked: index,
  }),
  index.chain((prevIndex) =>
    fc.record({
      ...typed('appendRequest'),
      ...addressing,
      prevIndex: fc.constant(prevIndex),
      prevTerm: index,
      commit: index,
      entries: entries(prevIndex),
    }),
  ),
  fc.record({
    ...typed('appendResponse'),
    ...addressing,
    success: fc.boolean(),
    index,
    hintIndex: index,
    hintTerm: index,
    doubt: index,
  }),
  fc.record({ ...typed('heartbeat'), ...addressing, commit: index, round: index, trusted: index }),
  fc.record({ ...typed('heartbeatResponse'), ...addressing, round: index, doubt: index }),
  fc.record({ ...typed('readRequest'), ...addressing, requestId: index }),
  fc.record({ ...typed('readRequest'), ...addressing, requestId: index, confirmsTerm: fc.constant(true as const) }),
  fc.record({ ...typed('readResponse'), ...addressing, requestId: index, index: fc.oneof(index, fc.constant(-1)) }),
  fc.record({
    ...typed('installRequest'),
    ...addressing,
    index,
    lastTerm: index,
    membership: fc.record({
      index,
      term: index,
      type: fc.constant(EntryType.membership),
      data: fc.uint8Array({ maxLength: 40 }),
    }),
  }),
  fc.record({ ...typed('timeoutNow'), ...addressing }),
)

function pack(messages: readonly Message[]): Uint8Array {
  const writer = new EnvelopeWriter()
  for (const one of messages) writeRaftMessage(writer, group, one)
  return joinParts(writer.take())
}

function unpack(bytes: Uint8Array): Message[] {
  const messages: Message[] = []
  readEnvelopes(bytes, (envelope) => {
    expect(envelope).toMatchObject({ group: group.id, groupIncarnation: group.incarnation })
    messages.push(readRaftMessage(envelope, ends)!)
  })
  return messages
}

/** Byte strings as numbers, whichever class of view holds them. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return Array.from(value)
  if (Array.isArray(value)) return value.map(plain)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, plain(inner)]))
}

const entryOf = (index: number, bytes: number): Entry => ({
  index,
  term: 1,
  type: EntryType.command,
  data: new Uint8Array(bytes).fill(index),
})
const appendOf = (entries: readonly Entry[]): AppendRequest => ({
  type: 'appendRequest',
  ...ends,
  term: 1,
  prevIndex: 4,
  prevTerm: 1,
  entries,
  commit: 0,
})

describe('messages between peers', () => {
  it('come out of a batch of envelopes as they went in', async () => {
    await fc.assert(
      fc.property(fc.array(message, { minLength: 1, maxLength: 6 }), (messages) => {
        expect(plain(unpack(pack(messages)))).toEqual(plain(messages))
      }),
    )
  })

  it('are refused when they are cut short anywhere', async () => {
    await fc.assert(
      fc.property(fc.array(message, { minLength: 1, maxLength: 3 }), fc.nat(), (messages, at) => {
        const whole = pack(messages)
        const cut = whole.subarray(0, at % whole.length)
        let read: Message[] = []
        try {
          read = unpack(cut)
        } catch (error) {
          expect(error).toBeInstanceOf(Error)
          return
        }
        // A cut between two envelopes leaves the former ones whole.
        expect(plain(read)).toEqual(plain(messages.slice(0, read.length)))
        expect(read.length).toBeLessThan(messages.length)
      }),
    )
  })

  it('never harm the reader, whatever the bytes', async () => {
    await fc.assert(
      fc.property(
        fc.array(message, { minLength: 1, maxLength: 2 }),
        fc.nat(),
        fc.integer({ min: 1, max: 255 }),
        (m, at, x) => {
          const bytes = pack(m)
          bytes[at % bytes.length]! ^= x
          try {
            readEnvelopes(bytes, (envelope) => readRaftMessage(envelope, ends))
          } catch (error) {
            expect(error).toBeInstanceOf(Error)
          }
        },
      ),
    )
  })

  it('do not stay in memory because of small entries that they carried', () => {
    const entries = [entryOf(5, 100), entryOf(6, 0), entryOf(7, 60)]
    const request = appendOf(entries)
    const writer = new EnvelopeWriter()
    writer.add({ kind: EnvelopeKind.replies, flags: 0, group: 3, groupIncarnation: 7 }, new Uint8Array(500_000))
    writeRaftMessage(writer, group, request)
    const beside = unpack(joinParts(writer.take())).at(-1)
    expect(plain(beside)).toEqual(plain(request))
    const kept = (beside as AppendRequest).entries.map(({ data }) => data.buffer)
    expect(kept.map(({ byteLength }) => byteLength)).toEqual([160, 160, 160])
    expect(new Set(kept).size).toBe(1)
    // An entry is not copied if it fills most of its message, alone or together with others like it.
    const full = appendOf([entryOf(5, 200_000)])
    const whole = pack([full, full, full, full])
    for (const each of unpack(whole)) expect((each as AppendRequest).entries[0]!.data.buffer).toBe(whole.buffer)
  })

  it('leave kinds that are not Raft’s to others', () => {
    const payload = Uint8Array.of(1, 2, 3)
    const envelope = { kind: EnvelopeKind.forward, flags: 0, group: 0, groupIncarnation: 1, payload }
    expect(readRaftMessage(envelope, ends)).toBeUndefined()
  })
})

describe('request-reply messages between nodes', () => {
  it('come out as they went in', () => {
    const requests = [
      {
        requester: 2 ** 45,
        request: 1,
        nonce: 2 ** 53 - 1,
        responder: 7,
        topic: 'price.quote',
        message: Uint8Array.of(1),
        epoch: 9,
        origin: '',
        ...{ leftMs: 0, listener: 0, caller: '', windowBytes: 0 },
      },
      {
        requester: 5,
        request: 2,
        nonce: 0,
        responder: 8,
        topic: 'a',
        message: new Uint8Array(0),
        epoch: 2 ** 44,
        origin: 'n3',
        ...{ leftMs: 4_999, listener: 2 ** 44, caller: '{"user":"ann"}', windowBytes: 65_536 },
      },
    ]
    expect(plain(decodeRequests(encodeRequests(requests)))).toEqual(plain(requests))
    const reply = { requester: 1, request: 2, nonce: 7, unseen: false, checked: false, busy: false, isPart: false }
    const replies: PeerReply[] = [
      { ...reply, message: Uint8Array.of(9), checked: true, epoch: 2 ** 44 },
      { ...reply, message: null, code: 'Remote', error: 'no', thrown: { code: 7, data: Uint8Array.of(0, 1) } },
      { ...reply, message: null, unseen: true },
      { ...reply, message: null, unseen: true, busy: true },
      { ...reply, message: Uint8Array.of(9), isPart: true },
    ]
    expect(plain(decodeReplies(encodeReplies(replies)))).toEqual(plain(replies))
    const terms = { origin: 'n1', isAddressed: true, listener: 5, caller: '{}', windowBytes: 9 }
    const waits = {
      type: 'waits',
      requester: 1,
      request: 2,
      nonce: 7,
      topic: 'a',
      attempts: 1,
      responder: 8,
      ...terms,
    } as const
    const notes: PeerNote[] = [
      { ...waits, message: Uint8Array.of(1), remainingMs: 4_999, node: 'n2' },
      { ...waits, message: null, remainingMs: 0, node: '' },
      { type: 'feedback', responder: 8, epoch: 3, token: '1:2:7:n1', feedback: [2] },
      { type: 'feedback', responder: 8, epoch: 3, token: '1:2:7:n1', feedback: [0, 10, 20, 1, 65_536] },
      { type: 'parting', stage: 1 },
      { type: 'partingSeen', stage: 2 },
    ]
    expect(plain(decodeNotes(encodeNotes(notes)))).toEqual(plain(notes))
  })

  it.each([[['parting', 3]], [['other', 1]], [['waits', 1, 2, 3, 4, null, 5, 6, 7, 'n1']], ['parting']])(
    'that make no sense end the link: %j',
    (row) => {
      expect(() => decodeNotes(encode([row]))).toThrow(RangeError)
    },
  )
})
