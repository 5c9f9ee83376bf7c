/**
 * The errors of handlers in a settle frame or a transaction. Items refer to an error by its number, from 1 on. The
 * machine does not read errors, but records their location.
 *
 *     (u16 length | message in UTF-8 | 0xff name | 0xff stack)*
 *
 * Name and stack are optional, and exist since machine version 5. No UTF-8 contains the byte 0xff.
 */
import type { HandlerError } from '../model/delivery.ts'
import { truncate } from '../values/truncate.ts'

export type { HandlerError }

/** The maximum lengths of an error's name and stack, in characters. Longer ones are truncated. */
const ERROR_NAME_CHARS_MAX = 128
export const ERROR_STACK_CHARS_MAX = 4_096

const SEPARATOR = 0xff
const LENGTH_BYTES = 2
const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

/** An upper bound of the bytes that a handler's error adds to the error table of a frame. */
export function errorBytesMax({ error, errorName = '', errorStack = '' }: HandlerError): number {
  if (error === undefined) return 0
  const details = Math.min(errorName.length, ERROR_NAME_CHARS_MAX) + Math.min(errorStack.length, ERROR_STACK_CHARS_MAX)
  return LENGTH_BYTES + 3 * (error.length + details) + (details === 0 ? 0 : 2)
}

export class ErrorTable {
  readonly #numbers = new Map<string, number>()
  readonly #errors: Uint8Array[][] = []
  size = 0

  /** Adds the error unless it is already in the table. Returns its 1-based position, or 0 if no error is given. */
  add({ error, errorName = '', errorStack = '' }: HandlerError): number {
    if (error === undefined) return 0
    const hasDetails = errorName !== '' || errorStack !== ''
    const texts = hasDetails
      ? [error, truncate(errorName, ERROR_NAME_CHARS_MAX), truncate(errorStack, ERROR_STACK_CHARS_MAX)]
      : [error]
    const key = JSON.stringify(texts)
    const known = this.#numbers.get(key)
    if (known !== undefined) return known
    const parts = texts.map((text) => encoder.encode(text))
    this.size += LENGTH_BYTES + lengthOf(parts)
    this.#numbers.set(key, this.#errors.push(parts))
    return this.#errors.length
  }

  write(frame: Uint8Array, view: DataView, start: number): void {
    let at = start
    for (const parts of this.#errors) {
      view.setUint16(at, lengthOf(parts), true)
      at += LENGTH_BYTES
      for (const [i, part] of parts.entries()) {
        if (i > 0) frame[at++] = SEPARATOR
        frame.set(part, at)
        at += part.length
      }
    }
  }
}

function lengthOf(parts: readonly Uint8Array[]): number {
  return parts.reduce((sum, { length }) => sum + length, parts.length - 1)
}

/** Looks up error `number` in the error table between `start` and `end`. Undefined if missing. Never throws. */
export function readError(
  bytes: Uint8Array,
  view: DataView,
  start: number,
  end: number,
  number: number,
): HandlerError | undefined {
  for (let i = 1, at = start; at + LENGTH_BYTES <= end; i++) {
    const first = at + LENGTH_BYTES
    at = first + view.getUint16(at, true)
    if (at > end) return undefined
    if (i === number) return decodeError(bytes.subarray(first, at))
  }
  return undefined
}

function decodeError(bytes: Uint8Array): HandlerError {
  const nameAt = bytes.indexOf(SEPARATOR) + 1
  const stackAt = nameAt === 0 ? 0 : bytes.indexOf(SEPARATOR, nameAt) + 1
  if (stackAt === 0) return { error: decoder.decode(bytes) }
  const errorName = truncate(decoder.decode(bytes.subarray(nameAt, stackAt - 1)), ERROR_NAME_CHARS_MAX)
  const errorStack = truncate(decoder.decode(bytes.subarray(stackAt)), ERROR_STACK_CHARS_MAX)
  return {
    error: decoder.decode(bytes.subarray(0, nameAt - 1)),
    ...(errorName !== '' && { errorName }),
    ...(errorStack !== '' && { errorStack }),
  }
}
