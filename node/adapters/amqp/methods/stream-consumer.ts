/**
 * A consumer of a stream. The cluster knows only the consumer's name, and keeps no offset for it. Its prefetch and its
 * acknowledgements only control how fast this node sends the messages. The consumer reads only while it can send, and
 * buffers one page at most.
 */

import type { Client } from '../../../../client/index.ts'
import { MeshError } from '../../../../wire/errors.ts'
import type { ChannelContext } from '../channel-context.ts'
import { AmqpError } from '../codec/errors.ts'
import { editHeaders } from '../codec/properties.ts'
import type { Content } from '../codec/types.ts'
import { asAmqpError } from '../errors.ts'
import { contentOf } from '../mapping/message.ts'
import type { StreamConsumerArguments } from '../mapping/stream-arguments.ts'
import type { BufferHolder, StreamBuffers } from './stream-buffers.ts'
import type { StreamMessage, StreamReader } from './stream-reader.ts'
import type { StreamRegistration } from './stream-registration.ts'

/**
 * The most stream consumers of one connection. Each has a pending query, and a session may have only a limited number
 * of pending queries.
 */
export const STREAM_CONSUMERS_PER_CONNECTION_MAX = 256
/** How often a consumer checks that its stream still exists while its client accepts no messages, milliseconds. */
const CHECK_MS = 1_000
/** How long `basic.consume` waits for the first messages if this node does not have them yet. */
const OPEN_MS_MAX = 30_000
/** The pause before a read of the stream is repeated after a retryable error, milliseconds. */
const RETRY_MS = 250

const consumersOf = new WeakMap<Client, Set<StreamConsumer>>()

/**
 * An unacknowledged delivery from a stream. Settling it in any way frees its prefetch slot, and changes nothing else.
 */
export class StreamDelivery {
  readonly end: () => void

  constructor(end: () => void) {
    this.end = end
  }
}

export interface StreamConsumerCallbacks {
  readonly registration: StreamRegistration
  deliver(message: StreamMessage, content: Content, delivery: StreamDelivery): void
  /** Called when the consumer has ended because its stream was deleted, or the user may no longer read it. */
  cancelled(): void
}

export class StreamConsumer implements BufferHolder {
  readonly #context: ChannelContext
  readonly #reader: StreamReader
  readonly #buffers: StreamBuffers
  readonly #arguments: StreamConsumerArguments
  readonly #callbacks: StreamConsumerCallbacks
  /** The consumer's free prefetch slots: how many more messages may be sent before the client settles one. */
  #credit: number
  #page: readonly StreamMessage[] = []
  #taken = 0
  #isOpen = false
  #isOver = false
  #awaitsDrain = false
  /** Wakes the consumer's delivery loop if it is waiting, for example for a free prefetch slot. */
  #wake = () => {}

  constructor(
    context: ChannelContext,
    reader: StreamReader,
    buffers: StreamBuffers,
    given: StreamConsumerArguments,
    prefetch: number,
    callbacks: StreamConsumerCallbacks,
  ) {
    this.#context = context
    this.#reader = reader
    this.#buffers = buffers
    this.#arguments = given
    this.#credit = prefetch
    this.#callbacks = callbacks
  }

  /**
   * Starts the consumer. Resolves once its start position is fixed, so that later publishes cannot affect it.
   * Deliveries begin in a later event-loop turn, so that they follow the caller's `basic.consume-ok`.
   */
  async begin(): Promise<void> {
    const { client, clock } = this.#context
    const others = consumersOf.get(client) ?? new Set()
    if (others.size >= STREAM_CONSUMERS_PER_CONNECTION_MAX) {
      throw new AmqpError(406, `the connection has ${STREAM_CONSUMERS_PER_CONNECTION_MAX} consumers of streams already`)
    }
    consumersOf.set(client, others.add(this))
    try {
      await this.#callbacks.registration.add()
      await this.#tryToOpen(clock.now() + OPEN_MS_MAX)
    } catch (error) {
      this.close()
      throw error
    }
    clock.defer(() => void this.#run().catch((error: unknown) => this.#failed(error)))
  }

  async #open(): Promise<void> {
    this.#fill(await this.#reader.open(this.#arguments.start))
    this.#isOpen = true
  }

  /**
   * Opens the stream reader. While the node is fetching the first messages from a peer, retries until `untilMs`. If the
   * messages may be in object storage, an outage can last long, so this method returns at once and leaves the retries
   * to the delivery loop.
   */
  async #tryToOpen(untilMs: number): Promise<void> {
    const { start } = this.#arguments
    for (;;) {
      try {
        return await this.#open()
      } catch (error) {
        if (!(error instanceof MeshError) || error.code !== 'Overloaded') throw error
        if (this.#reader.isOffloaded && start !== 'next' && start !== 'last') return
        if (this.#context.clock.now() >= untilMs) throw error
      }
      await this.#pause(RETRY_MS)
    }
  }

  /** Ends the consumer. Its deliveries can still be settled. */
  close(): void {
    this.#isOver = true
    this.#callbacks.registration.remove()
    this.#fill([])
    consumersOf.get(this.#context.client)?.delete(this)
    this.#wake()
  }

  dropBuffer(): void {
    this.#reader.rewind(this.#page.slice(this.#taken))
    this.#fill([])
  }

  #fill(page: readonly StreamMessage[]): void {
    this.#page = this.#isOver ? [] : page
    this.#taken = 0
    if (this.#page.length === 0) this.#buffers.release(this)
    else this.#buffers.keep(this, this.#reader.pageBytes)
  }

  async #run(): Promise<void> {
    const { clock } = this.#context
    let checkAtMs = clock.now() + CHECK_MS
    while (!this.#isOver) {
      const taken = this.#taken
      this.#deliverSome()
      if (this.#taken >= this.#page.length) this.#fill([])
      else if (this.#taken > taken) this.#buffers.keep(this, this.#reader.pageBytes)
      try {
        if (!this.#isOpen) await this.#open()
        else if (this.#page.length === 0 && this.#maySend()) this.#fill(await this.#reader.next())
        else if (clock.now() < checkAtMs) {
          await this.#pause(checkAtMs - clock.now())
          continue
        } else await this.#reader.check()
        // Retry the consumer's registration with the cluster, which may have been upgraded to support it meanwhile.
        if (!this.#isOver) await this.#callbacks.registration.add()
        checkAtMs = clock.now() + CHECK_MS
      } catch (error) {
        if (this.#isOver || !(error instanceof MeshError && error.retryable)) throw error
        await this.#pause(RETRY_MS)
      }
    }
  }

  /** If the consumer may not send now, its delivery loop is woken once it may. */
  #maySend(): boolean {
    if (this.#credit <= 0 || this.#context.isClosing) return false
    if (!this.#context.isCongested) return true
    this.#wakeOnDrain()
    return false
  }

  #deliverSome(): void {
    const context = this.#context
    const { filter } = this.#arguments
    while (this.#taken < this.#page.length && this.#maySend()) {
      const message = this.#page[this.#taken++]!
      const content = contentOf(context.host, message)
      if (filter?.(content) === false) continue
      // The offset is a bigint, since clients expect a 64-bit integer.
      const headers = {
        'x-stream-offset': BigInt(message.offset),
        ...(message.partition !== undefined && { 'x-stream-partition': message.partition }),
      }
      this.#credit--
      const properties = editHeaders(content.properties, headers)
      this.#callbacks.deliver(message, { ...content, properties }, new StreamDelivery(this.#returnCredit))
    }
  }

  readonly #returnCredit = (): void => {
    this.#credit++
    this.#wake()
  }

  #wakeOnDrain(): void {
    if (this.#awaitsDrain) return
    this.#awaitsDrain = true
    this.#context.onDrain(() => {
      this.#awaitsDrain = false
      this.#wake()
    })
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#context.clock.setTimer(ms, () => this.#wake())
      this.#wake = () => {
        this.#wake = () => {}
        cancel()
        resolve()
      }
    })
  }

  /**
   * Cancels the consumer if its stream is gone or forbidden. Any other error closes the channel, so that the client
   * does not wait in vain.
   */
  #failed(error: unknown): void {
    if (this.#isOver) return
    this.close()
    if (this.#context.isClosing) return
    const isLost = error instanceof MeshError && ['NotFound', 'Precondition', 'Forbidden'].includes(error.code)
    if (isLost) this.#callbacks.cancelled()
    else this.#context.fail(asAmqpError(error) as AmqpError)
  }
}
