/**
 * `npm run bench:machine`: how many messages the queue machine alone applies in a second of CPU time. A part of the name of
 * a case, such as `keys`, runs this case alone. `node --cpu-prof --import tsx bench/machine.ts` shows where the time goes.
 *
 * It measures CPU time, not wall time, so that other processes on the machine do not count. Publish entries are built
 * before the clock starts. Settle entries answer deliveries, so their encoding is part of the measured cycle.
 */
import type { MessageAttributes } from '../wire/message/attributes.ts'
import { cpuMs, FRAME_MESSAGES, MachineDriver } from './machine-driver.ts'

const FRAMES = 20_000
const ROUNDS = 3

function report(name: string, messages: number, startMs: number): void {
  const elapsedMs = cpuMs() - startMs
  const perSecond = Math.round((messages / elapsedMs) * 1000)
  const perMessage = ((elapsedMs / messages) * 1000).toFixed(3)
  console.log(`${name.padEnd(44)} ${perSecond.toLocaleString('en').padStart(12)} msgs/s  ${perMessage} µs each`)
}

type AttributesOf = (message: number) => MessageAttributes | undefined

function entriesOf(bench: MachineDriver, count: number, attributesOf?: AttributesOf): Uint8Array[] {
  return Array.from({ length: count }, () => bench.publishEntry('orders.created', attributesOf))
}

function publishToOneQueue(): void {
  const bench = new MachineDriver()
  bench.control({ type: 'declareQueue', queue: 'q' })
  bench.control({ type: 'bind', queue: 'q', pattern: 'orders.*' })
  const entries = entriesOf(bench, FRAMES)
  const startMs = cpuMs()
  for (const entry of entries) bench.applyBytes(entry)
  report('publish, one queue', FRAMES * FRAME_MESSAGES, startMs)
}

/** Each message goes to so many queues. */
function fullCycle(name: string, queues: number, frames: number, attributesOf?: AttributesOf): void {
  const bench = new MachineDriver()
  const names = Array.from({ length: queues }, (_, i) => `q${i}`)
  for (const queue of names) {
    bench.control({ type: 'declareQueue', queue })
    bench.control({ type: 'bind', queue, pattern: 'orders.*' })
    bench.control({ type: 'consume', queue, prefetch: 1000, visibilityTimeoutMs: 30_000 })
  }
  const entries = entriesOf(bench, frames, attributesOf)
  let settled = 0
  const startMs = cpuMs()
  for (const entry of entries) settled += bench.applyAndSettle(entry)
  report(name, settled, startMs)
  if (names.some((queue) => bench.machine.queueStats(queue)!.unsettled > 0))
    throw new Error('not everything was settled')
}

const withAttributes: Readonly<Record<string, AttributesOf>> = {
  '1,000 keys': (message) => ({ key: `customer-${message % 1000}` }),
  'ten priorities': (message) => ({ priority: message % 10 }),
  'own ids': (message) => ({ dedupId: `order-${message}`, dedupMs: 5_000 }),
}
const CYCLE = 'publish, deliver, settle; prefetch 1000'
const cases: Readonly<Record<string, () => void>> = {
  publish: publishToOneQueue,
  cycle: () => fullCycle(CYCLE, 1, FRAMES),
  ...Object.fromEntries(
    Object.entries(withAttributes).map(([name, attributesOf]) => [
      name,
      () => fullCycle(`${CYCLE}, ${name}`, 1, FRAMES / 10, attributesOf),
    ]),
  ),
  'fan-out': () => fullCycle('the same, fan-out to 5 queues (deliveries)', 5, FRAMES / 5),
}

const [part = ''] = process.argv.slice(2)
const chosen = Object.keys(cases).filter((name) => name.includes(part))
if (chosen.length === 0) throw new Error(`there is no case '${part}': choose from ${Object.keys(cases).join(', ')}`)
for (let round = 0; round < ROUNDS; round++) for (const name of chosen) cases[name]!()
