/**
 * A small handle for settling a delivery that an adapter has sent to its own client. One AMQP consumer may hold 100,000
 * of these, so the class has only four fields. It has no private methods, which would add a hidden fifth field.
 */
import { MeshError } from '../../wire/errors.ts'
import type { IncomingDelivery } from '../../wire/frames/deliver.ts'
import { type JobReport, ReportKind } from '../../wire/frames/job-reports.ts'
import type { DeliveryAck } from '../../wire/frames/transaction-acks.ts'
import { type JobRow, ProgressSender, reportOf } from './job-report.ts'
import type { Settlement } from './settlement.ts'

export interface ForwardedHolder {
  readonly queue: string
  settle(delivery: ForwardedDelivery, settlement: Settlement): Promise<void>
  settleQuietly(delivery: ForwardedDelivery, settlement: Settlement): void
  ackOf(delivery: ForwardedDelivery): DeliveryAck
  settled(delivery: ForwardedDelivery): void
  report(delivery: ForwardedDelivery, report: JobReport): Promise<void>
  reportAhead(delivery: ForwardedDelivery, settlement: Settlement): Promise<void> | undefined
}

const progressSenders = new WeakMap<ForwardedDelivery, ProgressSender>()
const noJob: JobRow = { session: 0, sequence: 0 }

export class ForwardedDelivery {
  readonly number: number
  readonly row: JobRow
  readonly #holder: ForwardedHolder
  /** The state is `enlisted` while a pending transaction includes the delivery, and an error if the lease is lost. */
  #state: 'open' | 'enlisted' | 'settled' | MeshError = 'open'

  constructor({ delivery, session, sequence, keepsResults }: IncomingDelivery, holder: ForwardedHolder) {
    this.number = delivery
    this.row = keepsResults === true ? { session, sequence, keepsResults } : noJob
    this.#holder = holder
  }

  /** The dispatch time, always 0. It serves to limit lease renewals, and an adapter's deliveries have no such limit. */
  get dispatchedMs(): number {
    return 0
  }

  /** The subscription that handles the delivery. Always undefined, because an adapter handles it instead. */
  get owner(): undefined {
    return undefined
  }

  get queue(): string {
    return this.#holder.queue
  }

  /** False once the message is settled, or is back in its queue. */
  get isOpen(): boolean {
    return this.#state === 'open'
  }

  /** Settles the delivery, and waits for the cluster. Rejects with LeaseLost if the message was already requeued. */
  async settle(settlement: Settlement): Promise<void> {
    checkOpen(this.number, this.#state)
    this.#state = 'settled'
    await this.#holder.settle(this, settlement)
  }

  /** Settles the message without waiting for the result, which is cheaper. Does nothing if the delivery is not open. */
  end(settlement: Settlement): void {
    if (this.isOpen) this.#holder.settleQuietly(this, settlement)
  }

  /** Reports the job's progress, if its queue keeps results. Throws PayloadTooLarge or Validation. */
  progress(value: unknown): Promise<void> | undefined {
    if (this.row.keepsResults !== true) return undefined
    const send = async (report: JobReport) => {
      if (this.isOpen) await this.#holder.report(this, report)
    }
    const sender = progressSenders.get(this) ?? new ProgressSender(send)
    progressSenders.set(this, sender)
    return sender.add(reportOf(this.row, ReportKind.progress, value))
  }

  /** Sends the job's result before the transaction that acknowledges the job, if its queue keeps results. */
  reportAhead(settlement: Settlement): Promise<void> | undefined {
    return this.#holder.reportAhead(this, settlement)
  }

  /** Makes the delivery part of a transaction. Throws if it is not open. */
  enlist(): DeliveryAck {
    checkOpen(this.number, this.#state)
    this.#state = 'enlisted'
    return this.#holder.ackOf(this)
  }

  /** Reports the result of the transaction: undefined if it was applied, otherwise the error. */
  decided(rejection: MeshError | undefined): void {
    if (this.#state !== 'enlisted') return
    this.#state = rejection === undefined ? 'settled' : 'open'
    if (rejection === undefined) this.#holder.settled(this)
  }

  markSettled(): void {
    this.#state = 'settled'
  }

  lose(error: MeshError): void {
    if (this.#state === 'open' || this.#state === 'enlisted') this.#state = error
  }

  removed(): void {
    this.lose(new MeshError('LeaseLost', 'the message was removed from its queue', { outcome: 'not-applied' }))
  }
}

function checkOpen(number: number, state: 'open' | 'enlisted' | 'settled' | MeshError): void {
  if (state === 'settled') throw new TypeError(`delivery ${number} was settled before`)
  if (state === 'enlisted') throw new TypeError(`delivery ${number} is part of a transaction`)
  if (state !== 'open') throw state
}
