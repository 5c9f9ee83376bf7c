/** A detached delivery outlives every session, and its receipt settles it. */

import { describe, expect, it } from 'vitest'
import { Unsettled } from '../../../wire/model/detached.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { bytesOf, restoredFrom } from '../support/checkpoints.ts'
import { WALL_AHEAD_MS } from '../support/frames.ts'
import { finish, listAll } from '../support/listings.ts'
import { DEAD_LETTERS } from '../support/scene.ts'
import { streamScene } from '../support/stream-scene.ts'
import { codeOf, resultOf, staleOf, typesOf, World } from '../support/world.ts'
import { numbersOf, receiptsOf, settleCommand, sqsReceiveCommand, sqsScene, TIMEOUT_MS } from './scene.ts'

const { foreign, gone, requeued } = Unsettled

describe('a detached delivery', () => {
  it.each(['closes', 'expires', 'loses its node'] as const)('stays in flight when its session %s', (how) => {
    const { world, send, settle, counts } = sqsScene()
    send('q', {})
    const receiver = world.open({ node: 'n2', leaseMs: 20, detachGraceMs: 10 })
    const receipts = receiptsOf(receiver.control(sqsReceiveCommand()))
    if (how === 'closes') receiver.control({ type: 'closeSession' })
    else if (how === 'expires') receiver.detach()
    else world.node({ type: 'nodeLost', node: 'n2', bootId: 1 })
    world.advance(TIMEOUT_MS - 1)
    expect([world.machine.sessions.get(receiver.session), counts()]).toEqual([undefined, { ready: 0, unsettled: 1 }])
    expect([settle('ack', receipts), counts()]).toEqual([{}, { ready: 0, unsettled: 0 }])
  })

  it.each([true, false])('stays in a backup, and its receipt works in the new cluster (durable: %s)', (durable) => {
    const { world, send, sqsReceive } = sqsScene({ durable })
    send('q', {}, {})
    const [first] = sqsReceive()
    const copy = restoredFrom(bytesOf(world.machine.checkpoint()))
    copy.leaveCluster(2 ** 25)
    const next = new World(restoredFrom(bytesOf(copy.checkpoint())))
    expect(next.machine.inspect(brokenInvariants)).toEqual([])
    next.open().control(settleCommand('ack', [first!]))
    expect(next.machine.queues.stats('q')).toMatchObject({ ready: 0, unsettled: 1 })
    next.advance(TIMEOUT_MS)
    expect(next.machine.queues.stats('q')).toMatchObject({ ready: 1, unsettled: 0 })
  })

  it('stays when another session takes its exclusive queue over', () => {
    const { world, client, send, sqsReceive, counts } = sqsScene({ exclusive: true })
    send('q', {})
    const receipts = sqsReceive()
    client.detach()
    world.advance(1000)
    const successor = world.open()
    expect(codeOf(successor.control(settleCommand('ack', receipts)))).toBe('Precondition')
    successor.control({ type: 'declareQueue', queue: 'q', exclusive: true })
    expect(counts()).toEqual({ ready: 0, unsettled: 1 })
  })

  it('cannot be settled or cancelled as a delivery of the session that took it', () => {
    const { client, send, sqsReceive, counts } = sqsScene()
    send('q', {})
    const { consumer } = sqsReceive()[0]!
    expect(staleOf(client.settle(consumer, 1, 1))).toEqual([[consumer, 1, 1]])
    expect(codeOf(client.control({ type: 'cancel', consumer }))).toBe('NotFound')
    expect(counts()).toEqual({ ready: 0, unsettled: 1 })
  })

  it('ends at a deadline that an extension may move both ways', () => {
    const { world, send, sqsReceive, settle, counts } = sqsScene()
    send('q', {}, {})
    const [first, second] = sqsReceive()
    settle('extend', [first!], 10)
    settle('extend', [second!], 2 * TIMEOUT_MS)
    const ready = [9, 1, 2 * TIMEOUT_MS - 11, 1].map((ms) => world.advance(ms) && counts().ready)
    expect(ready).toEqual([0, 1, 1, 2])
  })

  it('is retried and dead-lettered like any other, except after a return', () => {
    const { world, send, sqsReceive, settle, counts } = sqsScene({ maxAttempts: 2, retry: { initialMs: 100 } })
    send('q', {})
    const firstTakenMs = world.timeMs + WALL_AHEAD_MS
    settle('return', sqsReceive())
    settle('release', sqsReceive())
    expect(counts()).toEqual({ ready: 0, unsettled: 0, delayed: 1 })
    world.advance(100)
    expect(sqsReceive({ visibilityTimeoutMs: 0 })).toMatchObject([{ attempt: 2, firstTakenMs }])
    world.advance(0)
    expect(sqsReceive({ queue: DEAD_LETTERS })).toMatchObject([{ attempt: 1, firstTakenMs }])
  })

  it('is listed, found and removed like any other', () => {
    const { world, client, send, sqsReceive, settle } = sqsScene()
    send('q', {})
    const [receipt] = sqsReceive()
    const { consumer, message } = receipt!
    const held = { consumer, attempt: 1, untilMs: world.timeMs + WALL_AHEAD_MS + TIMEOUT_MS }
    const listed = listAll(world.machine, 'q', 'in-flight')
    expect(listed).toMatchObject([held])
    expect(world.machine.queues.inFlight('q', 10)).toMatchObject([held])
    expect(finish(world.machine.queues.find(new Map([[message.index, [0]]])))).toMatchObject([
      { state: 'held', ...held },
    ])
    expect(world.machine.queues.stats('q')!.consumers).toBe(0)
    const effects = client.control({ type: 'removeMessages', queue: 'q', messages: [listed[0]!.handle] })
    expect([resultOf(effects), settle('ack', [receipt!])]).toEqual([{ count: 1 }, { 0: gone }])
  })

  it('is purged only on request, and frees its key then', () => {
    const { client, send, sqsReceive, counts } = sqsScene()
    send('q', { key: 'k' }, {})
    sqsReceive({ max: 1 })
    client.receive('q')
    client.control({ type: 'purgeQueue', queue: 'q' })
    expect(counts().unsettled).toBe(2)
    client.control({ type: 'purgeQueue', queue: 'q', detached: true })
    expect(counts().unsettled).toBe(1)
    send('q', { key: 'k' })
    expect(sqsReceive()).toHaveLength(1)
  })

  it('may be of a group of a stream, and a seek ends it', () => {
    const { world, client, declare, publish } = streamScene()
    declare('s')
    client.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
    publish([2, 2, 2])
    const sqsReceive = () => receiptsOf(client.control(sqsReceiveCommand({ queue: 's.g', max: 2 })))
    const [first, second] = sqsReceive()
    client.control(settleCommand('ack', [first!], 0, 's.g'))
    expect(world.machine.queues.stats('s.g')).toMatchObject({ ready: 1, unsettled: 1 })
    client.control({ type: 'seekGroup', queue: 's.g' })
    expect(numbersOf(sqsReceive())).toEqual([0, 1])
    expect(resultOf(client.control(settleCommand('ackLate', [second!], 0, 's.g')))).toEqual({ 0: gone })
  })
})

describe('a receipt whose deadline has passed', () => {
  it.each([
    ['is ready', {}, {}],
    ['has a key', {}, { key: 'k' }],
    ['has a priority and a TTL', { ttlMs: 60_000 }, { priority: 9, ttlMs: 50_000 }],
    ['was published with a delay', {}, { delayMs: 1 }],
    ['waits for a retry', { retry: { initialMs: 60_000 } }, { key: 'k' }],
  ])('deletes a message that %s, but only as a late ack', (_, settings, attributes) => {
    const { world, send, sqsReceive, settle, counts } = sqsScene(settings)
    send('q', attributes, attributes)
    world.advance(1)
    const receipts = sqsReceive({ max: 1 })
    world.advance(TIMEOUT_MS)
    for (const action of ['ack', 'release', 'return', 'extend'] as const) {
      expect(settle(action, receipts)).toEqual({ 0: requeued })
    }
    expect(settle('ackLate', [...receipts, ...receipts])).toEqual({ 1: gone })
    expect([counts(), world.machine.queues.stats('q')!.settled]).toEqual([{ ready: 1, unsettled: 0 }, 1])
    expect(numbersOf(sqsReceive())).toEqual([1])
  })
})

describe('a receipt', () => {
  it('fits neither another queue that has the same message, nor the successor of its queue', () => {
    const { client, configure, sqsReceive, settle, counts } = sqsScene()
    for (const queue of ['q', 'other']) client.queue(queue, 't')
    client.publish('t')
    const [receipt] = sqsReceive()
    const [other] = sqsReceive({ queue: 'other' })
    expect(settle('ack', [other!, { ...other!, queue: receipt!.queue }])).toEqual({ 0: foreign, 1: requeued })
    expect([counts().unsettled, counts('other').unsettled]).toEqual([1, 1])
    expect(typesOf(client.control({ type: 'deleteQueue', queue: 'q' }))).toEqual(['outcome', 'audited'])
    configure('q')
    expect(settle('ack', [receipt!])).toEqual({ 0: foreign })
  })

  it('settles neither a delivery of a session nor one of another message', () => {
    const { client, send, sqsReceive, settle, counts } = sqsScene()
    send('q', {}, {})
    const [receipt] = sqsReceive({ max: 1 })
    const { consumer } = client.receive('q')
    const message = { ...receipt!.message, position: 1 }
    const forged = [consumer, receipt!.consumer].map((consumer) => ({ ...receipt!, consumer, message }))
    expect([settle('ackLate', forged), counts().unsettled]).toEqual([{ 0: requeued, 1: requeued }, 2])
  })

  it('needs the right to the queue, and stays valid when its taker loses that right', () => {
    const { world, client, send, settle } = sqsScene()
    client.control({ type: 'setUser', user: 'ann', rights: { queues: ['q'] } })
    const ann = world.open({ user: 'ann' })
    send('q', {})
    const receipts = receiptsOf(ann.control(sqsReceiveCommand()))
    ann.control(sqsReceiveCommand({ waitMs: 1000 }))
    const effects = client.control({ type: 'setUser', user: 'ann', rights: { queues: [] } })
    expect(typesOf(effects).filter((type) => type === 'cancelled')).toHaveLength(1)
    const commands = [sqsReceiveCommand(), settleCommand('ack', receipts)]
    expect(commands.map((command) => codeOf(ann.control(command)))).toEqual(['Forbidden', 'Forbidden'])
    expect(settle('ack', receipts)).toEqual({})
  })
})
