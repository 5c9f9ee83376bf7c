/**
 * Reads and builds *hops*. A hop records a stream from which a link has copied a message. Each copy lists its hops in
 * the message property `via`. That is not a header, so consumers see the publisher's headers unchanged.
 */
import { isCount } from '../../wire/guards.ts'
import { historyOf } from '../../wire/message/dead-letter-history.ts'
import { decodeMessage, type MessageProperties } from '../../wire/message/message.ts'
import { endOfLog, type LogPoint } from '../../wire/model/links/term-history.ts'
import type { EndState, StoredMessage } from './link-end.ts'

/**
 * Where and when a message was stored before a link copied it, and how often it had been dead-lettered. Copies of
 * release 0.4.0 have neither `place` nor `deaths`.
 */
export type Hop = readonly [
  cluster: string,
  identity: string,
  termFirstMs: number,
  wallMs: number,
  place?: Place,
  deaths?: number,
]
/**
 * The position of a message in a link's source stream. `readAt` is a point in the source's Raft log at which the
 * message was already confirmed. `into` is the id of the link's destination stream. `id` is the message's id, which is
 * the same in all streams that have the message, even after a restore.
 */
export type Place = readonly [
  stream: string,
  partition: number,
  offset: number,
  readAt: LogPoint,
  into?: number,
  id?: readonly [session: number, sequence: number],
]

export interface Decoded {
  readonly body: Uint8Array
  readonly properties: (MessageProperties & { readonly via?: unknown; readonly kafka?: unknown }) | undefined
  readonly hops: readonly Hop[]
}

export function hopOf({ partition, offset, row }: StoredMessage, from: EndState, into = 0): Hop {
  const { wallMs, session, sequence } = row
  const term = from.terms.findLast(({ firstMs, lastMs }) => firstMs <= wallMs && wallMs <= lastMs) ?? from.terms[0]!
  const deaths = deathsOf(row.message)
  const at = [from.stream, partition, offset, endOfLog(from.terms), into] as const
  // Omit the message id where it is not unique: a dead letter has the id of its original, and tombstones that the
  // cluster generates have no publisher's session.
  const place: Place = deaths > 0 || session === 0 ? at : [...at, [session, sequence]]
  return [from.cluster, from.identity, term.firstMs, Math.min(wallMs, term.lastMs), place, deaths]
}

/** Decodes a stored message, and lists the streams that links have copied it from. */
export function decode({ row }: StoredMessage): Decoded | Error {
  try {
    const { body, properties }: Omit<Decoded, 'hops'> = decodeMessage(row.message)
    const hops = Array.isArray(properties?.via) ? properties.via.filter(isHop) : []
    // A message that was dead-lettered after a link copied it counts as a new message, which no link has copied yet.
    const deaths = hops.at(-1)?.[5]
    return { body, properties, hops: deaths === undefined || deaths === deathsOf(row.message) ? hops : [] }
  } catch (error) {
    return error as Error
  }
}

export function hopsIn(decoded: Decoded | Error): readonly Hop[] {
  return decoded instanceof Error ? [] : decoded.hops
}

function deathsOf(message: Uint8Array): number {
  return historyOf(message)?.deaths.reduce((sum, { count }) => sum + count, 0) ?? 0
}

/** Validates an item of the message property `via`. Links write that property, but any publisher could set it too. */
function isHop(value: unknown): value is Hop {
  if (!Array.isArray(value)) return false
  const [cluster, identity, termFirstMs, wallMs, place] = value
  if (typeof cluster !== 'string' || typeof identity !== 'string') return false
  return [termFirstMs, wallMs].every(Number.isFinite) && (place === undefined || isPlace(place))
}

function isPlace(value: unknown): boolean {
  if (!Array.isArray(value)) return false
  const [stream, partition, offset, readAt, , id = [0, 0]] = value
  if (!Array.isArray(id) || !Number.isFinite(id[0]) || !isCount(id[1])) return false
  return typeof stream === 'string' && isCount(partition) && isCount(offset) && Array.isArray(readAt)
}
