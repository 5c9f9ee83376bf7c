/** The entry point of an embedded node's thread. It starts the node, and serves its host (host.ts). */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { parentPort, workerData } from 'node:worker_threads'
import { backgroundClock } from '../base/clock.ts'
import { heapLimitBytes } from '../base/heap-limit.ts'
import type { BaseNodeOptions } from '../config/options.ts'
import { embeddedNodeOf } from '../embedded-node.ts'
import type { LogFields, Logger, LogLevel } from '../logging/logger.ts'
import { collectWhenIdle } from '../memory/idle-collection.ts'
import { ProcessHeap } from '../memory/process-heap.ts'
import { Node } from '../server.ts'
import { Calls, resultOf } from './calls.ts'
import { HostWatch } from './host-watch.ts'
import { startLogFiles } from './log-files.ts'
import { ANSWERED, LINES, type ThreadData, type ToHost, type ToThread } from './messages.ts'
import { PortSocket } from './port-socket.ts'
import { pack, unpack } from './values.ts'

/** The most log lines that wait for a blocked host. Later ones are dropped and counted. */
const LINES_MAX = 10_000

const { options, forwardsLog, blockedMsMax, counters, statuses } = workerData as ThreadData
const host = parentPort!
const calls = new Calls()
const tell = (message: ToHost) => host.postMessage(message)

host.on('message', (message: ToThread) => message.type === 'result' && calls.answered(message))
start().then(serve, end)

function start(): Promise<Node> {
  const given = unpack(options) as BaseNodeOptions
  // The heap is the node's alone, so the memory alarm is on, as with `meshmq start`.
  const { heapBudgetBytes = heapLimitBytes() } = given
  return Node.start(
    { ...given, heapBudgetBytes, ...(forwardsLog && { logger: forwardingLogger() }) },
    { logFiles: startLogFiles(), claimLockFile },
  )
}

async function claimLockFile(directory: string): Promise<() => void> {
  await calls.make((call) => tell({ type: 'claim', call, directory }))
  return () => tell({ type: 'endClaim' })
}

function serve(node: Node): void {
  // Bun and Deno do not report how busy a thread is.
  if ((process.versions.bun ?? process.versions.deno) === undefined)
    collectWhenIdle(() => new ProcessHeap().collectNow())
  const { failed, ...embedded } = embeddedNodeOf(node)
  const entries = Object.entries(embedded)
  const methods = new Map(entries.filter(([, each]) => typeof each === 'function'))
  const sockets = new Set<PortSocket>()
  const postStatus = (stateHash = false) => statuses.postMessage(pack(node.status({ stateHash })))
  const watch = new HostWatch({
    clock: backgroundClock,
    logger: node.config.logger,
    heartbeatMs: node.config.clientHeartbeatMs,
    blockedMsMax,
    ping: () => tell({ type: 'ping' }),
    onProblem: node.host.reportProblem,
    disconnect() {
      for (const socket of sockets) socket.terminate()
    },
  })
  failed.catch((error: unknown) => tell({ type: 'failed', error: pack(error) }))
  void node.stopped.then(async () => {
    const error = await node.stop().catch((error: unknown) => error)
    // The results of the calls that the stop has ended are posted first.
    await nextTurn()
    postStatus()
    end(error)
  })
  host.on('message', (message: ToThread) => {
    switch (message.type) {
      case 'connect': {
        const socket = new PortSocket(message.end)
        sockets.add(socket)
        socket.onClose(() => sockets.delete(socket))
        return node.host.adopt(socket)
      }
      case 'status':
        postStatus(message.stateHash)
        Atomics.store(counters, ANSWERED, message.call)
        return void Atomics.notify(counters, ANSWERED)
      case 'call': {
        const method = methods.get(message.method) as (...values: unknown[]) => unknown
        return void resultOf(message.call, () => method(...(unpack(message.values) as unknown[]))).then((result) => {
          // So a stale status is never older than the last call.
          postStatus()
          tell(result)
        })
      }
      case 'pong':
        return watch.answered()
      case 'stop':
        return void node.stop().catch(() => {})
    }
  })
  postStatus()
  const fields = pack(Object.fromEntries(entries.filter(([name]) => !methods.has(name))))
  tell({ type: 'started', node: { fields, methods: [...methods.keys()], token: node.host.token } })
}

function end(error: unknown): void {
  tell({ type: 'ended', error: pack(error) })
  // In a worker, this ends only the thread.
  process.exit()
}

function forwardingLogger(): Logger {
  let lost = 0
  const post = (level: LogLevel, message: string, fields?: LogFields) => {
    Atomics.add(counters, LINES, 1)
    tell({ type: 'log', level, message, fields: pack(fields) })
  }
  const at = (level: LogLevel) => (message: string, fields?: LogFields) => {
    if (Atomics.load(counters, LINES) >= LINES_MAX) return void lost++
    if (lost > 0) post('error', 'lines of this log were lost', { lines: lost, why: 'the service was blocked' })
    lost = 0
    post(level, message, fields)
  }
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') }
}
