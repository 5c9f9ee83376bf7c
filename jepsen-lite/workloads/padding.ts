/**
 * Bodies that any consumer can verify by itself. A body has fields (its id, the size of its padding, and those of the
 * workload), a checksum of the fields, and padding. The padding is a pseudorandom stream that follows from the fields,
 * so bytes of another message or from another offset do not match it.
 */
import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { fields } from '../check/operations.ts'
import type { Json } from '../history.ts'
import type { Shape } from '../workload.ts'

type Fields = { readonly [key: string]: Json }

export const FORMS: readonly Shape['form'][] = ['text', 'bytes', 'binary']

export type Body = Uint8Array | { readonly [key: string]: Json | Uint8Array }

/** The result of checking a received message body for corruption. */
export interface Inspection {
  /** The id and the workload's fields. Empty if the body cannot be decoded. */
  readonly fields: Fields
  readonly shape: Shape
  /** The fields for the history: `size` if the body is large; `corrupt` and `difference` if it is wrong. */
  readonly findings: Fields
}

/** A body counts as large from this many bytes of padding on. */
export const LARGE_BYTES = 1024

/**
 * The padding sizes for workloads that do not set one. Most are small. The number of sizes has no common divisor with
 * the usual numbers of slots, so each slot uses all sizes.
 */
const SIZES = [0, 0, 30, 0, 200, 0, 2_000]
const NEWLINE = 0x0a

/**
 * A body with these fields. `shape` is any value with the fields of a Shape, such as that of an operation. By default
 * the form is `text`, and the size follows from the id.
 */
export function padded(own: Fields, shape: Json = null): Body {
  const { padding = SIZES[Number(own.id) % SIZES.length] ?? 0, form = 'text' } = fields(shape)
  const head = { ...own, size: Number(padding) }
  const checked = { ...head, checksum: checksumOf(head) }
  if (form === 'text') return { ...checked, padding: textOf(head) }
  if (form === 'bytes') return { ...checked, padding: bytesOf(head) }
  return Buffer.concat([Buffer.from(`${JSON.stringify(checked)}\n`), bytesOf(head)])
}

/** Verifies the body of a message. Never throws: a body that cannot be decoded is corrupt. */
export function inspect(message: { readonly body: unknown }): Inspection {
  try {
    const { body } = message
    const { padding, checksum, ...rest } = body instanceof Uint8Array ? partsOf(body) : fields(body as Json)
    const { size, ...own } = rest as Fields
    const form = body instanceof Uint8Array ? 'binary' : padding instanceof Uint8Array ? 'bytes' : 'text'
    // The size is trusted only after the checksum, since it decides how much memory the comparison takes.
    if (typeof size !== 'number' || checksum !== checksumOf(rest as Fields)) {
      return corrupt(own, 'its fields do not match their checksum')
    }
    const difference = differenceOf(padding, { ...own, size })
    const findings = { ...(size >= LARGE_BYTES && { size }), ...(difference && { corrupt: true, difference }) }
    return { fields: own, shape: { padding: size, form }, findings }
  } catch {
    return corrupt({}, 'it cannot be decoded')
  }
}

function corrupt(own: Fields, difference: string): Inspection {
  return { fields: own, shape: { padding: 0, form: 'text' }, findings: { corrupt: true, difference } }
}

/** Splits a binary body into its fields and its padding. Throws unless the body begins with a line of JSON. */
function partsOf(body: Uint8Array): Exclude<Body, Uint8Array> {
  const end = body.indexOf(NEWLINE)
  const line = Buffer.from(body.subarray(0, Math.max(end, 0))).toString()
  return { ...fields(JSON.parse(line) as Json), padding: body.subarray(end + 1) }
}

type Head = Fields & { readonly size: number }

/** Describes how the padding differs from the published one; undefined if it does not. */
function differenceOf(padding: unknown, head: Head): string | undefined {
  if (typeof padding !== 'string' && !(padding instanceof Uint8Array)) return 'its padding is missing'
  const [got, expected] =
    typeof padding === 'string' ? [Buffer.from(padding), Buffer.from(textOf(head))] : [padding, bytesOf(head)]
  if (expected.equals(got)) return undefined
  if (got.length !== head.size) return `its padding has ${got.length} bytes instead of ${head.size}`
  const differs = (byte: number, at: number) => byte !== got[at]
  return `its padding of ${head.size} bytes differs from offset ${expected.findIndex(differs)} to ${expected.findLastIndex(differs)}`
}

function checksumOf(head: Fields): number {
  return crc32(JSON.stringify(head))
}

function bytesOf(head: Head, length = head.size): Buffer {
  return createHash('shake128', { outputLength: length }).update(JSON.stringify(head)).digest()
}

function textOf(head: Head): string {
  return bytesOf(head, Math.ceil(head.size * 0.75))
    .toString('base64url')
    .slice(0, head.size)
}
