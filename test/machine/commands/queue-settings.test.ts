/** The settings that a queue is made with, and a declaration that must match them. */
import { describe, expect, it } from 'vitest'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { FixedSettings, SettingChanges } from '../../../wire/model/queue-settings.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { codeOf } from '../support/world.ts'

function scene() {
  const world = new MirroredWorld()
  world.raise(MACHINE_VERSION)
  const client = world.open()
  return {
    world,
    client,
    declare: (settings: FixedSettings & SettingChanges, mustMatch = false) =>
      client.control({ type: 'configureQueue', queue: 'q', settings, mustMatch }),
    stats: () => world.machine.queues.stats('q'),
  }
}

describe('A queue', () => {
  it('keeps the settings that it was made with', () => {
    const { client, declare, stats } = scene()
    expect(codeOf(declare({ maxPriority: 5, amqp: { durable: false } }))).toBe('ok')
    expect(declare({ maxPriority: 6 })).toContainEqual(
      expect.objectContaining({
        outcome: expect.objectContaining({
          code: 'Precondition',
          message: "the queue 'q' has maxPriority: 5, which cannot become 6",
        }),
      }),
    )
    expect(codeOf(declare({ amqp: { durable: true } }))).toBe('Precondition')
    expect(codeOf(declare({ maxPriority: 5, ttlMs: 10 }))).toBe('ok')
    expect(stats()).toMatchObject({ maxPriority: 5, ttlMs: 10, amqp: { durable: false } })
    const override = { type: 'overrideSettings', queues: 'q', settings: { maxPriority: 3 } as SettingChanges } as const
    expect(codeOf(client.control(override))).toBe('Validation')
  })

  it.each<FixedSettings & SettingChanges>([
    { maxPriority: 256 },
    { expiresMs: 0 },
    { deadLetter: { exchange: 'a', topic: 'b' } as never },
    { deadLetter: { exchange: 'a\0' } },
    { deadLetter: { exchange: 'a', key: 'b'.repeat(256) } },
    { deadLetter: { topic: 'a..b' } },
    { deadLetter: { drop: false } as never },
    { amqp: { a: [] } as never },
    { amqp: { a: 'x'.repeat(1000) } },
    { protocol: { name: 'SQS', values: {} } },
    { protocol: { name: 'sqs' } as never },
    { protocol: { name: 'sqs', values: { a: 0.5 } } },
  ])('cannot have %j', (settings) => {
    expect(codeOf(scene().declare(settings))).toBe('Validation')
  })
})

describe('A declaration that must match', () => {
  it('makes the queue, and then changes nothing about it', () => {
    const { declare, stats } = scene()
    const settings = { ttlMs: 5, deadLetter: { exchange: 'x', key: 'k' }, amqp: { durable: true, type: 'classic' } }
    expect(codeOf(declare(settings, true))).toBe('ok')
    expect(
      codeOf(declare({ ...settings, durable: true, exclusive: false, amqp: { type: 'classic', durable: true } }, true)),
    ).toBe('ok')
    for (const other of [
      { ...settings, ttlMs: 6 },
      { ...settings, ttlMs: null },
      { ...settings, maxLength: 5, overflow: 'reject' as const },
      { ...settings, durable: false },
      { ...settings, exclusive: true },
      { ...settings, amqp: { durable: true } },
    ])
      expect(codeOf(declare(other, true)), JSON.stringify(other)).toBe('Precondition')
    expect(stats()).toMatchObject({ ...settings, durable: true })
    expect(stats()).not.toHaveProperty('maxLength')
  })
})
