/**
 * A marker records that a stream is the destination of a link from a given cluster. It is a key in the store
 * `meshmq.links`. If another link copies a message from the same cluster, bindings must not route that copy to the
 * marked stream (ADR 54). The state machine reads markers, so a change of their format needs a new machine version.
 */
import { hashOf } from './hash.ts'

const PREFIX = 'meshmq.linked '
/** The longest stream name in a marker key. A longer name is replaced by its hash, to fit the key's size limit. */
const NAME_CHARACTERS_MAX = 64

export function markerOf(cluster: string, stream: string): string {
  if (stream.length <= NAME_CHARACTERS_MAX) return `${PREFIX}${cluster} ${stream}`
  const codes = Array.from(stream, (character) => character.codePointAt(0)!)
  return `${PREFIX}${cluster} ${stream.length} ${hashOf(codes)}`
}

/**
 * Returns the store key that acts as an optimistic lock for all links into this stream. Some batches depend on what the
 * other links have copied. Such a batch also writes this key, and fails if another link has changed the key first.
 */
export function turnOf(stream: string): string {
  return markerOf('turn', stream)
}

export function isMarker(key: string): boolean {
  return key.startsWith(PREFIX)
}

const DECISION_DIGITS = 4

/**
 * Encodes whether `stream` gets a message that a link has copied, as `+` or `-` and a hash of the stream's name. This
 * decision is needed for each bound stream that is the destination of a link of its own.
 *
 * The message attribute `linkSource` has the source cluster, a space, and these decisions. If the attribute has only
 * the cluster, none of those streams gets the message.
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
