/** A process that responds to requests as their orders say, and checks what its handlers see. */
import { isDeepStrictEqual } from 'node:util'
import { sleep } from '../../../client/base/timeouts.ts'
import type { MeshError, RequestMessage, Subscription } from '../../../client/index.ts'
import { CERTIFICATE_ISSUER } from '../../../wire/model/trust.ts'
import { Violation } from '../../simulation/violation.ts'
import { BACK, type Chunk, FRONT, type Order, USER } from './history.ts'
import { ServiceActor } from './service-actor.ts'

const NESTED_TIMEOUT_MS = 1_500
/** The SDK checks deadlines at intervals, so a signal may abort this much later. */
const SIGNAL_SLACK_MS = 30
/** A stream waits before this many of its chunks. */
const WAITS_PER_STREAM = 4

/** One call of `respond`. */
interface Slots {
  readonly concurrency: number | undefined
  running: number
}

export class Service extends ServiceActor {
  /** The number of topics that it responds to now. */
  responding = 0
  /** How its handlers behave while the faults last. */
  #health: 'sound' | 'slow' | 'stuck' | 'failing' = 'sound'

  protected override begin(): void {
    for (const topic of [FRONT, BACK]) this.#respond(topic)
    this.#changeHealth()
  }

  #changeHealth(): void {
    const { isBusy } = this.shared
    this.#health = isBusy ? this.random.pick(['sound', 'sound', 'sound', 'sound', 'slow', 'stuck', 'failing']) : 'sound'
    if (isBusy) this.after(this.random.between(500, 4_000), () => this.#changeHealth())
  }

  get isSound(): boolean {
    return this.#health === 'sound'
  }

  #respond(topic: string): void {
    const concurrency = this.random.pick([undefined, 1, 2, 8])
    const slots: Slots = { concurrency, running: 0 }
    const handler = (request: RequestMessage) => {
      const order = request.body as Order
      this.shared.guard(() => this.#checkArrival(request, order, slots))
      return order.stream === undefined ? this.#answer(request, order, slots) : this.#stream(request, order, slots)
    }
    const again = () => this.after(300, () => this.#respond(topic))
    const ended = () => {
      this.responding--
      again()
    }
    const registered = (responder: Subscription) => {
      this.responding++
      this.follow(responder.closed, ended, ended)
      this.after(this.random.exponential(15_000), () => {
        if (this.shared.isBusy) this.follow(responder.close({ timeoutMs: this.random.pick([0, 300]) }), () => {})
      })
    }
    const responding = this.client!.respond(topic, handler, { concurrency })
    this.follow(this.watch('respond', this.shared.work.publishTimeoutMs, responding), registered, again)
  }

  #checkArrival(request: RequestMessage, { id, from, timeoutMs }: Order, slots: Slots): void {
    const { history } = this
    history.ran(id, this.process.name, slots)
    const { deadline, timestamp, caller } = request
    const leftMs = deadline === undefined ? 0 : deadline.getTime() - timestamp.getTime()
    if (leftMs > timeoutMs + 1) throw new Violation('a request gains no time', `${id}: ${leftMs} of ${timeoutMs} ms`)
    const login = history.hasLogins ? { user: USER, issuer: CERTIFICATE_ISSUER, subject: from } : undefined
    if (!isDeepStrictEqual(caller, login))
      throw new Violation('the caller is the login of the requester', `${id}: ${JSON.stringify(caller)}`)
    if (caller !== undefined) history.counts.knownCallers++
  }

  /** Takes a slot. The returned function frees it. */
  #enter({ signal }: RequestMessage, slots: Slots): () => void {
    const { counts } = this.history
    const { concurrency = Number.POSITIVE_INFINITY } = slots
    this.open++
    if (++slots.running === concurrency) counts.lastSlots++
    this.expect(
      slots.running <= concurrency,
      'at most `concurrency` handlers run',
      `${slots.running} of ${concurrency}`,
    )
    return () => {
      this.open--
      slots.running--
      if (signal.reason?.code === 'Timeout') counts.handlersTimedOut++
      if (signal.reason?.code === 'Aborted') counts.handlersAborted++
    }
  }

  async #answer(request: RequestMessage, order: Order, slots: Slots): Promise<object> {
    const leave = this.#enter(request, slots)
    try {
      await this.#work(request, order)
      if (order.calls !== undefined) await this.#callBack(request, order)
      if (order.throws !== undefined) throw errorOf(order)
      return { id: order.id, process: this.process.name }
    } finally {
      leave()
    }
  }

  async *#stream(request: RequestMessage, order: Order, slots: Slots): AsyncGenerator<Chunk> {
    const leave = this.#enter(request, slots)
    const { chunks, bytes } = order.stream!
    try {
      if (order.calls !== undefined) await this.#callBack(request, order)
      for (let index = 0; index < chunks; index++) {
        if (index % Math.ceil(chunks / WAITS_PER_STREAM) === 0) await this.#work(request, order)
        yield { id: order.id, index, padding: new Uint8Array(bytes).fill(index) }
      }
      if (order.throws !== undefined) throw errorOf(order)
    } finally {
      leave()
    }
  }

  async #work({ signal, deadline }: RequestMessage, { id, waitMs, heedsSignal }: Order): Promise<void> {
    const { clock } = this.process
    if (this.#health === 'failing') throw new Error('the service is failing')
    while (this.#health === 'stuck') await sleep(clock, 250)
    const ms = this.#health === 'slow' ? 10 * waitMs : waitMs
    const isLate = deadline !== undefined && clock.wallMs() + ms > deadline.getTime() + SIGNAL_SLACK_MS
    if (ms > 0) await sleep(clock, Math.min(ms, 3_000), heedsSignal ? signal : undefined)
    if (isLate && ms > SIGNAL_SLACK_MS && ms <= 3_000)
      this.expect(signal.aborted, 'a signal aborts at its deadline', id)
  }

  /** Sends a request from within a handler. Its failure does not fail the handler. */
  async #callBack({ signal, deadline }: RequestMessage, parent: Order): Promise<void> {
    const { clock, name: from } = this.process
    const { history } = this
    const detached = parent.calls === 'detached'
    const leftMs = deadline === undefined || detached ? NESTED_TIMEOUT_MS : deadline.getTime() - clock.wallMs() + 2
    const id = history.begin(from)
    const waitMs = this.random.below(this.shared.isBusy ? 400 : 5)
    const order: Order = { id, from, timeoutMs: Math.min(leftMs, NESTED_TIMEOUT_MS), waitMs, heedsSignal: true }
    const optIn = waitMs % 2 === 0 ? { signal } : { detached: false }
    const request = this.client!.request(BACK, order, { timeoutMs: NESTED_TIMEOUT_MS, ...(!detached && optIn) })
    try {
      const { body } = await this.watch(`nested ${id}`, NESTED_TIMEOUT_MS, request)
      this.expect((body as Order).id === id, 'a reply answers its own request', id)
      if (detached && signal.aborted) history.counts.detachedSurvived++
    } catch (error) {
      const { code } = error as MeshError
      this.shared.guard(() => history.failed(id, error as MeshError))
      if (code !== 'Aborted') return
      this.expect(!detached && signal.aborted, 'only a nested request ends with its parent', id)
      history.counts.nestedCancelled++
    }
  }
}

function errorOf({ id, throws }: Order): Error {
  return Object.assign(new Error(id), throws === 'answer' && { code: 'Declined', data: { id } })
}
