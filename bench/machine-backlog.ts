/**
 * Measures the queue machine alone with a long backlog of each kind of message: `npm run bench:backlog -- 1000000`.
 * Each kind is published, checkpointed, and consumed.
 *
 * Rates and stalls are CPU time, so that other processes on the machine do not count. A stall is the duration of one
 * step that blocks a node's event loop: an entry, the capture of a checkpoint, or one of its chunks.
 */
import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { defaults, limits } from '../wire/limits.ts'
import type { MessageAttributes } from '../wire/message/attributes.ts'
import { cpuMs, FRAME_MESSAGES, MachineDriver } from './machine-driver.ts'

const HOUR_MS = 60 * 60 * 1000
const PRIORITIES = 10
const KEYS = 100_000
const PREFETCH = 1_000

const kinds: Readonly<Record<string, (message: number) => MessageAttributes | undefined>> = {
  plain: () => undefined,
  // Equal delays would be the easy case. These expire out of publish order.
  'with a delay': (message) => ({ delayMs: HOUR_MS + ((message * 7919) % HOUR_MS) }),
  'with a TTL': (message) => ({ ttlMs: 24 * HOUR_MS + ((message * 7919) % HOUR_MS) }),
  'ten priorities': (message) => ({ priority: message % PRIORITIES }),
  '100,000 keys': (message) => ({ key: `tenant-${(message * 7919) % KEYS}` }),
}

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc') as () => void

/**
 * Collects garbage until nothing more is freed. The first collections keep objects that earlier event-loop turns
 * still refer to.
 */
async function heapBytes(): Promise<number> {
  for (let bytes = Number.POSITIVE_INFINITY; ; ) {
    await setImmediate()
    collectGarbage()
    const { heapUsed, arrayBuffers } = process.memoryUsage()
    if (heapUsed + arrayBuffers >= bytes) return bytes
    bytes = heapUsed + arrayBuffers
  }
}

/** Records the total and the longest duration of steps. */
class Steps {
  totalMs = 0
  longestMs = 0

  run<T>(step: () => T): T {
    const startMs = cpuMs()
    const result = step()
    const tookMs = cpuMs() - startMs
    this.totalMs += tookMs
    this.longestMs = Math.max(this.longestMs, tookMs)
    return result
  }
}

async function measure(messages: number, attributesOf: (message: number) => MessageAttributes | undefined) {
  const driver = new MachineDriver()
  const { machine } = driver
  driver.control({ type: 'declareQueue', queue: 'q' })
  driver.control({ type: 'bind', queue: 'q', pattern: 'orders.*' })
  const emptyBytes = await heapBytes()
  const publishing = new Steps()
  for (let published = 0; published < messages; published += FRAME_MESSAGES) {
    const entry = driver.publishEntry('orders.created', attributesOf)
    publishing.run(() => driver.applyBytes(entry))
  }
  const bytes = (await heapBytes()) - emptyBytes

  const checkpointing = new Steps()
  const checkpoint = checkpointing.run(() => machine.checkpoint())
  const chunks = checkpoint.chunks()
  while (!checkpointing.run(() => chunks.next()).done) {}

  const consuming = new Steps()
  const waiting = driver.advanceEntry(machine.queues.stats('q')!.delayed > 0 ? 2 * HOUR_MS : 0)
  consuming.run(() => driver.applyBytes(waiting))
  while (machine.queues.stats('q')!.delayed > 0) consuming.run(() => driver.applyBytes(driver.advanceEntry(1)))
  const consume = { type: 'consume', queue: 'q', prefetch: PREFETCH } as const
  let effects = consuming.run(() => driver.control({ ...consume, visibilityTimeoutMs: defaults.visibilityTimeoutMs }))
  let consumed = 0
  while (effects.some(({ type }) => type === 'deliver')) {
    const delivered = effects.flatMap((effect) => (effect.type === 'deliver' ? [effect] : []))
    effects = delivered.flatMap(({ consumer, firstDelivery, indexes }) => {
      consumed += indexes.length
      const entry = driver.settleEntry(consumer, firstDelivery, indexes.length)
      return consuming.run(() => driver.applyBytes(entry))
    })
  }
  if (consumed !== messages) throw new Error(`${consumed} of ${messages} messages were consumed`)
  return {
    'published/s': (messages / publishing.totalMs) * 1000,
    'B/msg': bytes / messages,
    'checkpoint ms': checkpointing.totalMs,
    'consumed/s': (messages / consuming.totalMs) * 1000,
    'longest stall ms': Math.max(publishing.longestMs, checkpointing.longestMs, consuming.longestMs),
  }
}

const messages = Number(process.argv[2] ?? 1_000_000)
if (!Number.isInteger(messages / FRAME_MESSAGES) || messages < FRAME_MESSAGES || messages > limits.queueMessagesMax) {
  throw new Error(`the number of messages must be a multiple of ${FRAME_MESSAGES}, up to ${limits.queueMessagesMax}`)
}
// The first run compiles the code, and does not count.
await measure(FRAME_MESSAGES * 100, kinds['100,000 keys']!)
let header: string | undefined
for (const [kind, attributesOf] of Object.entries(kinds)) {
  const row = await measure(messages, attributesOf)
  if (header === undefined) {
    const names = Object.keys(row)
    header = `| ${messages.toLocaleString('en')} messages | ${names.join(' | ')} |\n|${'---|'.repeat(names.length + 1)}`
    console.log(header)
  }
  const figures = Object.values(row).map((value) => value.toLocaleString('en', { maximumSignificantDigits: 3 }))
  console.log(`| ${kind} | ${figures.join(' | ')} |`)
}
