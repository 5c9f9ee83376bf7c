/** The first frame of a client. All of it is checked before the gateway acts on it. */

import * as z from 'zod'
import { MeshError } from '../../wire/errors.ts'
import { FrameKind, PROTOCOL_VERSION } from '../../wire/frame.ts'
import { decodeSessionFrame, type HeldDeliveries, type Hello } from '../../wire/frames/session.ts'
import { isCount } from '../../wire/guards.ts'
import { limits } from '../../wire/limits.ts'
import { PREVIOUS_RELEASE, RELEASE } from '../../wire/release.ts'
import type { Credentials } from '../auth/access.ts'

/**
 * A reconnecting client lists in its hello the deliveries that it still holds, as ranges of delivery numbers. This is
 * the maximum number of ranges for all its consumers together.
 */
const HELD_RANGES_MAX = 65_536

const hello = z.object({
  name: z.string().max(limits.nameBytesMax).optional(),
  session: z.int().nonnegative().optional(),
  connection: z.int().nonnegative(),
  release: z.string(),
})

/** The validated fields of a client's first frame (the hello), without the credentials. */
export type CheckedHello = Omit<Hello, keyof Credentials>

/** A client's first frame (the hello), of which only the versions are validated so far. */
export interface UncheckedHello {
  readonly credentials: Credentials
  /** Throws MeshError Protocol if a field is invalid. */
  readonly read: () => CheckedHello
}

/**
 * Reads the version and the credentials of a hello. Throws MeshError Protocol or UnsupportedVersion. The caller checks
 * the credentials before it calls `read`, so an unauthenticated client cannot make the node validate long lists.
 */
export function readHello(frame: Uint8Array): UncheckedHello {
  if (frame[0] !== FrameKind.hello) throw new MeshError('Protocol', 'the first frame must be hello')
  const fields = decodeMap(frame)
  if (fields.version !== PROTOCOL_VERSION) {
    if (typeof fields.version !== 'number') throw new MeshError('Protocol', 'hello has no version')
    throw new MeshError(
      'UnsupportedVersion',
      `the client uses protocol version ${fields.version}, this node version ${PROTOCOL_VERSION}`,
    )
  }
  if (!isServed(fields)) {
    throw new MeshError(
      'UnsupportedVersion',
      `this node of ${RELEASE} serves no SDK or CLI older than ${PREVIOUS_RELEASE}: install meshmq ${PREVIOUS_RELEASE} or ${RELEASE} there`,
    )
  }
  const textOf = (field: keyof Credentials) => (typeof fields[field] === 'string' ? fields[field] : undefined)
  const credentials = {
    token: textOf('token'),
    user: textOf('user'),
    password: textOf('password'),
    ticket: textOf('ticket'),
  }
  return { credentials, read: () => readRest(fields) }
}

function isServed({ release }: Record<string, unknown>): boolean {
  if (typeof release !== 'string') return false
  const [major, minor] = release.split('.', 2).map(Number)
  const [majorMin, minorMin] = PREVIOUS_RELEASE.split('.').map(Number)
  return major! > majorMin! || (major === majorMin && minor! >= minorMin!)
}

function readRest(fields: Record<string, unknown>): CheckedHello {
  const parsed = hello.safeParse(fields)
  const issue = parsed.error?.issues[0]
  if (issue !== undefined) throw new MeshError('Protocol', `hello: ${issue.path.join('.')}: ${issue.message}`)
  return { version: PROTOCOL_VERSION, ...parsed.data, held: readHeld(fields.held) } as CheckedHello
}

function decodeMap(frame: Uint8Array): Record<string, unknown> {
  let fields: unknown
  try {
    fields = decodeSessionFrame(frame)
  } catch (error) {
    throw new MeshError('Protocol', 'hello is not valid MessagePack', { cause: error })
  }
  if (typeof fields !== 'object' || fields === null) throw new MeshError('Protocol', 'hello is not a map')
  return fields as Record<string, unknown>
}

/** Uses no zod schema, because the list may be long. */
function readHeld(value: unknown): HeldDeliveries[] {
  if (value === undefined) return []
  if (!Array.isArray(value) || value.length > limits.consumersPerSessionMax) throw heldProblem()
  let ranges = 0
  for (const item of value as readonly Partial<HeldDeliveries>[]) {
    if (typeof item !== 'object' || item === null || !isCount(item.consumer) || !Array.isArray(item.runs)) {
      throw heldProblem()
    }
    ranges += item.runs.length
    if (ranges > HELD_RANGES_MAX || !item.runs.every(isRange)) throw heldProblem()
  }
  return value as HeldDeliveries[]
}

function heldProblem(): MeshError {
  return new MeshError('Protocol', 'hello: the held deliveries are invalid or too many')
}

function isRange(range: unknown): boolean {
  return Array.isArray(range) && range.length === 2 && isCount(range[0]) && isCount(range[1]) && range[1] > 0
}
