/**
 * Builds job reports, which tell a queue with the setting `results` about the start, progress or result of a job. Also
 * limits the rate of progress reports.
 */
import { MeshError } from '../../wire/errors.ts'
import type { IncomingDelivery } from '../../wire/frames/deliver.ts'
import { type JobReport, ReportKind } from '../../wire/frames/job-reports.ts'
import { SettleOutcome } from '../../wire/frames/settle.ts'
import { limits } from '../../wire/limits.ts'
import { defined } from '../base/options.ts'
import { encodeChecked } from './encode.ts'
import type { Settlement } from './settlement.ts'

export type JobRow = Pick<IncomingDelivery, 'session' | 'sequence' | 'keepsResults'>

const nothing = new Uint8Array(0)

/** Throws MeshError PayloadTooLarge or Validation. */
export function reportOf({ session, sequence }: JobRow, kind: ReportKind, given?: unknown): JobReport {
  // The encoded value is copied, since it may share a buffer with other messages and is kept until it is confirmed.
  const value =
    given === undefined ? nothing : new Uint8Array(encodeChecked(given, undefined, undefined, limits.resultBytesMax))
  return { kind, session, sequence, value }
}

/**
 * Builds the report with a job's result or error, for a settlement that may end the job. Returns undefined if the
 * message is only requeued without a failure. Never throws: a value that cannot be sent is left out, and `onOmitted`
 * gets the reason.
 */
export function finalReport(
  row: JobRow,
  { outcome, result, error, errorName, errorStack }: Settlement,
  onOmitted: (cause: unknown) => void,
): JobReport | undefined {
  if (outcome === SettleOutcome.postponed || outcome === SettleOutcome.returned) return undefined
  const isAck = outcome === SettleOutcome.accepted
  const kind = isAck ? ReportKind.value : ReportKind.error
  try {
    return reportOf(
      row,
      kind,
      isAck ? result : error === undefined ? undefined : defined({ error, errorName, errorStack }),
    )
  } catch (cause) {
    onOmitted(cause)
    const isTooLarge = cause instanceof MeshError && cause.code === 'PayloadTooLarge'
    return { ...reportOf(row, kind), omitted: isTooLarge ? 'too-large' : 'not-encodable' }
  }
}

/** Throttles a job's progress reports. While one report is unconfirmed, only the newest further report is kept. */
export class ProgressSender {
  readonly #send: (report: JobReport) => Promise<void>
  #sending: Promise<void> | undefined
  #next: { report: JobReport; readonly sent: Promise<void> } | undefined

  constructor(send: (report: JobReport) => Promise<void>) {
    this.#send = send
  }

  /** Sends or queues a progress report. Resolves when the cluster has confirmed this report or a later one. */
  add(report: JobReport): Promise<void> {
    if (this.#sending === undefined) return this.#start(report)
    const startNext = () => this.#start(this.#next!.report)
    this.#next ??= { report, sent: this.#sending.then(startNext) }
    this.#next.report = report
    return this.#next.sent
  }

  #start(report: JobReport): Promise<void> {
    this.#next = undefined
    const sent = this.#send(report)
    const end = () => {
      if (this.#next === undefined) this.#sending = undefined
    }
    this.#sending = sent.then(end, end)
    return sent
  }
}
