/**
 * Each copy has the property `via`, which lists the streams that the message has left. It is not a header, so consumers
 * see the publisher's headers unchanged.
 */
import { decodeMessage, type MessageProperties } from '../../wire/message/message.ts'
import { endOfLog, type LogPoint } from '../../wire/model/links/term-history.ts'
import type { EndState, StoredMessage } from './link-end.ts'

/** Where and when a message was stored before a link copied it. Runners of release 0.4.0 write no `place`. */
export type Hop = readonly [cluster: string, identity: string, termFirstMs: number, wallMs: number, place?: Place]
/** The message was confirmed at the point `readAt` of its cluster's log, or earlier. */
export type Place = readonly [stream: string, partition: number, offset: number, readAt: LogPoint]

export interface Decoded {
  readonly body: Uint8Array
  readonly properties: (MessageProperties & { readonly via?: unknown; readonly kafka?: unknown }) | undefined
  readonly hops: readonly Hop[]
}

export function hopOf({ partition, offset, row: { wallMs } }: StoredMessage, from: EndState): Hop {
  const term = from.terms.findLast(({ firstMs, lastMs }) => firstMs <= wallMs && wallMs <= lastMs) ?? from.terms[0]!
  const place: Place = [from.stream, partition, offset, endOfLog(from.terms)]
  return [from.cluster, from.identity, term.firstMs, Math.min(wallMs, term.lastMs), place]
}

/** Returns the error if the bytes are not a message. */
export function decode({ row }: StoredMessage): Decoded | Error {
  try {
    const { body, properties }: Omit<Decoded, 'hops'> = decodeMessage(row.message)
    return { body, properties, hops: Array.isArray(properties?.via) ? properties.via.filter(isHop) : [] }
  } catch (error) {
    return error as Error
  }
}

export function hopsIn(decoded: Decoded | Error): readonly Hop[] {
  return decoded instanceof Error ? [] : decoded.hops
}

/** Any publisher can set the property. */
function isHop(value: unknown): value is Hop {
  if (!Array.isArray(value)) return false
  const [cluster, identity, termFirstMs, wallMs, place] = value
  if (typeof cluster !== 'string' || typeof identity !== 'string') return false
  return [termFirstMs, wallMs].every(Number.isFinite) && (place === undefined || isPlace(place))
}

function isPlace(value: unknown): boolean {
  if (!Array.isArray(value)) return false
  const [stream, partition, offset, readAt] = value
  const isCount = (number: number) => Number.isSafeInteger(number) && number >= 0
  return typeof stream === 'string' && isCount(partition) && isCount(offset) && Array.isArray(readAt)
}
