/**
 * Takes: receives whose deliveries are detached (wire/model/detached.ts). The client only collects their frames. It keeps
 * nothing afterwards, and a message that does not reach the caller is redelivered at its deadline.
 */
import { MeshError } from '../../wire/errors.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import type { IncomingDelivery } from '../../wire/frames/deliver.ts'
import { limits } from '../../wire/limits.ts'
import type { DetachedCommand, ReceivedRow } from '../../wire/model/detached.ts'
import { onAbort } from '../base/abort.ts'
import type { SessionContext } from '../publish/session-context.ts'

export type TakeOptions = Omit<Extract<DetachedCommand, { type: 'take' }>, 'type'>

export interface Taken {
  readonly delivery: IncomingDelivery
  readonly receipt: ReceivedRow
}

/** The takes of a session whose frames are still to come. */
export class Takes {
  readonly #context: SessionContext
  readonly #pending = new Map<number, Take>()

  constructor(context: SessionContext) {
    this.#context = context
  }

  async take(options: TakeOptions, signal: AbortSignal): Promise<Taken[]> {
    let take!: Take
    await this.#context.command({ type: 'take', ...options }, this.#context.commandTimeoutMs, (result, isLate) => {
      const { consumer } = result
      if (typeof consumer !== 'number') throw new MeshError('Protocol', 'the answer to take names no consumer')
      take = new Take(this.#context, options, consumer, () => this.#pending.delete(consumer))
      this.#pending.set(consumer, take)
      if (isLate) take.abandon()
    })
    if (signal.aborted) take.abandon()
    const unwatch = onAbort(signal, () => take.abandon())
    const result = await take.result
    unwatch()
    if (result instanceof MeshError) throw result
    if (!take.isAbandoned || take.isRepeatable) return result
    take.giveBack()
    return []
  }

  get(consumer: number): Take | undefined {
    return this.#pending.get(consumer)
  }

  /** Ends all takes, since their frames may be lost: with the error, or else with the messages that they have. */
  endAll(error?: MeshError): void {
    for (const take of [...this.#pending.values()]) take.end(error)
  }
}

class Take {
  readonly result: Promise<Taken[] | MeshError>
  /** A repetition may have handed the same deliveries to another caller, so they are never given back. */
  readonly isRepeatable: boolean
  isAbandoned = false
  readonly #context: SessionContext
  readonly #queue: string
  readonly #consumer: number
  readonly #onEnd: () => void
  readonly #cancelDeadline: () => void
  readonly #deliveries: IncomingDelivery[] = []
  /** Undefined until the cluster has ended the wait. */
  #receipts: readonly ReceivedRow[] | undefined
  #resolve!: (result: Taken[] | MeshError) => void

  constructor(context: SessionContext, { queue, waitMs, requestId }: TakeOptions, consumer: number, onEnd: () => void) {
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

  /** Ends the wait. The cluster may have assigned messages already, and then its receipts precede the outcome. */
  abandon(): void {
    if (this.isAbandoned) return
    this.isAbandoned = true
    const end = () => {
      if (!this.isRepeatable || this.#receipts === undefined) this.end()
    }
    if (this.#receipts !== undefined) return end()
    void this.#send({ type: 'cancel', consumer: this.#consumer }).then(end)
  }

  /** Undoes the deliveries, which no caller has got. */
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
    // After a missing delivery, the others could overtake a message of their key.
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

  /** Never rejects: if the command fails, a deadline has the same effect. */
  async #send(command: ControlCommand): Promise<void> {
    await this.#context.command(command, this.#context.commandTimeoutMs).catch(() => {})
  }
}
