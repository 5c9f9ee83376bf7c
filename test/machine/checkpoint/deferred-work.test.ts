// @needs large-state
/** Checkpoints that are taken while work spans several log entries. */

import { describe, expect, it } from 'vitest'
import { WORK_PER_ENTRY_MAX } from '../../../node/machine/base/constants.ts'
import { limits } from '../../../wire/limits.ts'
import { NEVER_MS, publish, topics } from '../support/bulk.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import type { TestFrame } from '../support/frames.ts'
import { deliveriesOf, messagesOf, type World } from '../support/world.ts'

describe('a machine restored in the middle of work', () => {
  it('continues requeues, with the deliveries held meanwhile, and the deletion of their queue', () => {
    const world = new MirroredWorld()
    const client = world.open({ leaseMs: NEVER_MS })
    client.queue('q', 'a')
    const consumers = [1, 2, 3, 4, 5, 6].map(() => client.consume('q', 5000, NEVER_MS).consumer)
    publish(client, 30_000)
    world.finish()
    const held = [{ consumer: consumers[5]!, runs: [[2, 3] as const, [4000, 2] as const] }]
    const other = world.open({ node: 'n2' })
    other.consume('q', 1000)
    client.attach(held)
    expect(world.machine.nextTimerMs()).toBe(world.machine.timeMs)
    client.control({ type: 'cancel', consumer: consumers[5]! })
    client.control({ type: 'closeSession' })
    other.control({ type: 'deleteQueue', queue: 'q' })
    world.finish()
    world.advance(NEVER_MS)
  })

  it('continues to detach an ended boot, and accepts sessions that reattach to it', () => {
    const world = new MirroredWorld()
    const sessions = Array.from({ length: 5 }, () => openMany(world, 4000)).flat()
    world.node({ type: 'nodeLost', node: 'n1', bootId: 1 })
    expect(world.machine.nextTimerMs()).toBe(world.machine.timeMs)
    const attach = { type: 'attach', nonce: 1, connection: 2, held: [], node: 'n1', bootId: 1 } as const
    world.node({ ...attach, session: sessions.at(-1)! })
    world.node({ type: 'nodeStarted', node: 'n1', bootId: 2 })
    world.finish()
  })

  it('continues to detach two ended boots of one node', () => {
    const world = new MirroredWorld()
    for (let i = 0; i < 5; i++) openMany(world, 4000)
    const open = { type: 'openSession', nonce: 1, connection: 1, leaseMs: 9, detachGraceMs: 0, name: '' } as const
    world.apply(
      { kind: 'node', command: { type: 'nodeLost', node: 'n1', bootId: 1 } },
      { kind: 'node', command: { ...open, node: 'n1', bootId: 2 } },
      { kind: 'node', command: { type: 'nodeStarted', node: 'n1', bootId: 3 } },
    )
    world.finish()
  })

  it('continues to cancel the consumers of a deleted queue', () => {
    const world = new MirroredWorld()
    const clients = Array.from({ length: 18 }, () => world.open({ leaseMs: NEVER_MS }))
    clients[0]!.queue('q', 'a')
    const consume = { type: 'consume', queue: 'q', prefetch: 1, visibilityTimeoutMs: NEVER_MS } as const
    applyInFullEntries(
      world,
      clients.flatMap((client) => Array.from({ length: 1000 }, () => client.controlFrame(consume))),
    )
    expect(world.machine.queues.stats('q')!.consumers).toBe(18_000)
    clients[0]!.publish(...topics(3000))
    clients[1]!.control({ type: 'deleteQueue', queue: 'q' })
    expect(world.machine.nextTimerMs()).toBe(world.machine.timeMs)
    clients[17]!.control({ type: 'declareQueue', queue: 'q', exclusive: true })
    world.finish()
  })

  it('continues to delete the exclusive queues of ended sessions', () => {
    const world = new MirroredWorld()
    const clients = Array.from({ length: 17 }, () => world.open())
    const declarations = clients.flatMap((client, n) => {
      const declare = (i: number) => client.controlFrame({ type: 'declareQueue', queue: `q${n}.${i}`, exclusive: true })
      return Array.from({ length: 1000 }, (_, i) => declare(i))
    })
    applyInFullEntries(world, declarations)
    world.apply(...clients.map((client) => client.controlFrame({ type: 'closeSession' })))
    const left = world.machine.queues.names()
    expect(left.length).toBe(17_000 - WORK_PER_ENTRY_MAX)
    world.open().control({ type: 'deleteQueue', queue: left[0]! })
    world.finish()
  })

  it('continues to release due messages, and to dispatch from several queues', () => {
    const world = new MirroredWorld()
    const client = world.open({ leaseMs: NEVER_MS })
    for (const queue of ['p', 'q', 'r']) client.queue(queue, 'a')
    const consumers = ['p', 'p', 'q', 'q', 'r'].map((queue) => client.consume(queue, 10_000, NEVER_MS).consumer)
    publish(client, 20_000)
    expect(world.machine.nextTimerMs()).toBeDefined()
    world.finish()
    for (const consumer of consumers) client.settle(consumer, 1, 10_000, 'released', 700)
    world.advance(700)
    expect(world.machine.nextTimerMs()).toBe(world.machine.timeMs)
    client.control({ type: 'deleteQueue', queue: 'p' })
    world.finish()
  })

  it('dispatches from dirty queues in their order, a deleted one among them', () => {
    const world = new MirroredWorld()
    const client = world.open()
    for (const queue of ['p', 'q', 'r', 's']) {
      client.queue(queue, 'a')
      for (let i = 0; i < 4; i++) client.consume(queue, 10_000, NEVER_MS)
    }
    // One entry makes all four queues dirty, with more messages than it may deliver.
    const frames: TestFrame[] = Array.from({ length: 5 }, () => client.publishFrame(...topics(8000)))
    expect(messagesOf(world.apply(...frames)).length).toBe(32_768)
    client.control({ type: 'deleteQueue', queue: 'r' })
    const { effects } = world.finish()
    expect(deliveriesOf(effects).length).toBeGreaterThan(0)
  })
})

/** A mirrored world writes and reads the whole state after each entry, so a large state is built with few entries. */
function applyInFullEntries(world: World, frames: readonly TestFrame[]): void {
  for (let at = 0; at < frames.length; at += limits.entryFramesMax) {
    world.apply(...frames.slice(at, at + limits.entryFramesMax))
  }
}

/** Sessions that are opened by one entry, on boot 1 of n1. */
function openMany(world: World, count: number): number[] {
  const command = { type: 'openSession', connection: 1, leaseMs: NEVER_MS, detachGraceMs: 0, name: 's' } as const
  const base = world.entries.length * 10_000
  const frames = Array.from({ length: count }, (_, i): TestFrame => {
    return { kind: 'node', command: { ...command, nonce: base + i, node: 'n1', bootId: 1 } }
  })
  return world.apply(...frames).flatMap((effect) => (effect.type === 'attached' ? [effect.to.session] : []))
}
