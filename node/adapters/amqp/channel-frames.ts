/**
 * The frame level of one channel: assembles its frames, handles `channel.open` and `channel.close`, and passes all
 * other methods to channel.ts. However a channel closes, its earlier methods take effect before the client gets
 * `channel.close` or `channel.close-ok`.
 */

import type { ChannelContext, OpenChannel, ReceivingChannel } from './channel-context.ts'
import { CommandReader } from './codec/command-reader.ts'
import { AmqpError } from './codec/errors.ts'
import { FrameType } from './codec/frame-reader.ts'
import { nameOf, readMethod } from './codec/methods.ts'
import type { Content, Method, MethodName, Methods } from './codec/types.ts'
import type { FrameStream } from './frame-stream.ts'
import { isFromWorker } from './mapping/request-names.ts'

export interface ChannelFramesContext
  extends Pick<
    ChannelContext,
    | 'clock'
    | 'client'
    | 'user'
    | 'host'
    | 'supportsCancelNotify'
    | 'uncommitted'
    | 'requestMemory'
    | 'deletions'
    | 'connectionClosed'
  > {
  readonly stream: Pick<FrameStream, 'send' | 'isCongested' | 'onDrain'>
  /** Whether the client is connected and the node has not sent `connection.close`. */
  isConnected(): boolean
  readonly openChannel: OpenChannel
  readonly bodyBytesMax: number
  /** Closes the channel, or the connection for a hard error. `cause` is the method that failed. */
  fail(error: unknown, cause?: MethodName): void
  /** Called when the channel has closed, so that its number is free again. */
  closed(): void
  /**
   * Adds to the connection's count of bytes that await a result from the cluster. The connection pauses reading while
   * that count is too high. A negative number subtracts.
   */
  addPendingBytes(bytes: number): void
  /** Called for a method with which the client may get messages or an exclusive queue. */
  acquires(): void
}

/** The bytes that each pending method adds to the connection's backpressure count, besides its message's size. */
const METHOD_BYTES = 256

export class ChannelFrames {
  readonly number: number
  readonly #context: ChannelFramesContext
  readonly #reader: CommandReader
  #channel: ReceivingChannel | undefined
  /** The number of methods that the channel has received and not finished. */
  #pending = 0
  /**
   * Resolves when the channel's pending methods have finished. Set as soon as either side has begun to close the
   * channel.
   */
  #draining: PromiseWithResolvers<void> | undefined
  #closing: Promise<void> | undefined
  /**
   * The `channel.close` method that reports an error to the client. Once this field is set, the node ignores all frames
   * of the channel except `channel.close` and `channel.close-ok`.
   */
  #rejection: Method | undefined
  #isClosedByClient = false
  /** The close has been sent to the client, so no further frames may be sent on the channel. */
  #isClosed = false

  constructor(number: number, context: ChannelFramesContext) {
    this.number = number
    this.#context = context
    this.#reader = new CommandReader(context.bodyBytesMax, (method, content) => this.#receive(method, content))
  }

  /**
   * Whether this `basic.publish` is allowed during an alarm. `storesNothing` says that the cluster takes no messages at
   * all. Also true for a malformed method, so that its error gets reported.
   */
  mayPublish(payload: Uint8Array, storesNothing: boolean): boolean {
    try {
      const publish = readMethod(payload) as Methods['basic.publish']
      if (this.#channel?.isUnstored?.(publish) === true) return true
      return !storesNothing && this.#channel?.isPartOfDraining?.(publish) === true
    } catch {
      return true
    }
  }

  /** Whether this frame, which is not read yet, is part of a worker's reply or of its report on a job. */
  isFromWorker(type: number, payload: Uint8Array): boolean {
    try {
      const begins = type === FrameType.method && nameOf(payload) === 'basic.publish'
      const method = begins ? readMethod(payload) : this.#reader.unfinished
      return method?.name === 'basic.publish' && isFromWorker(method)
    } catch {
      return false
    }
  }

  get unfinishedBytes(): number {
    return this.#reader.bodyBytes
  }

  /** The size of the message that a body frame of this size completes. Undefined if further frames must follow. */
  sizeCompletedBy(bytes: number): number | undefined {
    return this.#reader.isCompletedBy(bytes) ? this.#reader.bodyBytes + bytes : undefined
  }

  read(type: number, payload: Uint8Array): void {
    if (this.#rejection !== undefined) return this.#awaitCloseOk(type, payload)
    try {
      this.#reader.read(type, payload)
    } catch (error) {
      // Count an oversized message for the metrics. The reader uses the code 406 for no other error.
      if (error instanceof AmqpError && error.code === 406) this.#channel?.countOversized?.()
      this.#context.fail(
        error,
        this.#reader.unfinished?.name ?? (type === FrameType.method ? nameOf(payload) : undefined),
      )
    }
  }

  reject({ code, replyText }: AmqpError, cause: { readonly classId: number; readonly methodId: number }): void {
    if (this.#rejection !== undefined) return
    this.#rejection = { name: 'channel.close', replyCode: code, replyText, ...cause }
    void this.close().then(() => this.#announceClose())
  }

  /** Accepts no further methods. Resolves when those that came before are finished. */
  drain(): Promise<void> {
    this.#draining ??= Promise.withResolvers()
    if (this.#pending === 0) this.#draining.resolve()
    return this.#draining.promise
  }

  /** Drains the channel, and resolves when it has requeued its unacknowledged messages. Never rejects. */
  close(): Promise<void> {
    this.#closing ??= this.drain()
      .then(() => this.#channel?.close())
      .catch((error: unknown) => this.#context.fail(error))
    return this.#closing
  }

  #receive(method: Method, content: Content | undefined): void {
    const { name } = method
    if (name === 'channel.open') return this.#open()
    if (this.#channel === undefined) throw new AmqpError(504, `expected 'channel.open', got '${name}'`)
    if (name === 'channel.close') return this.#closeForClient()
    // A `channel.close-ok` is ignored if the node has not sent `channel.close`.
    if (name === 'channel.close-ok') return
    if (this.#draining !== undefined) return
    if (acquires(method)) this.#context.acquires()
    this.#pass(this.#channel, method, content)
  }

  #open(): void {
    if (this.#channel !== undefined) throw new AmqpError(504, "second 'channel.open' seen")
    this.#channel = this.#context.openChannel(this.#makeContext(), this.number)
    this.#context.stream.send(this.number, { name: 'channel.open-ok' })
  }

  #pass(channel: ReceivingChannel, method: Method, content: Content | undefined): void {
    const { name } = method
    let done: void | Promise<void>
    try {
      done = channel.receive(method, content)
    } catch (error) {
      return this.#context.fail(error, name)
    }
    if (done === undefined) return
    const bytes = METHOD_BYTES + (content === undefined ? 0 : content.body.length + content.properties.length)
    this.#pending++
    this.#context.addPendingBytes(bytes)
    done.then(
      () => this.#finished(bytes),
      (error: unknown) => {
        this.#context.fail(error, name)
        this.#finished(bytes)
      },
    )
  }

  #finished(bytes: number): void {
    if (--this.#pending === 0) this.#draining?.resolve()
    this.#context.addPendingBytes(-bytes)
  }

  #closeForClient(): void {
    this.#isClosedByClient = true
    // If both sides have sent `channel.close` at the same time, the node only has to reply with `close-ok`.
    if (this.#isClosed) this.#send({ name: 'channel.close-ok' })
    else void this.close().then(() => this.#announceClose())
  }

  /**
   * Tells the client that the channel has closed: with `channel.close` after an error, and with `close-ok` if the
   * client asked for the close. If both apply, the error comes first.
   */
  #announceClose(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    if (this.#rejection !== undefined) this.#send(this.#rejection)
    if (this.#isClosedByClient) this.#send({ name: 'channel.close-ok' })
    if (this.#rejection === undefined) this.#context.closed()
  }

  /** After an error, all frames are dropped except the client's close and close-ok. */
  #awaitCloseOk(type: number, payload: Uint8Array): void {
    this.#reader.reset()
    if (type !== FrameType.method) return
    const name = nameOf(payload)
    if (name === 'channel.close') this.#closeForClient()
    if (name === 'channel.close-ok' && this.#isClosed) this.#context.closed()
  }

  #send(method: Method, content?: Content): void {
    if (this.#context.isConnected()) this.#context.stream.send(this.number, method, content)
  }

  #makeContext(): ChannelContext {
    const { clock, client, user, host, supportsCancelNotify, uncommitted, deletions, stream, fail, isConnected } =
      this.#context
    const isDraining = () => this.#draining !== undefined
    return {
      clock,
      client,
      user,
      host,
      supportsCancelNotify,
      uncommitted,
      requestMemory: this.#context.requestMemory,
      deletions,
      connectionClosed: this.#context.connectionClosed,
      get isConnected() {
        return isConnected()
      },
      get isClosing() {
        return isDraining() || !isConnected()
      },
      get isCongested() {
        return stream.isCongested
      },
      onDrain: (callback) => stream.onDrain(callback),
      send: (method, content) => {
        if (!this.#isClosed) this.#send(method, content)
      },
      fail: (error) => fail(error),
    }
  }
}

function acquires(method: Method): boolean {
  if (method.name === 'queue.declare') return method.exclusive
  return method.name === 'basic.consume' || method.name === 'basic.get'
}
