/**
 * Refused publish frames. A leader proposes one in place of a publish frame that the cluster cannot store now. The
 * sequences of the messages are used up, their bodies never reach the log, and each message gets the frame's error
 * code, such as DiskFull, as its outcome.
 *
 *     header | u8 code
 *
 * The header is that of the publish frame, except for kind, version, length and `tableBytes`, which only says whether
 * the frame was atomic. Only a leader creates such frames.
 */
import {
  FrameKind,
  LOG_FRAME_VERSION,
  LOG_HEADER_BYTES,
  type LogHeader,
  logHeader,
  readFrameStamp,
  viewOf,
  writeLogHeader,
} from '../frame.ts'
import { limits } from '../limits.ts'
import { ATOMIC_BIT, publishHeader } from './publish-header.ts'

const FRAME_BYTES = LOG_HEADER_BYTES + 1

/** The reasons for refusing a publish, by number. Never renumber: log frames are on disk. */
const codeNumbers = { DiskFull: 1 } as const
export type RefusedPublishCode = keyof typeof codeNumbers
const codes: ReadonlyMap<number, RefusedPublishCode> = new Map(
  Object.entries(codeNumbers).map(([code, number]) => [number, code as RefusedPublishCode]),
)

/** Only the header of `frame` is read, and it must be complete. */
export function refusePublishFrame(frame: Uint8Array, code: RefusedPublishCode): Uint8Array {
  const view = viewOf(frame)
  const header: LogHeader = {
    kind: FrameKind.refusedPublish,
    ...readFrameStamp(view, 0),
    count: logHeader.count(view, 0),
    tableBytes: publishHeader.isAtomic(view, 0) ? ATOMIC_BIT : 0,
  }
  const refused = new Uint8Array(FRAME_BYTES)
  writeLogHeader(viewOf(refused), 0, header, FRAME_BYTES)
  refused[LOG_HEADER_BYTES] = codeNumbers[code]
  return refused
}

export interface RefusedPublish {
  readonly count: number
  readonly code: RefusedPublishCode
  /** True if the refused frame was atomic, so all its messages get one outcome together. */
  readonly isTransaction: boolean
}

/**
 * Returns how many messages are refused, and why. Undefined if the frame of `length` bytes at `at` is malformed. Never
 * throws. Machine version 3 has no transactions, and version 4 no batches.
 */
export function readRefusedPublishFrame(
  view: DataView,
  at: number,
  length: number,
  isFirstVersion = false,
  hasBatches = false,
): RefusedPublish | undefined {
  if (length !== FRAME_BYTES || at + length > view.byteLength) return undefined
  if (logHeader.version(view, at) !== LOG_FRAME_VERSION || logHeader.length(view, at) !== length) return undefined
  const count = logHeader.count(view, at)
  const code = codes.get(view.getUint8(at + LOG_HEADER_BYTES))
  const tableBytes = logHeader.tableBytes(view, at)
  const isTransaction = tableBytes === ATOMIC_BIT && !isFirstVersion
  const countMax = isTransaction && hasBatches ? limits.batchRecordsMax : limits.frameMessagesMax
  if (code === undefined || count === 0 || count > countMax) return undefined
  return tableBytes === 0 || isTransaction ? { count, code, isTransaction } : undefined
}
