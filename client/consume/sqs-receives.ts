/**
 * The client's side of SQS receives (the command `take`). Their deliveries do not belong to the client's session
 * (wire/model/detached.ts), so the client only collects a receive's frames, and keeps nothing afterwards. A message
 * that does not reach the caller is redelivered when its visibility timeout ends.
 */
import { MeshError } from '../../wire/errors.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import type { IncomingDelivery } from '../../wire/frames/deliver.ts'
import { limits } from '../../wire/limits.ts'
import type { DetachedCommand, ReceivedRow } from '../../wire/model/detached.ts'
import { onAbort } from '../base/abort.ts'
import type { SessionContext } from '../publish/session-context.ts'

export type SqsReceiveOptions = Omit<Extract<DetachedCommand, { type: 'take' }>, 'type'>

export interface ReceivedMessage {
  readonly delivery: IncomingDelivery
  readonly receipt: ReceivedRow
}

/** The session's pending SQS receives, which wait for their deliveries and receipts to arrive from the node. */
export class SqsReceives {
  readonly #context: SessionContext
  readonly #pending = new Map<number, SqsReceive>()

  constructor(context: SessionContext) {
    this.#context = context
  }

  async receive(options: SqsReceiveOptions, signal: AbortSignal): Promise<ReceivedMessage[]> {
    let receive!: SqsReceive
    await this.#context.command({ type: 'take', ...options }, this.#context.commandTimeoutMs, (result, isLate) => {
      const { consumer } = result
      if (typeof consumer !== 'number') throw new MeshError('Protocol', 'the answer to take names no consumer')
      receive = new SqsReceive(this.#context, options, consumer, () => this.#pending.delete(consumer))
      this.#pending.set(consumer, receive)
      if (isLate) receive.abandon()
    })
    if (signal.aborted) receive.abandon()
    const unwatch = onAbort(signal, () => receive.abandon())
    const result = await receive.result
    unwatch()
    if (result instanceof MeshError) throw result
    if (!receive.isAbandoned || receive.isRepeatable) return result
    receive.giveBack()
    return []
  }

  get(consumer: number): SqsReceive | undefined {
    return this.#pending.get(consumer)
  }

  /**
   * Ends all pending SQS receives, because frames that were sent to them may have been lost. They fail with `error` if
   * it is given, and otherwise return the messages that have arrived.
   */
  endAll(error?: MeshError): void {
    for (const receive of [...this.#pending.values()]) receive.end(error)
  }
}

class SqsReceive {
  readonly result: Promise<ReceivedMessage[] | MeshError>
  /**
   * True if the receive has a `requestId`, which lets an SQS client retry and get the same deliveries. If such a
   * receive is abandoned, its deliveries are not requeued, because a retry may already have returned them.
   */
  readonly isRepeatable: boolean
  isAbandoned = false
  readonly #context: SessionContext
  readonly #queue: string
  readonly #consumer: number
  readonly #onEnd: () => void
  readonly #cancelDeadline: () => void
  readonly #deliveries: IncomingDelivery[] = []
  /** The receipts of the messages that the cluster has assigned to this receive. Undefined during the long poll. */
  #receipts: readonly ReceivedRow[] | undefined
  #resolve!: (result: ReceivedMessage[] | MeshError) => void

  constructor(
    context: SessionContext,
    { queue, waitMs, requestId }: SqsReceiveOptions,
    consumer: number,
    onEnd: () => void,
  ) {
    this.isRepeatable = Boolean(requestId)
    this.#context = context
    this.#queue = queue
    this.#consumer = consumer
    this.#onEnd = onEnd
    this.result = new Promise((resolve) => {
      this.#resolve = resolve
    })
    this.#cancelDeadline = context.clock.setTimer(waitMs + context.commandTimeoutMs, () => this.#late())
  }

  deliver(deliveries: readonly IncomingDelivery[]): void {
    this.#deliveries.push(...deliveries)
    this.#endIfComplete()
  }

  received(receipts: readonly ReceivedRow[]): void {
    this.#receipts = receipts
    this.#endIfComplete()
  }

  cancelled(error: MeshError): void {
    this.end(error)
  }

  /**
   * Stops the long poll, because the caller no longer waits. If the cluster has already assigned messages, their
   * receipts arrive before the outcome of the `cancel` command, so the receive ends only after that outcome.
   */
  abandon(): void {
    if (this.isAbandoned) return
    this.isAbandoned = true
    const end = () => {
      if (!this.isRepeatable || this.#receipts === undefined) this.end()
    }
    if (this.#receipts !== undefined) return end()
    void this.#send({ type: 'cancel', consumer: this.#consumer }).then(end)
  }

  /** Returns the messages to the queue as if they had never been delivered. Call it only if no caller has seen them. */
  giveBack(): void {
    const all = (this.#receipts ?? []).map((receipt) => ({ ...receipt, action: 'return' as const }))
    while (all.length > 0) {
      void this.#send({
        type: 'settleDetached',
        queue: this.#queue,
        settlements: all.splice(0, limits.namedMessagesMax),
      })
    }
  }

  end(error?: MeshError): void {
    this.#cancelDeadline()
    this.#onEnd()
    const receipts = this.#receipts
    // If a delivery is missing, drop all later ones. They may have the same key, and must not overtake it.
    const missing = this.#deliveries.findIndex(({ delivery }, i) => delivery !== receipts?.[i]?.delivery)
    const deliveries = missing < 0 ? this.#deliveries : this.#deliveries.slice(0, missing)
    this.#resolve(error ?? deliveries.map((delivery, i) => ({ delivery, receipt: receipts![i]! })))
  }

  #endIfComplete(): void {
    if (this.#receipts !== undefined && this.#deliveries.at(-1)?.delivery === this.#receipts.at(-1)?.delivery)
      this.end()
  }

  #late(): void {
    if (this.#receipts !== undefined) return this.end()
    void this.#send({ type: 'cancel', consumer: this.#consumer })
    const { code, message } = this.#context.problem()
    this.end(new MeshError(code, `receive from '${this.#queue}': no answer before the deadline; ${message}`))
  }

  /** A failure is ignored, because the long poll ends anyway, and the visibility timeout requeues the messages. */
  async #send(command: ControlCommand): Promise<void> {
    await this.#context.command(command, this.#context.commandTimeoutMs).catch(() => {})
  }
}
