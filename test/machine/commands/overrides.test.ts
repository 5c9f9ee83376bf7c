import { expect, it } from 'vitest'
import { limits } from '../../../wire/limits.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { bytesOf, restoredFrom } from '../support/checkpoints.ts'
import { codeOf, resultOf, World } from '../support/world.ts'

function operated() {
  const world = new World()
  const client = world.open()
  world.machine.raise(MACHINE_VERSION)
  const set = (queues: string, visibilityTimeoutMs: number | null) =>
    codeOf(client.control({ type: 'overrideSettings', queues, settings: { visibilityTimeoutMs } }))
  const declare = (queue: string, settings = {}) => client.control({ type: 'configureQueue', queue, settings })
  /** The timeout that a consumer gets that names none. */
  const timeoutOf = (queue: string) => {
    const settings = { prefetch: 1, visibilityTimeoutMs: 30_000, isDefaultTimeout: true }
    return resultOf(client.control({ type: 'consume', queue, ...settings })).visibilityTimeoutMs ?? 30_000
  }
  return { world, client, set, declare, timeoutOf }
}

it('An override wins over the declared setting until it is unset, and also applies to later queues', () => {
  const { world, set, declare, timeoutOf } = operated()
  declare('jobs', { visibilityTimeoutMs: 100 })
  expect(set('jobs', 200)).toBe('ok')
  declare('jobs', { visibilityTimeoutMs: 150 })
  expect(timeoutOf('jobs')).toBe(200)
  expect(world.machine.queues.stats('jobs')).toMatchObject({
    visibilityTimeoutMs: 200,
    overridden: ['visibilityTimeoutMs'],
  })
  set('later.*', 300)
  declare('later.a')
  expect(timeoutOf('later.a')).toBe(300)
  set('jobs', null)
  set('later.*', null)
  expect([timeoutOf('jobs'), timeoutOf('later.a')]).toEqual([150, 30_000])
  expect(world.machine.queues.overrides()).toEqual([])
})

it('The most specific override applies, and on a tie the latest', () => {
  const { client, set, declare, timeoutOf } = operated()
  declare('eu.orders')
  const expected = [
    ['eu.orders', 1],
    ['eu.*', 2],
    ['#', 3],
    ['*.orders', 4],
    ['*.*', 5],
  ] as const
  for (const [pattern, ms] of expected) set(pattern, ms)
  const seen = ['eu.orders', '*.orders', 'eu.*', '*.*', '#'].map((pattern) => {
    const timeoutMs = timeoutOf('eu.orders')
    client.control({ type: 'overrideSettings', queues: pattern, settings: null })
    return timeoutMs
  })
  expect(seen).toEqual([1, 4, 2, 5, 3])
})

it('A checkpoint keeps the settings of operators and their order', () => {
  const { world, set, declare } = operated()
  declare('a.b')
  for (const pattern of ['a.*', '*.b', 'a.*']) set(pattern, pattern === 'a.*' ? 7 : 8)
  const restored = restoredFrom(bytesOf(world.machine.checkpoint()))
  expect(restored.queues.overrides()).toEqual(world.machine.queues.overrides())
  expect(restored.queues.stats('a.b')).toMatchObject({ visibilityTimeoutMs: 7 })
  expect(restored.stateHash()).toBe(world.machine.stateHash())
})

it('Bad settings of operators are rejected, and so are settings for too many patterns', () => {
  const { world, client, set } = operated()
  const rejection = (command: object) => {
    const [outcome] = client.control({ type: 'overrideSettings', queues: 'a', ...command } as never)
    return (outcome as { outcome: { message?: string } }).outcome.message
  }
  expect(rejection({ settings: { durable: false } })).toBe('durable cannot change, so only a program can set it')
  expect(rejection({ settings: { colour: 1 } })).toBe('a queue has no such setting')
  expect(rejection({ settings: { visibilityTimeoutMs: 0 } })).toMatch(/^visibilityTimeoutMs must be a whole number/)
  expect(rejection({ settings: 5 })).toBe('the settings are not a map')
  expect(rejection({ queues: 'a..b', settings: {} })).toContain('forbidden word')
  expect(world.machine.queues.overrides()).toEqual([])
  for (let i = 0; i < limits.overridesMax; i++) set(`q${i}`, 5)
  expect([set('one.more', 5), set('q7', 6), set('q7', null), set('one.more', 5)]).toEqual([
    'LimitExceeded',
    'ok',
    'ok',
    'ok',
  ])
})

it('The rules of version 3 know no settings of operators', () => {
  const client = new World().open()
  expect(codeOf(client.control({ type: 'overrideSettings', queues: 'a', settings: null }))).toBe('Validation')
})
