/**
 * A marker is a key of the store `meshmq.links`. It says that a stream has a link from some cluster, and so must not get
 * the copies of other links from that cluster by its bindings (ADR 60). The machine looks markers up, so their form
 * belongs to its version.
 */
import { hashOf } from './hash.ts'

const PREFIX = 'meshmq.linked '
/** A longer name is replaced by its hash, so that the marker fits into a key. */
const NAME_CHARACTERS_MAX = 64

export function markerOf(cluster: string, stream: string): string {
  if (stream.length <= NAME_CHARACTERS_MAX) return `${PREFIX}${cluster} ${stream}`
  const codes = Array.from(stream, (character) => character.codePointAt(0)!)
  return `${PREFIX}${cluster} ${stream.length} ${hashOf(codes)}`
}

/**
 * The store key that serializes the links into one stream. A batch that depends on what the other links have copied
 * writes this key, on the condition that it is unchanged.
 */
export function turnOf(stream: string): string {
  return markerOf('turn', stream)
}

export function isMarker(key: string): boolean {
  return key.startsWith(PREFIX)
}

const DECISION_DIGITS = 4

/**
 * Encodes whether a bound stream that has its own link gets a copied message. The attribute `linkSource` is the source
 * cluster, a space, and one such decision for each of these streams. If it is only the cluster, none gets the message.
 */
export function decisionOf(stream: string, getsCopy: boolean): string {
  const hash = hashOf(Array.from(stream, (character) => character.codePointAt(0)!)) % 36 ** DECISION_DIGITS
  return (getsCopy ? '+' : '-') + hash.toString(36).padStart(DECISION_DIGITS, '0')
}

export function undecidedText(stream: string): string {
  return `the copy does not say whether the linked stream '${stream}' gets it`
}

/** Returns the name of the stream in an error message from `undecidedText`, or undefined for any other message. */
export function undecidedStreamIn(message: string): string | undefined {
  return /the copy does not say whether the linked stream '(.+)' gets it/.exec(message)?.[1]
}
