/**
 * A host: a service that embeds a node with `startNode`, and runs the workload's clients on that node's in-process
 * connections. It takes the arguments of `meshmq start --config FILE`, and stops and fails as that command does.
 */
import { readFileSync } from 'node:fs'
import process from 'node:process'
import { setTimeout as sleep } from 'node:timers/promises'
import { getHeapStatistics } from 'node:v8'
import { MeshError } from '../../client/index.ts'
import { startNode } from '../../node/index.ts'
import type { HostAnswer, HostRequest } from '../nemesis.ts'
import { serveClients } from '../workers/serve.ts'
import { workloads } from '../workloads/index.ts'
import type { FromHost, ToHost } from './requests.ts'

/** How long a stopping host waits for its clients to close. Without a majority, their last calls cannot complete. */
const CLOSE_MS = 2_000
/** A leak grows by arrays of this many floats, which are part of the heap. */
const LEAK_FLOATS = 1 << 20
const LEAK_BYTES = 8 * LEAK_FLOATS

const started = startNode(JSON.parse(readFileSync(process.argv.at(-1)!, 'utf8')))
started.then((node) => node.failed).catch(exitWith)
const closeClients = serveClients({
  workloads,
  node: { connect: async (options) => (await running()).connect(options) },
})
const leaked: number[][] = []

process.once('SIGTERM', stop)
process.on('message', (message: ToHost | 'shutdown') => {
  if (message === 'shutdown') void stop()
  else if (message.type === 'ask') void answer(message)
})

/** If the start fails, the process exits first. */
function running() {
  return started.catch(exitWith)
}

async function stop(): Promise<void> {
  await Promise.race([closeClients(), sleep(CLOSE_MS)])
  await (await running()).stop().catch(exitWith)
  process.exit(0)
}

function exitWith(error: Error & { readonly code?: string }): never {
  process.stderr.write(`meshmq: ${error.code ?? error.name}: ${error.message}\n`)
  process.exit(1)
}

async function answer({ call, request }: ToHost): Promise<void> {
  const message: FromHost = { type: 'answer', call, answer: await perform(request) }
  // The runner learns of a block before it begins.
  process.send!(message, undefined, undefined, () => {
    if (request.type === 'block') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, request.ms)
  })
}

async function perform(request: HostRequest): Promise<HostAnswer> {
  const node = await running()
  if (request.type === 'leak') return { bytes: leak(request.bytes) }
  try {
    if (request.type === 'leave') await node.leave()
    return {}
  } catch (error) {
    if (!(error instanceof MeshError)) throw error
    return { error: `${error.code}: ${error.message}` }
  }
}

/** Grows the leak to this size, but leaves half of a small heap to the clients. Returns the added bytes. */
function leak(bytes: number): number {
  const before = leaked.length
  const bytesMax = Math.min(bytes, (before * LEAK_BYTES + getHeapStatistics().total_available_size) / 2)
  while ((leaked.length + 1) * LEAK_BYTES <= bytesMax) leaked.push(new Array<number>(LEAK_FLOATS).fill(0.5))
  return (leaked.length - before) * LEAK_BYTES
}
