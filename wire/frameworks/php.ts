/** Turns the output of PHP's `serialize` into text for display. Laravel stores a job's arguments in that format. */

const DEPTH_MAX = 32
const decoder = new TextDecoder()

/**
 * Lists the properties of a serialized object, such as `user: "ann", copies: 2`, except those that match `omitted`. It
 * stops reading after about `charsMax` characters. Throws if the text is not a serialized object.
 */
export function phpPropertiesText(serialized: string, omitted: RegExp, charsMax: number): string {
  // The lengths in the format count bytes.
  const bytes = new TextEncoder().encode(serialized)
  let at = 0
  let chars = 0

  function until(delimiter: string): string {
    const end = bytes.indexOf(delimiter.charCodeAt(0), at)
    if (end < 0) throw new SyntaxError(`expected '${delimiter}'`)
    const text = decoder.decode(bytes.subarray(at, end))
    at = end + 1
    return text
  }

  function count(): number {
    const digits = until(':')
    if (!/^\d+$/.test(digits)) throw new SyntaxError('expected a length')
    return Number(digits)
  }

  /** Reads `3:"abc"` or `3:{abc}`, and then skips `after` characters. */
  function enclosed(after: number): string {
    const length = count()
    if (at + length + 2 > bytes.length) throw new SyntaxError('a string is cut short')
    const text = decoder.decode(bytes.subarray(at + 1, at + 1 + length))
    at += length + 2 + after
    return text
  }

  /** Reads `2:{…}`, the entries of an array or the properties of an object. */
  function members(depth: number): string {
    const [length, parts] = [count(), [] as string[]]
    at++
    for (let i = 0; i < length; i++) {
      if (chars > charsMax) return [...parts, '…'].join(', ')
      // The name of a private or protected property begins with its scope between two null characters.
      const name = value(depth + 1, (text) => text.slice(text.lastIndexOf('\0') + 1))
      const [before, isOmitted] = [chars, depth === 0 && omitted.test(name)]
      // An omitted property is read to its end, however long it is, since the next one begins there.
      if (isOmitted) chars = Number.NEGATIVE_INFINITY
      const text = value(depth + 1, JSON.stringify)
      if (isOmitted) chars = before
      else {
        parts.push(name === String(i) ? text : `${name}: ${text}`)
        chars = before + parts.at(-1)!.length + 2
      }
    }
    at++
    return parts.join(', ')
  }

  function value(depth: number, format: (text: string) => string): string {
    if (depth > DEPTH_MAX) throw new SyntaxError('the value is nested too deeply')
    const type = String.fromCharCode(bytes[at] ?? 0)
    at += 2
    if (type === 'N') return 'null'
    if (type === 'b') return String(until(';') === '1')
    if (type === 'i' || type === 'd') return until(';')
    if (type === 'r' || type === 'R') return `(reference ${until(';')})`
    if (type === 's') return format(enclosed(1))
    if (type === 'E') return enclosed(1).replace(':', '::')
    if (type === 'a') return `[${members(depth)}]`
    if (type !== 'O' && type !== 'C') throw new SyntaxError('unknown type')
    const name = enclosed(1).split('\\').at(-1)
    return `${name} {${type === 'O' ? members(depth) : enclosed(0)}}`
  }

  if (until(':') !== 'O') throw new SyntaxError('expected an object')
  enclosed(1)
  return members(0)
}
