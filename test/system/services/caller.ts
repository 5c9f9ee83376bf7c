/** A process that calls the services in every way, and checks how each call ends. */
import { isDeepStrictEqual } from 'node:util'
import { sleep } from '../../../client/base/timeouts.ts'
import { MeshError, type RequestOptions } from '../../../client/index.ts'
import { requestTimeoutMs } from '../actors.ts'
import { BACK, type Chunk, FRONT, isRefusal, type Order } from './history.ts'
import { ServiceActor } from './service-actor.ts'

const LARGE_BYTES = 150_000
/** Some fill the window by their number, and some by their size. */
const streams = [
  ...[0, 1, 5, 5, 40, 40, 40].map((chunks) => ({ chunks, bytes: 20 })),
  { chunks: 1_300, bytes: 0 },
  { chunks: 10, bytes: LARGE_BYTES },
]

interface Reading {
  /** The reader pauses for `pauseMs` after this many chunks. */
  readonly pausesAt?: number
  readonly pauseMs?: number
  readonly leavesAt?: number
  /** The socket breaks after the first chunk. Other faults seldom hit a stream's parts in flight. */
  readonly breaks?: boolean
  readonly onChunk?: () => void
}

export class Caller extends ServiceActor {
  protected override begin(): void {
    if (!this.shared.isBusy) return
    this.after(this.random.exponential(300), () => this.begin())
    const { random } = this
    const kind = random.pick(['request', 'request', 'request', 'stream', 'stream', 'all', 'other'])
    if (kind === 'request') this.#call((order, options) => this.#request(order, options))
    else if (kind === 'all') this.#call((order, options) => this.#requestAll(order, options), true)
    else if (kind === 'stream') {
      const stream = random.pick(streams)
      const reading: Reading = {
        ...(random.chance(0.4) && { pausesAt: random.below(5), pauseMs: random.pick([100, 2_500]) }),
        ...(random.chance(0.25) && { leavesAt: random.below(stream.chunks + 1) }),
        breaks: stream.chunks > 5 && random.chance(0.15),
      }
      // Some streams last long enough to meet the death of a node, and wait long enough to outlast it.
      const patient = random.chance(0.15) && { timeoutMs: 8_000, waitMs: random.below(600) }
      this.#call((order, options) => {
        const own = { ...order, ...patient, stream }
        return this.#read(own, { ...options, timeoutMs: own.timeoutMs }, reading)
      })
    } else if (random.chance(0.5)) this.follow(this.#list(), () => {})
    else for (let i = 0; i < 25; i++) this.#call((order, options) => this.#request(order, options))
  }

  /** Draws an order and its options. Every MeshError is an expected end. */
  #call(run: (order: Order, options: RequestOptions) => Promise<unknown>, isToAll = false): void {
    const { random } = this
    const order = this.#order(isToAll, {
      timeoutMs: random.pick([100, 500, 2_000, 2_000]),
      waitMs: random.below(random.pick([1, 30, 300])),
      heedsSignal: random.chance(0.5),
      calls: isToAll ? undefined : random.pick([undefined, undefined, undefined, 'nested', 'detached']),
      throws: random.chance(0.15) ? random.pick(['answer', 'failure']) : undefined,
    })
    const control = random.chance(0.2) ? new AbortController() : undefined
    if (control !== undefined) this.after(random.below(random.pick([3, 300])), () => control.abort())
    const failed = (error: MeshError) => {
      this.open--
      this.history.failed(order.id, error)
      const { code, message } = error
      const isExplained = code === 'Aborted' ? control?.signal.aborted === true : code !== 'Unsupported'
      const isDefect = ['Protocol', 'Validation', 'Internal'].includes(code)
      this.expect(isExplained && !isDefect, 'an error has a cause', `${order.id}: ${code}: ${message}`)
    }
    this.open++
    this.follow(run(order, { timeoutMs: order.timeoutMs, signal: control?.signal }), () => this.open--, failed)
  }

  #order(isToAll: boolean, fields: Partial<Order>): Order {
    const from = this.process.name
    return { id: this.history.begin(from, isToAll), from, timeoutMs: 5_000, waitMs: 0, heedsSignal: true, ...fields }
  }

  /** Makes each kind of call on a healed cluster. Rejects unless all succeed, and find exactly these services. */
  async probe(services: readonly string[]): Promise<void> {
    const options = { timeoutMs: 5_000 }
    await this.#request(this.#order(false, { calls: 'nested' }), options)
    await this.#read(this.#order(false, { stream: { chunks: 6, bytes: 30_000 } }), options, {})
    for (const found of [await this.#list(), await this.#requestAll(this.#order(true, {}), options)])
      this.expect(isDeepStrictEqual(found.sort(), services.toSorted()), 'all responders are found', `${found}`)
  }

  /** Reads a stream that lasts for two seconds. */
  readSlowly(timeoutMs: number): { id: string; ended: Promise<void>; hasBegun: () => boolean } {
    const order = this.#order(false, { timeoutMs, waitMs: 500, stream: { chunks: 40, bytes: 20 } })
    let hasBegun = false
    const ended = this.#read(order, { timeoutMs }, { onChunk: () => (hasBegun = true) })
    return { id: order.id, ended, hasBegun: () => hasBegun }
  }

  async #request(order: Order, options: RequestOptions): Promise<void> {
    const request = this.watch(`request ${order.id}`, order.timeoutMs, this.client!.request(FRONT, order, options))
    const { body } = await request.catch((error) => this.#rethrow(order, error))
    this.#checkReply(order, body)
  }

  #checkReply({ id, throws }: Order, body: unknown): void {
    this.expect((body as Order).id === id && throws === undefined, 'a reply answers its own request', id)
    this.history.counts.serviceReplies++
  }

  /** Returns true if the error is the one that the order has asked for. */
  #checkError({ id, throws }: Order, error: unknown): boolean {
    if (!(error instanceof MeshError) || error.code !== 'Remote') return false
    const { message, data } = error.cause as Error & { data?: unknown }
    if (message === 'the service is failing') return false
    this.expect(throws !== undefined && message === id, 'an error is that of its own request', `${id}: ${message}`)
    const isRight = isDeepStrictEqual(data, throws === 'answer' ? { id } : undefined)
    this.expect(isRight, 'an error keeps its data', id)
    if (data !== undefined) this.history.counts.errorsWithData++
    return true
  }

  #rethrow(order: Order, error: unknown): never {
    this.#checkError(order, error)
    throw error
  }

  async #read(
    order: Order,
    options: RequestOptions,
    { pausesAt, pauseMs = 0, leavesAt, breaks, onChunk }: Reading,
  ): Promise<void> {
    const { counts } = this.history
    const { id, timeoutMs, throws } = order
    const { chunks, bytes } = order.stream!
    const stream = this.client!.requestStream(FRONT, order, options)
    let read = 0
    try {
      for (; ; read++) {
        const { done, value } = await this.watch(`chunk ${read} of ${id}`, timeoutMs, stream.next())
        if (done) break
        const { id: of, index, padding } = value.body as Chunk
        const isIntact = padding.length === bytes && (bytes === 0 || padding.at(-1) === index % 256)
        this.expect(
          of === id && index === read && isIntact,
          'a stream has no gap or repeat',
          `${id}: ${index} at ${read}`,
        )
        onChunk?.()
        if (bytes === LARGE_BYTES) counts.largeChunks++
        if (breaks && read === 0 && this.shared.isBusy) this.process.breakSockets()
        if (read === pausesAt) await sleep(this.process.clock, pauseMs)
        if (read !== leavesAt) continue
        counts.streamsLeft++
        return void (await stream.return!())
      }
    } catch (error) {
      if (this.#checkError(order, error)) {
        this.expect(read === chunks, 'an error comes after the chunks before it', `${id}: ${read} of ${chunks}`)
        counts.streamsThrown++
      } else if (read > 0 && (error as MeshError).code === 'Connection') counts.streamsBroken++
      throw error
    }
    const isWhole = read === chunks && throws === undefined
    this.expect(isWhole, 'a stream ends whole or with an error', `${id}: ${read} of ${chunks}`)
    counts.streamsWhole++
  }

  /** Resolves with the processes that have answered. */
  async #requestAll(order: Order, options: RequestOptions): Promise<string[]> {
    const { id, timeoutMs } = order
    const results = await this.watch(`requestAll ${id}`, timeoutMs, this.client!.requestAll(FRONT, order, options))
    const reached = results.filter((result) => result.status === 'fulfilled' || !isRefusal(result.reason))
    this.history.reached(
      id,
      reached.map(({ responder }) => responder.client),
    )
    this.history.counts.resultsOfAll += results.length
    return results.flatMap((result) => {
      if (result.status === 'rejected') {
        this.#checkError(order, result.reason)
        return []
      }
      this.#checkReply(order, result.value.body)
      const { process } = result.value.body as { process: string }
      this.expect(process === result.responder.client, 'a result names its responder', `${id}: ${process}`)
      return [process]
    })
  }

  async #list(): Promise<string[]> {
    const listed = await this.watch('responders', requestTimeoutMs, this.client!.responders('service.#'))
    for (const { client, topics } of listed) {
      const isService = client.startsWith('service') && topics.every((topic) => topic === FRONT || topic === BACK)
      this.expect(isService, 'only responders are listed', `${client}: ${topics}`)
    }
    this.history.counts.responderLists++
    return listed.map(({ client }) => client)
  }
}
