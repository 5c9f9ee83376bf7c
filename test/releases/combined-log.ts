/**
 * Logs in which few queues use many features at once: limits, priorities, keys, dead letters that are published again,
 * moves, and settings that change under waiting messages. They need no model, so they may also be long.
 */
import type { ControlCommand } from '../../wire/frames/control.ts'
import type { SettleOutcome } from '../../wire/frames/settle.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import type { MessageAttributes } from '../../wire/message/attributes.ts'
import { queueDestination } from '../../wire/model/destination.ts'
import type { SettingChanges } from '../../wire/model/queue-settings.ts'
import { encodeFrame, entryOf, WALL_AHEAD_MS } from '../machine/support/frames.ts'
import { deliveriesOf, World } from '../machine/support/world.ts'
import { fc } from '../support/property.ts'

const STEPS = 70
const YEAR_MS = 365 * 24 * 3_600_000
const QUEUES = ['a', 'b', 'c', 'd']
const DESTINATIONS = ['t.a', 't.b', 't.dead', ...QUEUES.map(queueDestination)]
const SETTINGS: readonly SettingChanges[] = [
  { deadLetter: { topic: 't.dead' }, ttlMs: 300 },
  { deadLetter: { topic: 't.dead' }, maxAttempts: 1 },
  { deadLetter: 'd', maxAttempts: 1 },
  { deadLetter: 'c', maxAttempts: 2, retry: { initialMs: 20 } },
  { maxLength: 5, overflow: 'reject' },
  { maxBytes: 400, overflow: 'reject' },
  { maxBytes: 400, overflow: 'drop-oldest' },
  { maxLength: 3, overflow: 'reject-dead-letter' },
  { maxLength: null, maxBytes: null, overflow: null },
  { ttlMs: 100 },
  { ttlMs: 5_000 },
  { ttlMs: null, deadLetter: null, maxAttempts: null },
  { perKey: { concurrency: 2 }, visibilityTimeoutMs: 200 },
  { rate: { count: 2, perMs: 500 } },
  { perKey: null, rate: null, retry: null },
]
const ATTRIBUTES: readonly MessageAttributes[] = [
  {},
  { key: 'k' },
  { key: 'k', priority: 7 },
  { key: 'l', priority: 1 },
  { priority: 200 },
  { dedupId: 'i', dedupMs: 60_000 },
  { dedupId: '\ufeffi', dedupMs: 60_000 },
  { key: '\ufeffk' },
  { ttlMs: 150 },
  { delayMs: 80, key: 'k' },
]

export async function combinedLog(seed: number): Promise<Uint8Array[]> {
  const numbers = await fc.sample(fc.noBias(fc.nat({ max: 2 ** 20 })), { numRuns: 50 * STEPS, seed })
  const pick = <T>(items: readonly T[]): T => items[numbers.pop()! % items.length]!
  const world = new World()
  world.machine.raise(MACHINE_VERSION)
  const client = world.open({ leaseMs: 600_000 })
  const control = (command: ControlCommand) => client.control(command)
  const publish = (topics: readonly string[], attributes: readonly MessageAttributes[]) =>
    world.apply({
      ...client.publishFrame(...topics),
      attributes,
      sizes: topics.map(() => (topics.length > 9 ? 2 : 90)),
    })
  const declare = (queue: string) => {
    control({ type: 'configureQueue', queue, settings: { maxPriority: pick([3, 9, 255]) } })
    control({ type: 'configureQueue', queue, settings: pick(SETTINGS) })
    for (const pattern of [`t.${queue}`, pick(['t.dead', 't.*', 'u'])]) control({ type: 'bind', queue, pattern })
  }
  const publishSome = () => {
    const topics = Array.from({ length: 5 }, () => pick(DESTINATIONS))
    const attributes = topics.map(() => pick(ATTRIBUTES))
    publish(topics, attributes)
  }
  const take = () => {
    const effects = control({ type: 'receive', queue: pick(QUEUES), max: 3, waitMs: 0, visibilityTimeoutMs: 400 })
    const outcome = pick([1, 2, 3, 3, 6, 6] as const) satisfies SettleOutcome
    for (const { consumer } of deliveriesOf(effects).slice(0, 1))
      client.settleItems({ consumer, firstDelivery: 1, count: 2, outcome, ms: 0 })
  }
  const rateLimit = () => pick([{}, {}, { perSecond: 10 }])
  const steps = [
    ...[publishSome, publishSome, publishSome, take, take],
    () => world.advance(pick([0, 50, 200, 1_000])),
    () => world.advance(pick([0, 50, 200, 1_000])),
    () => control({ type: 'configureQueue', queue: pick(QUEUES), settings: pick(SETTINGS) }),
    () => control({ type: 'overrideSettings', queues: pick(['*', 'a', 'b']), settings: pick([...SETTINGS, null]) }),
    () => control({ type: 'move', queue: pick(QUEUES), to: pick(QUEUES), ...rateLimit() }),
    () => control({ type: 'redrive', queue: pick(['c', 'd', 'meshmq.dead-letters']), ...rateLimit() }),
    () => {
      const queue = pick(QUEUES)
      if (pick([true, false])) return control({ type: 'purgeQueue', queue })
      control({ type: 'deleteQueue', queue })
      return declare(queue)
    },
  ]
  for (const queue of QUEUES) declare(queue)
  if (seed % 4 === 0) {
    control({ type: 'declareExchange', exchange: 'x', kind: 'fanout' })
    control({ type: 'configureQueue', queue: 'idle', settings: { expiresMs: 2_000 } })
  }
  if (seed % 20 === 1) {
    // More messages than one entry may move.
    control({ type: 'configureQueue', queue: 'long', settings: { maxPriority: 3 } })
    const topics = Array.from({ length: 4_500 }, () => queueDestination('long'))
    const attributes = topics.map((_, i) => ({ priority: i % 4 }))
    publish(topics, attributes)
    control({ type: 'move', queue: 'long', to: 'a' })
  }
  for (let step = 0; step < STEPS; step++) {
    pick(steps)()
    if (seed % 5 === 2 && step === STEPS / 2) {
      // One entry comes from a leader whose wall clock is a year ahead.
      const entry = entryOf(world.timeMs, [encodeFrame({ kind: 'node', command: { type: 'advance' } })])
      new DataView(entry.buffer).setFloat64(16, world.timeMs + WALL_AHEAD_MS + YEAR_MS, true)
      world.applyBytes(entry)
    }
  }
  return world.entries
}
