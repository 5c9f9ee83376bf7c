/**
 * The settings of queues and the attributes of messages in random logs: a row for each, with the values to draw from.
 */

import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import { decisionOf } from '../../../wire/model/links/marker.ts'
import { type QueueSettingName, type QueueSettings, queueSettings } from '../../../wire/model/queue-settings.ts'
import { DEAD_LETTERS } from '../model/state.ts'
import type { Chooser } from './draws.ts'
import { STREAMS } from './streams.ts'

type Values<T> = { readonly [K in keyof T]-?: readonly Exclude<T[K], undefined>[] }

/** Some values contradict other settings, or name what cannot get dead letters. */
export const settingValues: Values<QueueSettings> = {
  durable: [true, true, false],
  exclusive: [false, false, true],
  visibilityTimeoutMs: [50, 70, 130, 230, 350],
  maxAttempts: [1, 2, 2, 3, 4],
  retry: [{}, { initialMs: 0 }, { initialMs: 1 }, { initialMs: 5, factor: 3, maxMs: 40 }, { initialMs: 30, maxMs: 20 }],
  deadLetter: [
    ...['e', 'e', 'a', 'b.c', 'd', 'f', DEAD_LETTERS, 'gone', 's.g', 's'],
    false,
    false,
    { drop: true },
    { topic: 'x.y' },
    { exchange: '' },
    { exchange: '', key: 'a' },
    { exchange: '', key: 'b.c' },
    { exchange: '', key: 's.g' },
    { exchange: '', key: DEAD_LETTERS },
    { exchange: 'amq.topic' },
    { exchange: 'x' },
    { exchange: 'y', key: 'x.y' },
    { exchange: 'gone' },
    { exchange: 'b.amq.default' },
    { exchange: 'b.amq.default', key: 'c' },
    { exchange: 'b.amq.topic' },
  ],
  ttlMs: [0, 40, 50, 90, 120, 200, 200, 2 ** 27 * 1000],
  deleteExpired: [true, true, false],
  maxLength: [0, 1, 2, 2, 4],
  maxBytes: [100, 200, 300, 1500],
  overflow: ['reject', 'drop-oldest', 'reject-dead-letter'],
  perKey: [{ concurrency: 2 }, { rate: { count: 1, perMs: 30 } }, { concurrency: 3, rate: { count: 2, perMs: 60 } }],
  rate: [
    { count: 3, perMs: 50 },
    { count: 1, perMs: 20 },
  ],
  singleActive: [true, true, false],
  maxPriority: [0, 3, 9],
  expiresMs: [150, 150, 2000, 2000, 2 ** 27 * 1000],
  results: [{ ttlMs: 1 }, { ttlMs: 900, max: 1 }, { ttlMs: 60_000, max: 3 }, { ttlMs: 60_000 }],
  amqp: [
    { 'x-queue-type': 'quorum' },
    { 'x-dead-letter-strategy': 'at-least-once' },
    { 'x-queue-mode': 'lazy', autoDelete: true },
  ],
  protocol: [
    { name: 'sqs', values: { DelaySeconds: 5, FifoQueue: true } },
    { name: 'redis', values: {} },
    // It counts toward the shared limit.
    { name: 'sqs', values: { Policy: 'é'.repeat(600) } },
  ],
}

/** Most settings can have none of these. */
const WRONG_VALUES = [-1, 0.5, 'no good', 2 ** 50, { count: 1 }, [1]]

/** Some settings, of which a few are wrong. `fixed`: how likely a setting that cannot change stays among them. */
export function drawSettings(random: Chooser, fixed: number): QueueSettings {
  const settings: Record<string, unknown> = {}
  for (let left = random.oneOf(0, 1, 1, 2, 2, 3, 4); left > 0; left--) {
    const name = random.rowOf(queueSettings, {
      deadLetter: 4,
      maxAttempts: 2,
      ttlMs: 2,
      maxLength: 2,
      durable: 2,
      amqp: 2,
    })
    const { isFixed } = queueSettings[name]
    if (isFixed && !random.chance(fixed)) continue
    settings[name] = random.chance(0.03)
      ? random.pick(name === 'deadLetter' ? ['no good'] : WRONG_VALUES)
      : random.chance(isFixed ? 0.03 : 0.25)
        ? null
        : drawValue(random, name)
  }
  const hasLimit = settings.maxLength !== undefined || settings.maxBytes !== undefined
  if (hasLimit && random.chance(0.85) && !('overflow' in settings)) settings.overflow = drawValue(random, 'overflow')
  return settings
}

function drawValue(random: Chooser, name: QueueSettingName): unknown {
  return random.pick<unknown>(settingValues[name])
}

/**
 * The times to live are so far apart that the machine ends each of them exactly. `deliverAtMs` counts from the time
 * that the wall clock shows.
 */
export const attributeValues: Values<MessageAttributes> = {
  ttlMs: [0, 1, 30, 60, 70, 400],
  delayMs: [0, 3, 5, 40, 90, 700],
  deliverAtMs: [-10, 15, 35, 90, 500, 500, 40_000_000_000],
  priority: [0, 2, 4, 9],
  requireQueue: [1],
  key: ['k', 'k', 'l', 'm', '\ufeffk'],
  dedupId: ['i', 'i', 'j', '\ufeffi'],
  dedupMs: [50, 2000],
  stream: STREAMS,
  keyWrite: [0, 1, 3, 4, 8],
  partition: [0, 1, 2, 7],
  maxAttempts: [1, 1, 2, 5, 0],
  streamId: [0, 7],
  linkSource: [
    'eu',
    'eu ',
    `eu ${decisionOf('s', true)}`,
    `eu ${decisionOf('b.s', false)}`,
    `eu ${decisionOf('s', true)}${decisionOf('b.s', true)}`,
    `eu ${decisionOf('s', false)}${decisionOf('b.s', true)}`,
    `eu ${decisionOf('b.s', false)}${decisionOf('s', false)}${decisionOf('s', true)}`,
    'us',
    `us ${decisionOf('s', false)}`,
  ],
  skipsBindings: [0, 1, 1],
  dedupMode: [0, 1, 1, 2, 2, 2],
  /** From the cluster's clock. */
  deadlineMs: [-1, 0, 100, 60_000, 60_000],
}

export function drawAttributes(random: Chooser, clockMs: number): MessageAttributes {
  const attributes: Record<string, unknown> = {}
  for (let left = random.oneOf(0, 1, 1, 1, 2, 2, 3); left > 0; left--) {
    const name = random.rowOf(attributeValues, {
      key: 3,
      priority: 2,
      dedupMs: 0.2,
      stream: 0.05,
      keyWrite: 0.05,
      partition: 0,
      maxAttempts: 0,
      streamId: 0,
      linkSource: 0,
      skipsBindings: 0,
      dedupMode: 0,
      deadlineMs: 0,
    })
    attributes[name] = random.pick<unknown>(attributeValues[name])
  }
  if (attributes.dedupId !== undefined) attributes.dedupMs ??= random.pick(attributeValues.dedupMs)
  if (typeof attributes.deliverAtMs === 'number') attributes.deliverAtMs += clockMs
  return attributes
}
