/**
 * Sends broadcasts, and passes those that arrive to their listeners (wire/frames/broadcast.ts). A node forgets a
 * client's listeners when its socket closes, so they are registered again on each new socket.
 */

import { Deque } from '../../wire/collections/deque.ts'
import { MeshError } from '../../wire/errors.ts'
import { FrameKind } from '../../wire/frame.ts'
import { type BroadcastCall, type BroadcastNotice, broadcastRowBytes } from '../../wire/frames/broadcast.ts'
import { encodeRowFrame } from '../../wire/frames/rows.ts'
import { splitIntoFrames } from '../../wire/frames/split.ts'
import { checkPattern, checkTopic } from '../../wire/model/name-checks.ts'
import { aborted, onAbort } from '../base/abort.ts'
import { ClosedPromise } from '../base/closed-promise.ts'
import { callersTrace, runIsolated, Tasks } from '../base/handler-context.ts'
import { isThenable } from '../base/timeouts.ts'
import type { Pacer } from '../connection/pacer.ts'
import { encodeRequestOrReply } from '../message/encode.ts'
import type { Message } from '../message/message.ts'
import { RequestReplyMessage } from '../message/request-reply-message.ts'
import { awaitValidation, type StandardSchema, validateOutgoing } from '../message/schema.ts'
import type { Topic } from '../message/topic.ts'
import type { SessionContext } from '../publish/session-context.ts'
import { traceOf } from '../tracing/trace-context.ts'
import type { PermissionWatch } from './permission-watch.ts'

/**
 * The maximum bytes of broadcasts that are buffered for one listener's handler. It also limits the outgoing broadcasts
 * that the node has not answered yet.
 */
const WAITING_BYTES_MAX = 16 * 1024 * 1024
/** The overhead in bytes that each waiting message counts toward `WAITING_BYTES_MAX`, in addition to its size. */
const MESSAGE_BYTES = 256

/** The options of `client.broadcast`. */
export interface BroadcastOptions {
  /** Metadata beside the body. Values can have any type that a body can have. */
  readonly headers?: Readonly<Record<string, unknown>> | undefined
}

/** The options of `client.listen`. */
export interface ListenOptions {
  /**
   * Called when the listener has missed messages, because it was too slow or a connection was lost. `count` is an upper
   * bound of the missed messages, or undefined if none is known. Default: a warning is logged.
   */
  readonly onMissed?: ((count: number | undefined) => unknown) | undefined
  /** Aborting this signal closes the listener. */
  readonly signal?: AbortSignal | undefined
}

/** The result of `client.listen`. */
export interface Listener extends AsyncDisposable {
  /** The topic pattern that was passed to `listen`. */
  readonly pattern: string
  /**
   * Resolves when the listener is closed. Rejects if it could not be registered again after a reconnect, or if its
   * login or permission is revoked.
   */
  readonly closed: Promise<void>
  /**
   * Closes the listener, so that its handler gets no more messages. Resolves when the node has removed it. Never
   * rejects.
   */
  close(): Promise<void>
}

interface Call {
  readonly row: BroadcastCall
  isSent: boolean
  /** Set once a handover, a `drain` or a `close` waits for the call. */
  ended?: Promise<void>
  onEnd?: () => void
  readonly end: (result: number | MeshError) => void
}

export class Broadcaster {
  /**
   * The running handlers of all listeners. `drain` does not wait for them: they run without an async context, so a
   * handler that calls `drain` would wait for itself.
   */
  readonly tasks = new Tasks(this)
  readonly #context: SessionContext
  readonly #calls = new Map<number, Call>()
  #unsent: Call[] = []
  #bytes = 0
  #lastNumber = 0
  readonly #listeners = new Map<number, ActiveListener>()
  #closed: MeshError | undefined
  /** Resolves when the broadcasts that wait for an asynchronous validator have gone on. Later ones wait behind them. */
  #validating: Promise<unknown> | undefined
  readonly #permissions: PermissionWatch

  constructor(context: SessionContext, permissions: PermissionWatch) {
    this.#permissions = permissions
    this.#context = context
  }

  send(topic: Topic, body: unknown, options: BroadcastOptions): Promise<number> {
    const send = (traced: BroadcastOptions | undefined) => this.#send(topic, body, traced)
    return this.#context.telemetry?.send('broadcast', topic.name, options, callersTrace(), send) ?? send(options)
  }

  async #send({ name, schema }: Topic, body: unknown, options: BroadcastOptions | undefined): Promise<number> {
    const { clock, commandTimeoutMs } = this.#context
    checkTopic(name)
    const validation = schema && validateOutgoing(schema, body, `the broadcast on '${name}'`)
    const message = encodeRequestOrReply(body, options, callersTrace())
    if (validation !== undefined || this.#validating !== undefined) {
      const validated = validation && awaitValidation(validation, clock, commandTimeoutMs, undefined)
      const turn = Promise.allSettled([this.#validating, validated])
      this.#validating = turn
      const [, result] = await turn
      if (this.#validating === turn) this.#validating = undefined
      if (result.status === 'rejected') throw result.reason
    }
    if (this.#bytes > WAITING_BYTES_MAX) throw new MeshError('Overloaded', 'too many broadcasts wait for their counts')
    return await this.#call(['send', ++this.#lastNumber, name, message])
  }

  /** Runs a listener's handler in the trace of the message's sender, once the message is valid. */
  #handle(
    message: RequestReplyMessage,
    schema: StandardSchema | undefined,
    handler: (message: Message) => unknown,
  ): Promise<unknown> | undefined {
    const isReadable = message.areHeadersReadable
    const processing = isReadable ? this.#context.telemetry?.process(message, undefined) : undefined
    const task = this.tasks.begin(processing?.trace ?? (isReadable ? traceOf(message) : undefined))
    const call = () => runIsolated(task, handler, message)
    const run =
      schema === undefined
        ? call
        : async () => {
            await message.validate(schema, `the broadcast on '${message.topic}'`)
            if (message.problem !== undefined) throw message.problem
            await call()
          }
    let pending: Promise<unknown> | undefined
    try {
      const returned = processing === undefined ? run() : processing.run(run)
      if (isThenable(returned)) pending = Promise.resolve(returned).finally(() => this.tasks.end(task))
    } finally {
      if (pending === undefined) this.tasks.end(task)
    }
    return pending
  }

  async listen(
    { name: pattern, schema }: Topic,
    handler: (message: Message) => unknown,
    options: ListenOptions,
  ): Promise<Listener> {
    checkPattern(pattern)
    if (typeof handler !== 'function') throw new MeshError('Validation', 'listen needs a function for its messages')
    const { signal } = options
    if (signal?.aborted) throw aborted(signal, 'not-applied')
    const number = ++this.#lastNumber
    const listener = new ActiveListener(
      pattern,
      (message) => this.#handle(message, schema, handler),
      options,
      this.#context,
      async () => {
        if (this.#listeners.delete(number)) await this.#call(['unlisten', number]).catch(() => {})
      },
    )
    this.#listeners.set(number, listener)
    await this.#call(['listen', number, pattern]).catch((error: unknown) => {
      void listener.close()
      throw error
    })
    listener.isRegistered = true
    this.#permissions.add({
      permission: 'subscribe',
      pattern,
      outcome: listener.outcome,
      fail: (error) => void listener.close(error),
    })
    if (signal?.aborted) await listener.close()
    else if (signal !== undefined) {
      const unwatch = onAbort(signal, () => void listener.close())
      listener.outcome.promise.then(unwatch, unwatch)
    }
    return listener
  }

  #call(row: BroadcastCall): Promise<number> {
    const { clock, commandTimeoutMs } = this.#context
    const [number, bytes] = [row[1], MESSAGE_BYTES + broadcastRowBytes(row)]
    if (this.#closed !== undefined) return Promise.reject(this.#closed)
    this.#calls.get(number)?.end(0)
    return new Promise((resolve, reject) => {
      const end = (result: number | MeshError) => {
        cancel()
        this.#calls.delete(number)
        this.#bytes -= bytes
        if (result instanceof MeshError) reject(result)
        else resolve(result)
        call.onEnd?.()
      }
      const call: Call = { row, isSent: false, end }
      const cancel = clock.setTimer(commandTimeoutMs, () =>
        end(failure('Timeout', 'no answer before the deadline', call)),
      )
      this.#calls.set(number, call)
      this.#bytes += bytes
      this.#unsent.push(call)
      this.#context.scheduleFlush()
    })
  }

  /** Resolves when the calls that were sent so far have ended. A broadcast may wait at its node for a long fan-out. */
  answered(): Promise<unknown> {
    return this.#ended(({ isSent }) => isSent)
  }

  /** Resolves when all broadcasts so far have their outcomes, including those that are not sent yet. */
  barrier(): Promise<unknown> {
    const ended = () => this.#ended(({ row }) => row[0] === 'send')
    return this.#validating?.then(ended) ?? ended()
  }

  #ended(isAwaited: (call: Call) => boolean): Promise<unknown> {
    const calls = [...this.#calls.values()].filter(isAwaited)
    for (const call of calls) call.ended ??= new Promise((resolve) => (call.onEnd = resolve))
    return Promise.all(calls.map(({ ended }) => ended))
  }

  /** Only allowed while attached. */
  flush(send: (frame: Uint8Array) => void, pacer?: Pacer): void {
    if (this.#unsent.length === 0) return
    const calls = this.#unsent.filter((call) => this.#calls.get(call.row[1]) === call)
    const refused =
      pacer === undefined
        ? -1
        : calls.findIndex(({ row }) => !pacer.admits(1, row[0] === 'send' ? row[2].length + row[3].length : 0))
    this.#unsent = refused < 0 ? [] : calls.splice(refused)
    for (const call of calls) call.isSent = true
    const rows = calls.map(({ row }) => row)
    for (const part of splitIntoFrames(rows, broadcastRowBytes)) send(encodeRowFrame(FrameKind.broadcast, part))
  }

  /**
   * Handles what a node sends: broadcasts, counts of missed broadcasts, and responses to calls. `isPreviousNode` is
   * true for the old node after a handover. From that node, only responses to sent broadcasts are accepted.
   */
  heard(notices: readonly BroadcastNotice[], isPreviousNode: boolean): void {
    for (const notice of notices) {
      const [call, listener] = [this.#calls.get(notice[1]), isPreviousNode ? undefined : this.#listeners.get(notice[1])]
      const answered = isPreviousNode && call?.row[0] !== 'send' ? undefined : call
      if (notice[0] === 'message') listener?.take(notice[2], notice[3])
      else if (notice[0] === 'missed') listener?.miss(notice[2])
      else answered?.end(notice[0] === 'done' ? notice[2] : new MeshError(notice[2], notice[3]))
    }
  }

  detached(): void {
    for (const call of this.#calls.values()) {
      if (call.isSent && call.row[0] === 'send') call.end(failure('Connection', 'the connection was lost', call))
    }
  }

  /** Registers all listeners again, because the client has a new socket. */
  attached(): void {
    for (const call of this.#calls.values()) {
      if (call.isSent && call.row[0] !== 'send') this.#unsent.push(call)
    }
    for (const [number, listener] of this.#listeners) {
      if (listener.isRegistered && !this.#calls.has(number)) void this.#registerAgain(number, listener)
    }
  }

  /**
   * Registers a listener again after a reconnect, and only then calls `onMissed`. In this order, an application that
   * reloads its state in `onMissed` misses no later change.
   */
  async #registerAgain(number: number, listener: ActiveListener): Promise<void> {
    while (this.#listeners.has(number)) {
      const error = await this.#call(['listen', number, listener.pattern]).then(
        () => undefined,
        (thrown: MeshError) => thrown,
      )
      if (error === undefined) return listener.miss(undefined)
      if (error.code !== 'Timeout') return await listener.close(this.#closed === undefined ? error : undefined)
    }
  }

  close(errorOf: (isSent: boolean) => MeshError): void {
    this.#closed = errorOf(false)
    for (const call of this.#calls.values()) call.end(errorOf(call.isSent))
    for (const listener of this.#listeners.values()) void listener.close()
  }
}

function failure(code: 'Timeout' | 'Connection', text: string, { row, isSent }: Call): MeshError {
  return new MeshError(code, `${row[0] === 'send' ? 'broadcast' : 'listen'}: ${text}`, {
    outcome: isSent ? 'unknown' : 'not-applied',
  })
}

/** A listener of `client.listen`. It buffers incoming broadcasts, and passes them to its handler one at a time. */
class ActiveListener implements Listener {
  readonly pattern: string
  readonly outcome = new ClosedPromise()
  isRegistered = false
  readonly #handler: (message: RequestReplyMessage) => unknown
  readonly #onMissed: NonNullable<ListenOptions['onMissed']>
  readonly #context: SessionContext
  readonly #unregister: () => Promise<void>
  readonly #waiting = new Deque<{ readonly topic: string; readonly bytes: Uint8Array } | { missed: number }>()
  /**
   * The marker for missed broadcasts at the end of the listener's buffer, if there is one. Further missed broadcasts
   * increase its count. The count is NaN if the number is unknown.
   */
  #gap: { missed: number } | undefined
  #bytes = 0
  #isRunning = false
  #isClosed = false

  constructor(
    pattern: string,
    handler: (message: RequestReplyMessage) => unknown,
    { onMissed }: ListenOptions,
    context: SessionContext,
    unregister: () => Promise<void>,
  ) {
    this.pattern = pattern
    this.#handler = handler
    this.#onMissed =
      onMissed ?? ((count) => context.logger.warn('a listener has missed broadcasts', { pattern, count }))
    this.#context = context
    this.#unregister = unregister
    this.outcome.promise.catch((error: unknown) => context.logger.error('a listener has ended', { pattern, error }))
  }

  get closed(): Promise<void> {
    return this.outcome.observe()
  }

  take(topic: string, bytes: Uint8Array): void {
    if (this.#bytes > WAITING_BYTES_MAX) return this.miss(1)
    this.#bytes += MESSAGE_BYTES + bytes.length
    this.#gap = undefined
    // A buffered message is copied, because a view would keep its whole frame in memory.
    this.#waiting.push({ topic, bytes: this.#isRunning ? new Uint8Array(bytes) : bytes })
    void this.#run()
  }

  miss(count: number | undefined): void {
    if (this.#gap === undefined) {
      this.#gap = { missed: 0 }
      this.#waiting.push(this.#gap)
    }
    this.#gap.missed += count ?? Number.NaN
    void this.#run()
  }

  async #run(): Promise<void> {
    if (this.#isRunning) return
    this.#isRunning = true
    while (this.#waiting.size > 0 && !this.#isClosed) {
      const item = this.#waiting.shift()!
      if (item === this.#gap) this.#gap = undefined
      if ('bytes' in item) this.#bytes -= MESSAGE_BYTES + item.bytes.length
      try {
        if ('missed' in item) await this.#onMissed(Number.isNaN(item.missed) ? undefined : item.missed)
        else {
          const { topic, bytes } = item
          const wallMs = this.#context.clock.wallMs()
          const handled = this.#handler(new RequestReplyMessage({ id: '', topic, wallMs, bytes }))
          // Without a wait, the frame's next message finds the handler idle, and so need not be copied.
          if (handled !== undefined) await handled
        }
      } catch (error) {
        this.#context.logger.error('the handler of a listener has failed', { pattern: this.pattern, error })
      }
    }
    this.#isRunning = false
  }

  async close(error?: MeshError): Promise<void> {
    this.#isClosed = true
    // On an error, reject the `closed` promise first. Unregistering needs a connection, and there may be none.
    if (error !== undefined) this.outcome.settle(error)
    await this.#unregister()
    this.outcome.settle(undefined)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}
