/** Reads what a worker reports: the progress or result of a job, or the error of a job or a request. */
import { limits } from '../../../../wire/limits.ts'
import { decodeTyped } from '../../../../wire/message/content-type.ts'
import { parseWithBigInts } from '../../shared/json.ts'
import type { Properties } from '../codec/types.ts'
import { plainContentTypeOf } from './message.ts'

/** No error text keeps more characters than fit into this many bytes. */
const TEXT_BYTES_MAX = 16 * 1024

export interface ReportedError {
  readonly message: string
  readonly name: unknown
  readonly code: unknown
  readonly data: unknown
}

/**
 * Decodes a body by its content type. It stays bytes if it does not match that type, or is too large to be stored.
 * Only the value is kept, so it must have all digits of a 64-bit id.
 */
export function reportedValue(body: Uint8Array, contentType: string | undefined): unknown {
  if (contentType === undefined || body.length > limits.resultBytesMax) return body
  try {
    return decodeTyped(body, contentType, parseWithBigInts)
  } catch {
    return body
  }
}

/** The message is the body's text, or the field `message` of a body that is an object. */
export function reportedError(body: Uint8Array, properties: Properties): ReportedError {
  const data = reportedValue(new Uint8Array(body), plainContentTypeOf(properties))
  const given: unknown = typeof data === 'string' ? data : Object(data).message
  const text = typeof given === 'string' ? given : new TextDecoder().decode(body.subarray(0, TEXT_BYTES_MAX))
  const { 'x-error-name': name, 'x-error-code': code } = properties.headers ?? {}
  const message = text || 'the worker has reported an error'
  return { message, name, code: typeof code === 'bigint' ? Number(code) : code, data }
}
