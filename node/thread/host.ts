/**
 * The service's side of a node that runs on a worker thread, and so shares neither its event loop nor its heap (ADR 80).
 * This side loads the SDK, and none of the node's code.
 */

import { MessageChannel, receiveMessageOnPort, type Worker } from 'node:worker_threads'
import type { OpenSocket } from '../../client/connection/socket.ts'
import { connectWith } from '../../client/index.ts'
import { soon } from '../../client/ws/flush-queue.ts'
import { MeshError } from '../../wire/errors.ts'
import { adaptIfPino } from '../../wire/pino-adapter.ts'
import type { NodeStatus } from '../admin/index.ts'
import { nextTick } from '../base/clock.ts'
import { stoppedError } from '../base/stopped.ts'
import type { BaseNodeOptions } from '../config/options.ts'
import type { EmbeddedNode } from '../embedded-node.ts'
import { isLogger, type LogFields, type Logger } from '../logging/logger.ts'
import { claimLockFile } from '../storage/store/process-lock.ts'
import { Calls, resultOf } from './calls.ts'
import { FramePort, portEnds } from './frame-port.ts'
import { ANSWERED, LINES, type Started, type ToHost, type ToThread } from './messages.ts'
import { spawnThread } from './spawn.ts'
import { pack, unpack } from './values.ts'

/** If the thread does not answer within this time, `status` returns an earlier answer. A hash may take much longer. */
const STATUS_MS = 50
const STATE_HASH_MS = 60_000

export async function startOnThread(options: BaseNodeOptions, blockedMsMax: number): Promise<EmbeddedNode> {
  const thread = new NodeThread(options, blockedMsMax)
  const { fields, methods, token } = await thread.started.promise
  const calls = methods.map((method) => [method, (...values: unknown[]) => thread.call(method, values)])
  const remote = { ...(unpack(fields) as object), ...Object.fromEntries(calls) } as EmbeddedNode
  return {
    ...remote,
    connect: (given = {}) => {
      const byDefault = given.user === undefined && { token }
      return connectWith(thread.openSocket, { servers: remote.url, ...byDefault, ...given })
    },
    status: (wants) => thread.status(Boolean(wants?.stateHash)),
    stop: () => thread.stop(),
    failed: thread.failed.promise,
  }
}

class NodeThread {
  /** Never called. Tools that deploy only the imported files of a package, such as Vercel's, find the thread's by it. */
  static readonly entry = () => import('./worker.ts')
  readonly started = Promise.withResolvers<Started>()
  readonly failed = Promise.withResolvers<never>()
  readonly #exited = Promise.withResolvers<void>()
  readonly #worker: Worker
  readonly #logger: Logger | undefined
  readonly #statuses = new MessageChannel()
  readonly #counters = new Int32Array(new SharedArrayBuffer(8))
  readonly #calls = new Calls()
  readonly #ports = new Set<FramePort>()
  #statusCalls = 0
  #status: unknown
  readonly #blockedMsMax: number
  #hasStarted = false
  #endClaim: (() => void) | undefined
  #failure: unknown
  /** Set when the thread ends, with the error of `startNode` or of `stop`. */
  #end: { readonly error?: unknown } | undefined
  #stopped: Promise<void> | undefined

  constructor({ logger, ...options }: BaseNodeOptions, blockedMsMax: number) {
    this.#blockedMsMax = blockedMsMax
    this.#logger = isLogger(logger) ? adaptIfPino(logger) : undefined
    const forwardsLog = this.#logger !== undefined
    const packed = pack(forwardsLog ? options : { ...options, logger })
    const shared = { counters: this.#counters, statuses: this.#statuses.port2 }
    this.#worker = spawnThread({ options: packed, forwardsLog, blockedMsMax, ...shared }, options.heapBudgetBytes)
    this.#worker.on('message', (message: ToHost) => this.#receive(message))
    this.#worker.on('error', (error) => {
      this.#failure ??= crashOf(error)
    })
    this.#worker.once('exit', () => this.#onExit())
  }

  readonly openSocket: OpenSocket = (_, handlers) => {
    if (this.#end !== undefined) throw stoppedError()
    const [own, nodes] = portEnds()
    const port = new FramePort(own, (frame) => handlers.onFrame(frame))
    this.#ports.add(port)
    port.onClose(() => {
      this.#ports.delete(port)
      handlers.onClose('the node closed the socket')
    })
    this.#worker.postMessage({ type: 'connect', end: nodes }, [nodes.port])
    nextTick(() => port.open && handlers.onOpen())
    const close = () => port.close()
    return {
      isInProcess: true,
      blockedMsMax: this.#blockedMsMax,
      send: (frame) => port.send(frame),
      flush: port.flush,
      soon,
      close,
      terminate: close,
    }
  }

  call(method: string, values: readonly unknown[]): Promise<unknown> {
    return this.#calls.make((call) => this.#post({ type: 'call', call, method, values: pack(values) }))
  }

  /** Blocks the host until the thread has answered. A running node never waits for its host, so this cannot deadlock. */
  status(stateHash: boolean): NodeStatus {
    const isFresh = this.#end === undefined ? this.#askStatus(stateHash) : this.#failure === undefined && !stateHash
    this.#readStatuses()
    const status = unpack(this.#status) as NodeStatus
    if (isFresh) return status
    const { stateHash: _, ...rest } = status
    return { ...rest, stale: true }
  }

  stop(): Promise<void> {
    if (this.#stopped === undefined) this.#post({ type: 'stop' })
    this.#stopped ??= this.#exited.promise.then(() => {
      if (this.#end?.error !== undefined) throw this.#end.error
    })
    return this.#stopped
  }

  /** Returns false if the answer did not come in time. */
  #askStatus(stateHash: boolean): boolean {
    const call = ++this.#statusCalls | 0
    this.#post({ type: 'status', call, stateHash })
    for (;;) {
      const answered = Atomics.load(this.#counters, ANSWERED)
      if (answered === call) return true
      const waitMs = stateHash ? STATE_HASH_MS : STATUS_MS
      if (Atomics.wait(this.#counters, ANSWERED, answered, waitMs) === 'timed-out') return false
    }
  }

  #readStatuses(): void {
    const next = () => receiveMessageOnPort(this.#statuses.port1)
    for (let status = next(); status !== undefined; status = next()) this.#status = status.message
  }

  #post(message: ToThread): void {
    this.#worker.postMessage(message)
  }

  #receive(message: ToHost): void {
    switch (message.type) {
      case 'log':
        Atomics.sub(this.#counters, LINES, 1)
        return this.#logger![message.level](message.message, unpack(message.fields) as LogFields | undefined)
      case 'ping':
        return this.#post({ type: 'pong' })
      case 'claim':
        return void resultOf(message.call, () => this.#claim(message.directory)).then((result) => this.#post(result))
      case 'endClaim':
        return this.#release()
      case 'started':
        this.#hasStarted = true
        return this.started.resolve(message.node)
      case 'result':
        this.#readStatuses()
        return this.#calls.answered(message)
      case 'failed':
        this.#failure = unpack(message.error)
        return this.failed.reject(this.#failure)
      case 'ended':
        this.#end = { error: unpack(message.error) }
    }
  }

  async #claim(directory: string): Promise<void> {
    this.#endClaim = await claimLockFile(directory)
    if (this.#end !== undefined) this.#release()
  }

  #release(): void {
    this.#endClaim?.()
    this.#endClaim = undefined
  }

  /** A crash is reported only now, when the ports and the directory are free, so that the host can start again. */
  #onExit(): void {
    if (this.#end === undefined) this.#failure ??= new Error("the node's thread has ended unexpectedly")
    this.#end ??= {}
    this.#release()
    this.#readStatuses()
    this.#statuses.port1.close()
    // The thread's last frames, such as its fault, may still wait in the ports.
    setImmediate(() => {
      for (const port of this.#ports) port.close()
    })
    this.#calls.end(this.#failure ?? stoppedError())
    if (!this.#hasStarted) this.started.reject(this.#end.error ?? this.#failure)
    else if (this.#failure !== undefined) this.failed.reject(this.#failure)
    this.#exited.resolve()
  }
}

function crashOf(error: unknown): unknown {
  if ((error as NodeJS.ErrnoException | null)?.code !== 'ERR_WORKER_OUT_OF_MEMORY') return unpack(pack(error))
  const advice = 'raise heapBudgetBytes, and --max-old-space-size if the process has that flag'
  return new MeshError('LimitExceeded', `the node's heap is full: ${advice}`, { cause: error })
}
