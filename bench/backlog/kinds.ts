/** The kinds of backlog that the benchmark measures, and how each is built in a queue machine. */
import type { Effect } from '../../node/machine/index.ts'
import { SettleOutcome } from '../../wire/frames/settle.ts'
import { limits } from '../../wire/limits.ts'
import type { MessageAttributes } from '../../wire/message/attributes.ts'
import type { QueueSettings } from '../../wire/model/queue-settings.ts'
import { FRAME_MESSAGES, MachineDriver } from '../machine-driver.ts'
import type { Turns } from './meters.ts'

export const HOUR_MS = 60 * 60 * 1000
const PREFETCH = 1_000

export interface Kind {
  readonly attributesOf?: (message: number) => MessageAttributes
  readonly settings?: QueueSettings
  /** How many messages one log entry has. Default: `FRAME_MESSAGES`. */
  readonly perEntry?: number
  /** Runs after the messages were published. Returns the name of the queue that has them afterwards. */
  readonly afterPublishing?: (driver: MachineDriver, messages: number, turns: Turns) => string
}

/** A text of 36 characters, as long as a UUID. */
export const idOf = (message: number): string => `00000000-0000-4000-8000-${String(message).padStart(12, '0')}`
/** Equal times would be the easy case. These end out of publish order. */
const scatteredMs = (message: number) => HOUR_MS + ((message * 7919) % HOUR_MS)

export const kinds: Readonly<Record<string, Kind>> = {
  plain: {},
  'plain, sent one by one': { perEntry: 1 },
  'with a delay': { attributesOf: (message) => ({ delayMs: scatteredMs(message) }) },
  'with a TTL': { attributesOf: (message) => ({ ttlMs: 23 * HOUR_MS + scatteredMs(message) }) },
  'ten priorities': { attributesOf: (message) => ({ priority: message % 10 }) },
  'with a dedup id': { attributesOf: (message) => ({ dedupId: idOf(message), dedupMs: HOUR_MS }) },
  'one of 1,000 keys': { attributesOf: (message) => ({ key: `tenant-${(message * 7919) % 1000}` }) },
  'with its own key': { attributesOf: (message) => ({ key: idOf(message) }) },
  'with its own key and a delay': {
    attributesOf: (message) => ({ key: idOf(message), delayMs: scatteredMs(message) }),
  },
  // As the SQS adapter stores them: the queue's retention is a TTL, and each SendMessage may be an entry of its own.
  'SQS FIFO, with its own group': {
    attributesOf: (message) => ({ key: idOf(message), dedupId: idOf(message), dedupMs: HOUR_MS }),
    settings: { ttlMs: 4 * 24 * HOUR_MS, deleteExpired: true },
    perEntry: 1,
  },
  'dead letter with its own error': { settings: { deadLetter: 'failed' }, afterPublishing: rejectAll },
  unacknowledged: { afterPublishing: deliverAll },
}

/** Returns a machine with the empty queue `q`. */
export function emptyQueue({ settings = {} }: Kind): MachineDriver {
  const driver = new MachineDriver()
  driver.control({ type: 'declareQueue', queue: 'failed' })
  driver.control({ type: 'configureQueue', queue: 'q', settings })
  driver.control({ type: 'bind', queue: 'q', pattern: 'orders.*' })
  return driver
}

/** Builds the backlog, and returns the name of the queue that has it. */
export function fill(driver: MachineDriver, kind: Kind, messages: number, turns: Turns): string {
  const { attributesOf, perEntry = FRAME_MESSAGES, afterPublishing } = kind
  for (let published = 0; published < messages; published += FRAME_MESSAGES) {
    const length = FRAME_MESSAGES / perEntry
    const entries = Array.from({ length }, () => driver.publishEntry('orders.created', attributesOf, perEntry))
    turns.run(() => {
      for (const entry of entries) driver.applyBytes(entry)
    })
  }
  const name = afterPublishing?.(driver, messages, turns) ?? 'q'
  const { ready, delayed, unsettled } = driver.machine.queues.get(name)!
  if (ready + delayed + unsettled !== messages) throw new Error(`${ready + delayed + unsettled} messages are queued`)
  return name
}

type Delivered = Extract<Effect, { type: 'deliver' }>

/** Consumes the ready messages of the queue, and settles them with the entries that `settle` makes. */
export function consumeAll(
  driver: MachineDriver,
  queue: string,
  turns: Turns,
  settle = ({ consumer, firstDelivery, indexes }: Delivered) =>
    driver.settleEntry(consumer, firstDelivery, indexes.length),
): number {
  const consume = { type: 'consume', queue, prefetch: PREFETCH, visibilityTimeoutMs: HOUR_MS } as const
  let consumed = 0
  for (const effects = turns.run(() => driver.control(consume)); effects.length > 0;) {
    const effect = effects.shift()!
    if (effect.type !== 'deliver') continue
    consumed += effect.indexes.length
    const entry = settle(effect)
    effects.push(...turns.run(() => driver.applyBytes(entry)))
  }
  return consumed
}

function rejectAll(driver: MachineDriver, _messages: number, turns: Turns): string {
  consumeAll(driver, 'q', turns, ({ consumer, firstDelivery, indexes }) =>
    driver.settleItemsEntry(
      Array.from(indexes, (_, i) => {
        const item = { consumer, firstDelivery: firstDelivery + i, count: 1, outcome: SettleOutcome.rejected, ms: 0 }
        return { ...item, error: `order ${item.firstDelivery} has no address` }
      }),
    ),
  )
  return 'failed'
}

function deliverAll(driver: MachineDriver, messages: number, turns: Turns): string {
  const consume = { type: 'consume', queue: 'q', prefetch: limits.prefetchMax, visibilityTimeoutMs: HOUR_MS } as const
  for (let held = 0; held < messages; held += limits.prefetchMax) {
    turns.run(() => driver.control(consume))
    while (driver.machine.nextTimerMs() === driver.machine.timeMs) driver.applyBytes(driver.advanceEntry(0))
  }
  return 'q'
}
