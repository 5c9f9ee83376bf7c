/** Finds the error with which a streamed reply ends. Other parts are not decoded, since nearly all have no error. */
import { type ErrorDetails, readErrorDetails, type StreamPart } from '../../wire/frames/requests.ts'
import { readPlainValue } from '../../wire/values/value-reader.ts'

/** The sizes of MessagePack's numbers and array headers that take more than a byte, by their first byte. */
const SIZES: Readonly<Record<number, number>> = { 203: 9, 204: 2, 205: 3, 206: 5, 207: 9, 220: 3, 221: 5 }
/** The headers of the list of rows and of the row, and the row's two numbers. */
const TOKENS_BEFORE_END = 4
const [FALSE, TRUE] = [0xc2, 0xc3]

/** Any client may be the responder, so the bytes may be no part. */
export function errorOfPart(bytes: Uint8Array): readonly [error: string, details: ErrorDetails] | undefined {
  let at = 0
  for (let i = 0; i < TOKENS_BEFORE_END; i++) at += SIZES[bytes[at] ?? 0] ?? 1
  if (bytes[at] === FALSE || bytes[at] === TRUE) return undefined
  try {
    const [[, , end]] = readPlainValue(bytes) as [StreamPart]
    return Array.isArray(end) && typeof end[0] === 'string' ? [end[0], readErrorDetails(end[1])] : undefined
  } catch {
    return undefined
  }
}
