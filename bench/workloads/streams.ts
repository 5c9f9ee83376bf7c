/** `replay` reads a stream from its beginning. `long-stream` measures what a stream costs at one and at ten times a length. */
import { timeoutFor } from '../roles/role-process.ts'
import { sleep } from '../stats/figures.ts'
import { cpuFigures, residentBytes } from '../stats/system.ts'
import { restart } from './backlog.ts'
import { backlogFor, limited, MIB, prefetchFor, windowFor } from './byte-limits.ts'
import { consumeOnce } from './consume.ts'
import type { Bench, BrokerBench, Figures, Row, Workload } from './workload.ts'

/** Time for the last seals, and for garbage collection. */
const SETTLING_MS = 2_000
const GROWTH = 10
/** The messages of a run on the queue beside the stream. */
const QUEUE_MESSAGES = 500_000
const QUEUE_BYTES = 256 * MIB

interface Declared {
  readonly topic: string
  readonly stream: string
}

export function replayWorkload(size: number): Workload {
  return { name: `replay ${size} B`, compared: 'msgs/s', run: (bench) => replayOnce(bench, size) }
}

async function replayOnce(bench: BrokerBench, size: number): Promise<Figures> {
  const messages = backlogFor(bench.options, size)
  const declared = await bench.declareStream()
  await fill(bench, declared, size, messages)
  const server = await bench.broker.clientUrl(declared.topic)
  const reader = await bench.role('replayer', {
    server,
    ...declared,
    messages,
    prefetch: prefetchFor(bench.options, size),
    warmUpSeconds: bench.options.warmUpSeconds,
  })
  const { result, nodeCpu, nodeBytes } = await bench.measure(() => {
    reader.go()
    return reader.result(timeoutFor(messages, size))
  })
  if (!result.isComplete) bench.problem('the replay has missed messages')
  await bench.deleteQueues([declared.stream])
  return {
    'msgs/s': result.rate,
    'MB/s': (result.rate * size) / 1e6,
    ...cpuFigures(nodeCpu, messages),
    'client CPU s/M': (result.cpuSeconds / messages) * 1e6,
    'node MB': nodeBytes / 1e6,
  }
}

export async function longStreamWorkload(bench: Bench, size: number): Promise<Row[]> {
  const first = backlogFor(bench.options, size)
  const declared = await bench.declareStream()
  const rows: Row[] = []
  for (const [messages, added] of [
    [first, first],
    [GROWTH * first, (GROWTH - 1) * first],
  ] as const) {
    await fill(bench, declared, size, added)
    const { cluster } = bench
    const figures = {
      'stream GB': (messages * size) / 1e9,
      'RSS MB': Math.max(...cluster.pids.map(residentBytes)) / 1e6,
      'checkpoint KB': Number(/^meshmq_checkpoint_bytes (\S+)/m.exec((await cluster.metrics(0)) ?? '')?.[1]) / 1000,
      'start ms': await restart(bench),
      'RSS after start MB': Math.max(...cluster.pids.map(residentBytes)) / 1e6,
      ...(await queueBesideReader(bench, declared, size, first)),
    }
    await bench.checkStored(declared.stream, messages)
    rows.push({
      name: `long-stream ${size} B, ${messages} messages`,
      runs: [figures],
      problems: bench.problems.splice(0),
    })
  }
  return rows
}

/** The queue runs alone before and after. The reader is limited to the rate of the first of these runs. */
async function queueBesideReader(bench: Bench, declared: Declared, size: number, messages: number): Promise<Figures> {
  const count = Math.min(messages, limited(QUEUE_MESSAGES, QUEUE_BYTES, size))
  const useQueue = async () => (await consumeOnce(bench, size, 1, count)).rate
  // The nodes have just started, so this run warms them up.
  await useQueue()
  const perSecond = await useQueue()
  const server = await bench.cluster.clientUrl()
  const reader = await bench.role('replayer', { server, ...declared, messages, prefetch: 0, perSecond })
  reader.go()
  const beside = await useQueue()
  reader.stop()
  const { rate, isComplete } = await reader.result(timeoutFor(messages, size))
  if (!isComplete) bench.problem('the reader has missed messages')
  const alone = (perSecond + (await useQueue())) / 2
  return { 'queue alone msgs/s': alone, 'queue beside reader msgs/s': beside, 'reader msgs/s': rate }
}

async function fill(bench: BrokerBench, declared: Declared, size: number, messages: number): Promise<void> {
  const server = await bench.broker.clientUrl(declared.topic)
  const window = windowFor(bench.options, size)
  const publisher = await bench.role('publisher', { server, ...declared, size, window, until: { messages } })
  publisher.go()
  const { errors, lastError } = await publisher.result(timeoutFor(messages, size))
  if (errors > 0) bench.problem(`${errors} appends failed: ${lastError}`)
  await sleep(SETTLING_MS)
}
