/**
 * The properties of a message must fit into one frame (AMQP 0-9-1, 4.2.3), and a consumer may have smaller frames than
 * the publisher. Such a consumer gets the message without its largest headers, and two added headers list the omitted
 * ones. The stored message is unchanged.
 */
import { editHeaders, headerSizes } from './properties.ts'

/** The header that tells a worker who has sent a request. It is omitted last, or a caller could push it out. */
export const CALLER_HEADER = 'x-caller'

/**
 * The size limit for the header `x-omitted-headers`, which lists the names of omitted headers. The limit ensures that
 * this header and all non-header properties fit into the smallest frame that a client may negotiate.
 */
const NAMES_BYTES_MAX = 900
/** The bytes that each name in the header `x-omitted-headers` takes for its type tag and its length. */
const NAME_OVERHEAD_BYTES = 5
/** The size of the headers `x-omitted-headers` and `x-omitted-header-count` without the listed names, rounded up. */
const NOTICE_BYTES = 64

/** Returns the encoded properties, reduced to at most `bytesMax` bytes by omitting the largest headers. */
export function fitHeaders(properties: Uint8Array, bytesMax: number): Uint8Array {
  if (properties.length <= bytesMax) return properties
  const omitted: Record<string, undefined> = Object.create(null)
  const names: string[] = []
  let count = 0
  let namesBytes = 0
  let keptBytes = properties.length
  const rankOf = ([name, size]: readonly [string, number]) => (name === CALLER_HEADER ? 0 : size)
  for (const [name, size] of [...headerSizes(properties)].sort((a, b) => rankOf(b) - rankOf(a))) {
    if (keptBytes + NOTICE_BYTES + namesBytes <= bytesMax) break
    omitted[name] = undefined
    count++
    keptBytes -= size
    const nameBytes = NAME_OVERHEAD_BYTES + Buffer.byteLength(name)
    if (namesBytes + nameBytes > NAMES_BYTES_MAX) continue
    names.push(name)
    namesBytes += nameBytes
  }
  return editHeaders(properties, { ...omitted, 'x-omitted-headers': names, 'x-omitted-header-count': count })
}
