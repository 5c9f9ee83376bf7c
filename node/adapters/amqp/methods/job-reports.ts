/**
 * A worker reports on a job by a publish to `amq.job.TAG`, with the tag of an unsettled delivery of the same channel.
 * Progress is sent at once. A result or an error is kept here, and goes to the cluster with the job's settlement.
 */
import { type ForwardedDelivery, type Settlement, truncatedError } from '../../../../client/raw/index.ts'
import { SettleOutcome } from '../../../../wire/frames/settle.ts'
import { limits } from '../../../../wire/limits.ts'
import type { MemoryBudget } from '../../../base/memory-budget.ts'
import { AmqpError } from '../codec/errors.ts'
import { plainContentTypeOf } from '../mapping/message.ts'
import { reportedError, reportedValue } from '../mapping/reported.ts'
import type { Publication } from './publisher.ts'

/** The estimated memory of a kept report in addition to its body or text, bytes. */
const REPORT_OVERHEAD_BYTES = 512

type Report = { readonly bytes: number } & (
  | { readonly body: Uint8Array; readonly contentType: string | undefined }
  | { readonly error: string; readonly errorName?: string }
)

export class JobReports {
  readonly #budget: MemoryBudget
  readonly #kept = new Map<object, Report>()

  /** `budget` is shared by all channels of the connection, and by their transactions. */
  constructor(budget: MemoryBudget) {
    this.#budget = budget
  }

  /** Resolves when the cluster has this report or a later one, or the job is lost. Throws if the report is too large. */
  progress(job: ForwardedDelivery, { content, properties }: Publication): Promise<void> | undefined {
    return job.progress(reportedValue(content.body, plainContentTypeOf(properties)))?.catch(() => {})
  }

  /** Keeps a result or an error, in place of an earlier one. Throws AmqpError 406 at the connection's memory budget. */
  keep(job: ForwardedDelivery, publication: Publication): void {
    const report = reportOf(publication)
    this.forget(job)
    // A transaction may commit a report after `recover` has settled its job. Nothing would forget that report.
    if (!job.isOpen) return
    // The SDK drops such a result too. An error also goes into the job's dead-letter record.
    if ('body' in report && job.row.keepsResults !== true) return
    if (!this.#budget.fits(report.bytes)) {
      const limit = `${this.#budget.bytesMax} bytes`
      throw new AmqpError(406, `the results of this connection's unsettled jobs have more than ${limit}: settle them`)
    }
    this.#budget.add(report.bytes)
    this.#kept.set(job, report)
  }

  has(job: object): boolean {
    return this.#kept.has(job)
  }

  hasError(job: object): boolean {
    const report = this.#kept.get(job)
    return report !== undefined && 'error' in report
  }

  /** Adds the job's report to its settlement. RPC servers acknowledge after an error too, but the job has still failed. */
  complete(job: object, settlement: Settlement): Settlement {
    const report = this.#kept.get(job)
    if (report === undefined) return settlement
    const isAck = settlement.outcome === SettleOutcome.accepted
    if ('body' in report)
      return isAck ? { ...settlement, result: reportedValue(report.body, report.contentType) } : settlement
    const { bytes: _, ...error } = report
    return { ...settlement, ...error, outcome: isAck ? SettleOutcome.rejected : settlement.outcome }
  }

  forget(job: object): void {
    const report = this.#kept.get(job)
    if (report === undefined) return
    this.#kept.delete(job)
    this.#budget.add(-report.bytes)
  }
}

function reportOf({ content, properties }: Publication): Report {
  if (properties.type === 'error') {
    const reported = reportedError(content.body, properties)
    const error = truncatedError(reported)
    const name = typeof reported.name === 'string' ? truncatedError(reported.name) : ''
    return { error, ...(name && { errorName: name }), bytes: REPORT_OVERHEAD_BYTES + 2 * (error.length + name.length) }
  }
  // One byte over the limit is enough for the job to end without its result, as `too-large`.
  const body = new Uint8Array(content.body.subarray(0, limits.resultBytesMax + 1))
  return { body, contentType: plainContentTypeOf(properties), bytes: REPORT_OVERHEAD_BYTES + body.length }
}
