import { describe, expect, it } from 'vitest'
import { NAMED_PRODUCER_KEPT_MS, PRODUCER_KEPT_MS, REPLACED_KEPT_MS } from '../../../../node/machine/base/constants.ts'
import { compactEntry } from '../../../../node/machine/entry/compact-entry.ts'
import { StoredFrame } from '../../../../node/machine/entry/entry-reader.ts'
import { viewOf } from '../../../../wire/frame.ts'
import { SEQUENCE_END } from '../../../../wire/frames/batch.ts'
import type { ControlCommand } from '../../../../wire/frames/control.ts'
import { limits } from '../../../../wire/limits.ts'
import type { UserRights } from '../../../../wire/model/permissions/types.ts'
import { restoredFrom } from '../../support/checkpoints.ts'
import { encodeFrame, entryOf } from '../../support/frames.ts'
import { codeOf, messagesOf, resultOf, World } from '../../support/world.ts'
import { DELETION } from './client.ts'
import { offsetOf, plain, producerScene } from './scene.ts'

describe('a batch', () => {
  it.each([3, 4])('does not decode in machine version %i, and uses up no sequence', (version) => {
    const { world, client, frameOf, ready } = producerScene({}, new World(), version)
    client.queue('q', 's')
    const { sequence } = client
    const long = { ...frameOf(limits.frameMessagesMax + 1), sequence, kind: 'refused' as const }
    for (const frame of [{ ...frameOf(2), sequence }, long]) expect(codeOf(world.apply(frame))).toBe('Protocol')
    expect([ready('q'), world.machine.sessions.get(client.session)!.lastSequence]).toEqual([[0], sequence - 1])
    client.sequence = sequence
    expect(codeOf(client.control({ type: 'initProducer' }))).toBe('Validation')
    world.node({ type: 'advertise', protocol: 'kafka', address: 'h:1', node: 'n1', bootId: 1 })
    expect(world.machine.sessions.endpoints('kafka')).toEqual([])
  })

  it('is rejected as a whole if it is malformed, or its partition does not exist', () => {
    const { world, frameOf, send, offsets } = producerScene()
    const wrong = [plain(1, SEQUENCE_END), plain(1, -1), plain(0.5, 0), plain(1, 0, -0), plain(Number.NaN, 0)]
    expect(wrong.map((producer) => send(2, { producer }))).toEqual(wrong.map(() => 'Validation'))
    expect(offsetOf(world.apply({ ...frameOf(2), topics: ['s', 't'] }))).toBe('Validation')
    expect([send(2, { partition: 1 }), send(2, { stream: 't' })]).toEqual(['NotFound', 'NotFound'])
    expect([offsets().next, send(2)]).toEqual([0, 0])
  })

  it('is stored nowhere if a queue has room for only a part of it', () => {
    const { client, configure, send, ready } = producerScene()
    configure('q', { maxLength: 3, overflow: 'reject' })
    client.control({ type: 'bind', queue: 'q', pattern: 's' })
    expect([send(2), send(2), send(1), ready('q')]).toEqual([0, 'QueueFull', 2, [3]])
  })

  it("of a customer has only the customer's keys, and no priority", () => {
    const { world, client, send } = producerScene()
    client.control({ type: 'setUser', user: 'customer', rights: { write: ['s'], publish: ['s', 'a.{{sub}}'] } })
    const from = world.open({ user: 'customer sub=bob', isLocal: true })
    const batches = [['bob', 'ann'], [{ priority: 9 }], ['bob', {}, 'bob.7']]
    expect(batches.map((messages) => send(messages, { from }))).toEqual(['Forbidden', 'Forbidden', 0])
    // The keys inside a stored batch cannot be checked. Other producers go on storing theirs.
    const stored = { decodedBytes: 100, size: 80 }
    expect([send(4, { ...stored, from }), send(4, { ...stored, from: world.open({ isLocal: true }) })]).toEqual([
      'Conflict',
      3,
    ])
  })

  it('with keys reaches every bound queue', () => {
    const { client, send, ready } = producerScene()
    for (const queue of ['q', 'r']) client.queue(queue, 's')
    send(Array.from({ length: 3_000 }, (_, i) => `key-${i % 2}`))
    expect(ready('q', 'r')).toEqual([3_000, 3_000])
    expect(messagesOf(client.consume('r').effects).map(([, position]) => position)).toEqual([0, 1])
  })

  it('with more messages than a frame is stored in ranges that fit into feeds', () => {
    const { world, send } = producerScene({}, new World())
    send(limits.frameMessagesMax + 5)
    const { ranges } = world.machine.streams
      .partition('s', 0)!
      .plan(0, limits.frameMessagesMax + 5, Infinity, Infinity, false)
    expect(ranges.map(({ count }) => count)).toEqual([limits.frameMessagesMax, 5])
  })

  it('with more messages than a frame keeps only the needed ones, however often it is compacted', () => {
    const { world, send } = producerScene({}, new World())
    send(Array.from({ length: 9000 }, (_, i) => `${i}`))
    const entry = compactEntry(compactEntry(world.entries.at(-1)!, [[8990, 10]]), [[8995, 1]])
    const frame = StoredFrame.find(entry, viewOf(entry), 0)!
    expect([frame.messages.count, frame.messages.keyOf(frame.rowOf(8995)!)]).toEqual([1, '8995'])
  })

  it('keeps a needed message whose number has more than 16 bits when it is compacted', () => {
    const { world, send } = producerScene({}, new World())
    send(65_540)
    for (const number of [65_535, 65_536]) {
      const entry = compactEntry(world.entries.at(-1)!, [[number, 1]])
      expect(StoredFrame.find(entry, viewOf(entry), 0)!.rowOf(number)).toBeDefined()
    }
  })

  it('keeps a fractional timestamp through a restore', () => {
    const { world, frameOf } = producerScene({}, new World())
    for (const wallMs of [0.1, 0.05]) {
      const frame = frameOf(1, wallMs === 0.1 ? {} : { timestampMs: 0 })
      world.applyBytes(entryOf(world.timeMs, [encodeFrame(frame)], wallMs, wallMs))
    }
    world.apply(frameOf(1, { timestampMs: 0 }))
    expect(
      restoredFrom(world.machine.checkpoint().chunks()).streams.partition('s', 0)!.latestTimestamp().next().value,
    ).toBe(0.1)
  })
})

describe('an idempotent producer', () => {
  it('loses nothing if a full disk refuses its first batch, and not the second', () => {
    const { world, newProducer, frameOf, send } = producerScene()
    const id = newProducer()
    expect(offsetOf(world.apply({ ...frameOf(2, { producer: plain(id, 0) }), kind: 'refused' }))).toBe('DiskFull')
    const sendAt = (sequence: number) => send(2, { producer: plain(id, sequence) })
    expect([2, 0, 2].map(sendAt)).toEqual(['OutOfSequence', 0, 2])
  })

  it('gets the first offsets of its last five batches from a restored machine, through another session', () => {
    const { world, newProducer, frameOf, send } = producerScene()
    const id = newProducer()
    send(3)
    for (let sequence = 0; sequence < 6; sequence++) send(1, { producer: plain(id, sequence) })
    const from = world.open({ node: 'n2' })
    const machine = restoredFrom(world.machine.checkpoint().chunks())
    const repeat = (sequence: number) => {
      const frame = encodeFrame(frameOf(1, { producer: plain(id, sequence), from }))
      return offsetOf(machine.apply(machine.appliedIndex + 1, 1, entryOf(world.timeMs, [frame])))
    }
    expect([5, 1, 0].map(repeat)).toEqual([8, 4, 'OutOfSequence'])
    expect(machine.streams.partition('s', 0)!.offsets.next).toBe(9)
  })

  it('is forgotten after a day without a batch, and may then continue anywhere', () => {
    const { world, newProducer, send, runTimers } = producerScene()
    const id = newProducer()
    const sendAt = (sequence: number) => send(1, { producer: plain(id, sequence) })
    world.advance(PRODUCER_KEPT_MS - 1)
    expect([7, 0].map(sendAt)).toEqual(['OutOfSequence', 0])
    world.advance(PRODUCER_KEPT_MS - 1)
    expect(sendAt(7)).toBe('OutOfSequence')
    expect(runTimers()).toBe(1)
    expect([SEQUENCE_END - 1, 0, 7].map(sendAt)).toEqual([1, 2, 'OutOfSequence'])
  })

  it('with a name is forgotten after a week', () => {
    const { world, transactional } = producerScene()
    const producer = transactional()
    world.advance(NAMED_PRODUCER_KEPT_MS - 1)
    expect(producer.end(true)).toBe('Precondition')
    world.advance(NAMED_PRODUCER_KEPT_MS)
    expect([producer.end(true), world.machine.nextTimerMs()]).toEqual(['UnknownProducer', undefined])
  })
})

describe('a transaction', () => {
  it('is aborted at its timeout, which fences its producer and lets readers go on', () => {
    const { world, client, transactional, send, read, ready } = producerScene()
    client.queue('q', 's')
    const producer = transactional('a', 500)
    producer.send(2)
    send(1)
    world.advance(499)
    expect([producer.send(1), read()]).toEqual([3, []])
    world.advance(1)
    expect([read(), producer.send(1), producer.end(true)]).toEqual([[2], 'Fenced', 'Fenced'])
    expect(ready('q')).toEqual([1])
  })

  it('has a timeout of at most 15 minutes, and a name that is not empty', () => {
    const { client } = producerScene()
    const init = (name: string, timeoutMs: number) => codeOf(client.control({ type: 'initProducer', name, timeoutMs }))
    const most = 3_600_000
    expect([init('a', most + 1), init('a', 0), init('', 1), init('a', most)]).toEqual([
      ...Array(3).fill('Validation'),
      'ok',
    ])
  })

  it('that is aborted replaces and deletes no value of a compacted stream in machine version 5', () => {
    const { world, transactional, send, read } = producerScene({ compacted: true }, undefined, 5)
    send(['k', 'l', 'm'])
    const producer = transactional()
    producer.send(['k', { key: 'l', keyWrite: DELETION }])
    world.advance(10_000)
    producer.end(false)
    producer.send(['m'])
    producer.end(true)
    world.advance(REPLACED_KEPT_MS)
    expect(read()).toEqual([0, 1, 6])
  })

  it('reaches a group that starts at the new messages while it is open', () => {
    const { client, transactional, send } = producerScene()
    send(1)
    const producer = transactional()
    producer.send(2)
    client.control({ type: 'declareGroup', stream: 's', queue: 's.g', start: 'new' })
    producer.end(true)
    expect(messagesOf(client.consume('s.g').effects)).toHaveLength(2)
  })

  it('reaches its queues even if its stream has been deleted, and stores no offsets for a later one', () => {
    const { world, client, transactional, declare, ready } = producerScene()
    client.queue('q', 's')
    const { named, send, end } = transactional()
    const offsets = [{ stream: 's', partition: 0, offset: 1, metadata: '' }]
    send(2)
    client.control({ type: 'addToTransaction', ...named, group: 'g' })
    client.control({ type: 'commitInTransaction', ...named, group: 'g', member: '', generation: -1, offsets })
    client.control({ type: 'deleteStream', stream: 's' })
    declare('s')
    end(true)
    world.finish()
    expect([ready('q'), world.machine.consumerGroups.get('g')]).toEqual([[2], undefined])
  })

  it('keeps a compacted stream from counting as empty', () => {
    const { client, transactional, send } = producerScene({ compacted: true })
    transactional().send(['k'])
    send(['l'])
    expect(codeOf(client.control({ type: 'deleteStream', stream: 's', ifEmpty: true }))).toBe('Precondition')
  })

  it.each([
    ['open', undefined, 'Precondition'],
    ['committed', true, 'Precondition'],
    ['aborted', false, 'ok'],
  ])('counts as the content of its stream unless it is aborted: %s', (_, isCommitted, code) => {
    const { client, transactional } = producerScene()
    const { send, end } = transactional()
    send(['k'])
    if (isCommitted !== undefined) end(isCommitted)
    expect(codeOf(client.control({ type: 'deleteStream', stream: 's', ifEmpty: true }))).toBe(code)
  })

  it('leaves no marker before messages that fill the retention exactly', () => {
    const { transactional, send, offsets } = producerScene({ retention: { bytes: 4 } })
    const producer = transactional()
    producer.add()
    producer.end(true)
    send(2)
    expect(offsets().first).toBe(1)
  })

  it('is aborted by a restore, after which its producer can commit nothing', () => {
    const { world, client, transactional, read, offsets } = producerScene({}, new World())
    client.queue('q', 's')
    const producer = transactional()
    producer.send(2)
    world.machine.leaveCluster(2 ** 25)
    world.entries.length = 2 ** 25
    const again = world.open()
    const add = { type: 'addToTransaction', ...producer.named, partitions: [['s', 0]] } as const
    const ends = [again.control(add), again.control({ type: 'endTransaction', ...producer.named, commit: true })]
    expect(ends.map(codeOf)).toEqual(['UnknownProducer', 'UnknownProducer'])
    expect([read(), offsets(), world.machine.queues.stats('q')!.ready]).toMatchObject([[], { stable: 3, next: 3 }, 0])
  })

  it('cannot write to a store', () => {
    expect(producerScene({ latest: true }).transactional().send(['k'])).toBe('Validation')
  })
})

describe('a stream', () => {
  it('of machine version 5 changes its compaction only while it is empty, and by a client that knows its settings', () => {
    const { client, send, read } = producerScene({}, undefined, 5)
    const configure = (compacted: boolean, formerConfig = '', config = '', retention = {}) =>
      codeOf(client.control({ type: 'configureStream', stream: 's', compacted, formerConfig, config, retention }))
    send(2)
    expect(configure(true)).toBe('Precondition')
    expect(resultOf(client.control({ type: 'trimStream', stream: 's', partition: 0 }))).toEqual({ first: 2 })
    const longest = 'é'.repeat(limits.streamConfigCharsMax)
    expect([configure(true, 'x'), configure(true, '', `${longest}e`)]).toEqual(['Conflict', 'Validation'])
    expect([configure(true, '', '', { count: 1 }), configure(true, '', longest)]).toEqual(['Precondition', 'ok'])
    expect([send(['k']), configure(false, longest), read()]).toEqual([2, 'Precondition', [2]])
  })

  it('grows only to a number of partitions that it lacks', () => {
    const { client, send } = producerScene({ compacted: true })
    const grow = (more: object) =>
      codeOf(client.control({ type: 'growStream', stream: 's', ...more } as ControlCommand))
    const all = [{}, { partitions: 1 }, { partitions: limits.partitionsMax + 1 }, { partitions: 2 }]
    expect(all.map(grow)).toEqual(['Validation', 'Conflict', 'Validation', 'ok'])
    expect(send(['k'], { partition: 1 })).toBe(0)
  })
})

describe('a user', () => {
  const ALL = { queues: ['s'], publish: ['s'] }
  function withUsers(rights: UserRights) {
    const made = producerScene()
    made.client.control({ type: 'setUser', user: 'ann', rights })
    made.client.control({ type: 'setUser', user: 'bob', rights: ALL })
    return { ...made, ann: made.world.open({ user: 'ann' }), bob: made.world.open({ user: 'bob' }) }
  }

  it.each([{ queues: ['s'] }, { publish: ['s'], write: ['t'] }])(
    'with only %j writes neither batches nor markers',
    (rights) => {
      const { ann, bob, send, transactional } = withUsers(rights)
      expect([send(1, { from: ann }), transactional('a', 500, ann).add()]).toEqual(['Forbidden', 'Forbidden'])
      expect([send(1, { from: bob }), transactional('b', 500, bob).add()]).toEqual([0, 'ok'])
    },
  )

  it("cannot use or fence another user's producer, until that user is removed", () => {
    const { client, ann, bob, send, transactional, offsets } = withUsers(ALL)
    const { named, next, send: sendAsBob } = transactional('b', 500, bob)
    sendAsBob(1)
    const init = () => codeOf(ann.control({ type: 'initProducer', name: 'b', timeoutMs: 500 }))
    const end = codeOf(ann.control({ type: 'endTransaction', ...named, commit: true }))
    expect([send(1, { from: ann, producer: next(1) }), end, init()]).toEqual(Array(3).fill('Forbidden'))
    client.control({ type: 'removeUser', user: 'bob' })
    expect([init(), offsets().stable]).toEqual(['ok', 2])
  })

  it.each([
    [ALL, 'Forbidden', 'ok'],
    [{ manage: true }, 'ok', 'UnknownProducer'],
  ])("with %j takes over the transactional id of a node's token: %s", (rights, taking, ending) => {
    const { ann, transactional } = withUsers(rights)
    const producer = transactional()
    producer.send(1)
    const taken = codeOf(ann.control({ type: 'initProducer', name: 'a', timeoutMs: 500 }))
    expect([taken, producer.end(true)]).toEqual([taking, ending])
  })

  it('creates no more consumer groups than its quota, in one transaction or in several', () => {
    const { world, client, ann, transactional } = withUsers({ queues: ['#'] })
    client.control({ type: 'setUser', user: 'ann', quotas: { queues: 2 } })
    const [a, b] = [transactional('a', 500, ann), transactional('b', 500, ann)]
    const commit = ({ named }: typeof a, group: string) => {
      const offsets = [{ stream: 's', partition: 0, offset: 1, metadata: '' }]
      ann.control({ type: 'addToTransaction', ...named, group })
      return codeOf(ann.control({ type: 'commitInTransaction', ...named, group, member: '', generation: -1, offsets }))
    }
    expect(['g', 'h', 'h', 'i'].map((group) => commit(a, group))).toEqual(['ok', 'ok', 'ok', 'LimitExceeded'])
    expect([commit(b, 'j'), a.end(true), b.end(true), b.end(false)]).toEqual(['ok', 'ok', 'LimitExceeded', 'ok'])
    expect([...'ghij'].filter((name) => world.machine.consumerGroups.get(name))).toEqual(['g', 'h'])
  })

  it.each([
    [{ publish: ['s'] }, 'Forbidden'],
    [{ queues: ['s'] }, 'ok'],
    [{ manage: true }, 'ok'],
  ])('with %j changes a stream: %s', (rights, code) => {
    const { ann } = withUsers(rights)
    const commands: ControlCommand[] = [
      { type: 'configureStream', stream: 's', retention: {}, compacted: false, config: '', formerConfig: '' },
      { type: 'growStream', stream: 's', partitions: 2 },
      { type: 'trimStream', stream: 's', partition: 0 },
    ]
    expect(commands.map((command) => codeOf(ann.control(command)))).toEqual([code, code, code])
  })
})

it('A node keeps its number, and its endpoint counts only while that boot runs', () => {
  const { world } = producerScene()
  const advertise = (node: string, bootId: number, address = `${node}:9092`) => {
    world.node({ type: 'nodeStarted', node, bootId })
    world.node({ type: 'advertise', protocol: 'kafka', node, bootId, address })
  }
  const listed = () =>
    world.machine.sessions
      .endpoints('kafka')
      .filter(({ isRunning }) => isRunning)
      .map(({ number, address }) => `${number} ${address}`)
  for (const node of ['a2', 'b2', 'c']) advertise(node, 1)
  expect(listed()).toEqual(['2 a2:9092', '3 b2:9092', '1 c:9092'])
  world.node({ type: 'nodeLost', node: 'a2', bootId: 1 })
  world.node({ type: 'nodeStarted', node: 'b2', bootId: 2 })
  advertise('c', 1, '')
  expect(listed()).toEqual([])
  advertise('b2', 2, 'other:1')
  advertise('b2', 1)
  expect(listed()).toEqual(['3 other:1'])
})
