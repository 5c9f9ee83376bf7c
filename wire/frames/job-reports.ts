/**
 * A job report tells the cluster a job's progress, return value or error. If a queue has the setting `results`, its
 * consumers append reports to their settle frames. Each report belongs to one item of the frame, and has the message id
 * of that item's delivery. The state machine does not decode a report's value, but records its location.
 *
 *     (u16 item | u8 kind | u8 omission | u32 length | f64 session | f64 sequence | value)*
 *
 * Reports are sorted by their item numbers, which start at 0. Reports exist since machine version 5.
 */
import { type Omission, omissions } from '../model/job.ts'

const HEAD_BYTES = 24

/** What a job report says about its job. Never renumber the kinds: log frames are on disk. */
export const ReportKind = {
  /** A handler has got the message. The report has no value. */
  started: 1,
  progress: 2,
  /** The handler's return value. It becomes the job's result if the delivery is acknowledged. */
  value: 3,
  /** The handler's error. It becomes the job's result if the delivery is rejected, or was the last attempt. */
  error: 4,
} as const
export type ReportKind = (typeof ReportKind)[keyof typeof ReportKind]

export interface JobReport {
  readonly kind: ReportKind
  /** The publisher's session and sequence, which make up the id of the message. */
  readonly session: number
  readonly sequence: number
  /** The job's progress, return value or error, encoded by wire/message/message.ts. Empty if the report has none. */
  readonly value: Uint8Array
  readonly omitted?: Omission | undefined
}

/** The job reports of a settle frame, by the index of the item that each belongs to, in ascending order. */
export type JobReports = ReadonlyMap<number, JobReport>

export function reportBytes({ value }: JobReport): number {
  return HEAD_BYTES + value.length
}

export function reportsBytes(reports: JobReports): number {
  let bytes = 0
  for (const report of reports.values()) bytes += reportBytes(report)
  return bytes
}

export function writeReports(frame: Uint8Array, view: DataView, start: number, reports: JobReports): void {
  let at = start
  for (const [item, { kind, omitted, value, session, sequence }] of reports) {
    view.setUint16(at, item, true)
    view.setUint8(at + 2, kind)
    view.setUint8(at + 3, omitted === undefined ? 0 : omissions.indexOf(omitted) + 1)
    view.setUint32(at + 4, value.length, true)
    view.setFloat64(at + 8, session, true)
    view.setFloat64(at + 16, sequence, true)
    frame.set(value, at + HEAD_BYTES)
    at += HEAD_BYTES + value.length
  }
}

/**
 * Reads the reports from `start` to `end`. Their values are views, and their kinds and ids are not checked. Returns
 * undefined if they are malformed. Never throws.
 */
export function readReports(view: DataView, start: number, end: number): JobReports | undefined {
  const reports = new Map<number, JobReport>()
  for (let at = start, last = -1; at < end;) {
    if (at + HEAD_BYTES > end) return undefined
    const item = view.getUint16(at, true)
    const length = view.getUint32(at + 4, true)
    if (item <= last || at + HEAD_BYTES + length > end) return undefined
    reports.set(item, {
      kind: view.getUint8(at + 2) as ReportKind,
      session: view.getFloat64(at + 8, true),
      sequence: view.getFloat64(at + 16, true),
      value: new Uint8Array(view.buffer, view.byteOffset + at + HEAD_BYTES, length),
      omitted: omissions[view.getUint8(at + 3) - 1],
    })
    last = item
    at += HEAD_BYTES + length
  }
  return reports
}
