import { describe, expect, it } from 'vitest'
import type { Operation } from '../../../wire/redis/operations.ts'
import { pipelineFrame } from '../redis/client.ts'
import { bytesOf, MirroredWorld, restoredFrom } from '../support/checkpoints.ts'
import { WALL_AHEAD_MS } from '../support/frames.ts'
import { scene } from '../support/scene.ts'
import { codeOf, World } from '../support/world.ts'

describe('the defaults of protocols', () => {
  it('bind a stream only for a writer who may subscribe, and its creator can still delete it', () => {
    const { world, client } = scene()
    const setUser = (user: string, rights: object) =>
      expect(codeOf(client.control({ type: 'setUser', user, rights, tokens: { main: user[0]!.repeat(64) } }))).toBe(
        'ok',
      )
    setUser('admin', { admin: true })
    setUser('bob', { queues: ['s'], publish: ['s'] })
    setUser('cat', { queues: ['s'], publish: ['s'], subscribe: ['s'] })
    const byRedis = (operation: Operation) =>
      world.apply(pipelineFrame(world.open({ user: 'bob' }), [{ operations: [operation] }]))
    const bindingsAfterBatchOf = (user: string) => {
      const batch = { partition: 0, timestampMs: undefined, producer: undefined }
      expect(codeOf(world.apply({ ...world.open({ user }).publishFrame('s'), batch }))).toBe('ok')
      return world.machine.streams.info('s')!.bindings
    }
    byRedis({ type: 'append', name: 's', count: 1, creates: true })
    expect([bindingsAfterBatchOf('bob'), bindingsAfterBatchOf('cat')]).toEqual([[], ['s']])
    byRedis({ type: 'delete', name: 's' })
    expect(world.machine.streams.info('s')).toBeUndefined()
  })

  it('of an AMQP queue outlast the upgrade and writes of older sessions, and yield to a declaration', () => {
    const world = new MirroredWorld()
    const { configure, send } = scene(world, 5)
    configure('q', { amqp: { durable: true }, deadLetter: { drop: true } })
    configure('q', { maxAttempts: 1 })
    world.raise(6)
    send('q', {})
    expect(world.machine.queues.info('q')!.deadLetter).toEqual({ drop: true })
    configure('q', { maxAttempts: 1 })
    expect(world.machine.queues.info('q')!.deadLetter).toBeUndefined()
  })

  it.each([{ count: 2 }, { ageMs: 1000 }, { bytes: 1 }])(
    'do not yield to %j if that would remove messages',
    (retention) => {
      const { world, client } = scene()
      for (let i = 0; i < 3; i++)
        world.apply(
          pipelineFrame(world.open(), [{ operations: [{ type: 'append', name: 's', count: 1, creates: true }] }]),
        )
      world.advance(1000)
      expect(codeOf(client.control({ type: 'declareStream', stream: 's', retention }))).toBe('ok')
      expect(world.machine.streams.info('s')!.partitions).toMatchObject([{ first: 0, next: 3 }])
    },
  )

  it('keep old messages from a shorter age also in a cluster that was just restored from a backup', () => {
    const { world } = scene()
    world.apply(pipelineFrame(world.open(), [{ operations: [{ type: 'append', name: 's', count: 1, creates: true }] }]))
    world.advance(5000)
    world.machine.leaveCluster(2 ** 25)
    const restored = new World(restoredFrom(bytesOf(world.machine.checkpoint())))
    restored.timeMs = world.timeMs
    const client = restored.open({ bootId: world.timeMs + WALL_AHEAD_MS })
    expect(codeOf(client.control({ type: 'declareStream', stream: 's', retention: { ageMs: 1000 } }))).toBe('ok')
    expect(restored.machine.streams.info('s')!.partitions).toMatchObject([{ first: 0, next: 1 }])
  })

  it.each([7, { protocol: 'No Tag', names: [] }, { protocol: 'sqs', names: ['overflow'] }])(
    'are refused as %j',
    (defaults) => {
      const command = { type: 'configureQueue', queue: 'q', settings: {}, defaults: defaults as never } as const
      expect(codeOf(scene().client.control(command))).toBe('Validation')
    },
  )
})
