/**
 * Parses the regular expressions of policies. The syntax is that of PCRE, which RabbitMQ uses, without the features
 * that need backtracking. As in RabbitMQ, an expression matches the bytes of a name in UTF-8.
 *
 * The replicated machine reads this file, so the accepted syntax and the error texts belong to the machine version.
 */

/** A set of bytes, with one bit for each. */
export type ByteSet = bigint

export type Anchor = 'start' | 'end' | 'lineEnd' | 'boundary' | 'noBoundary'

export type RegexNode =
  | { readonly type: 'bytes'; readonly bytes: ByteSet }
  | { readonly type: 'anchor'; readonly anchor: Anchor }
  | { readonly type: 'sequence' | 'choice'; readonly items: readonly RegexNode[] }
  | { readonly type: 'repeat'; readonly item: RegexNode; readonly min: number; readonly max: number }
  | { readonly type: 'lookaround'; readonly item: RegexNode; readonly isAhead: boolean; readonly isNegated: boolean }

/** Thrown for an invalid or unsupported regular expression. The error message never quotes the expression. */
export class RegexError extends Error {}

const GROUP_DEPTH_MAX = 50
const ALL_BYTES = rangeOf(0, 255)

export const WORD_BYTES = setOf('09AZ__az')

const posixClasses = new Map([
  ['alnum', setOf('09AZaz')],
  ['alpha', setOf('AZaz')],
  ['digit', setOf('09')],
  ['lower', setOf('az')],
  ['punct', setOf('!/:@[`{~')],
  ['space', setOf('\t\r  ')],
  ['upper', setOf('AZ')],
  ['word', WORD_BYTES],
  ['xdigit', setOf('09AFaf')],
])
const escapedClasses = new Map(
  Object.entries({ d: 'digit', s: 'space', w: 'word' }).flatMap(([letter, name]): [string, ByteSet][] => [
    [letter, posixClasses.get(name)!],
    [letter.toUpperCase(), ALL_BYTES ^ posixClasses.get(name)!],
  ]),
)
const escapedBytes = new Map(Object.entries({ t: 9, n: 10, f: 12, r: 13 }))
const anchors = new Map<string, Anchor>([
  ['^', 'start'],
  ['\\A', 'start'],
  ['$', 'lineEnd'],
  ['\\Z', 'lineEnd'],
  ['\\z', 'end'],
  ['\\b', 'boundary'],
  ['\\B', 'noBoundary'],
])
const QUANTIFIER = /[*+?]|\{(\d+)(,(\d*))?\}/y

/** Throws RegexError. */
export function parseRegex(source: string): RegexNode {
  return new Parser(source).parse()
}

class Parser {
  /** The expression, with one character for each of its bytes. */
  readonly #text: string
  readonly #ignoresCase: boolean
  #at = 0

  constructor(source: string) {
    this.#text = String.fromCharCode(...new TextEncoder().encode(source))
    this.#ignoresCase = this.#take(/\(\?i\)/y) !== undefined
  }

  parse(): RegexNode {
    const node = this.#choice(0)
    if (this.#at < this.#text.length) throw new RegexError('a ) closes no group')
    return node
  }

  #choice(depth: number): RegexNode {
    if (depth > GROUP_DEPTH_MAX) throw new RegexError(`groups are nested more than ${GROUP_DEPTH_MAX} deep`)
    const alternatives: RegexNode[] = []
    do {
      const items: RegexNode[] = []
      while (!'|)'.includes(this.#text[this.#at] ?? ')'))
        items.push(this.#anchor() ?? this.#repeated(this.#atom(depth)))
      alternatives.push({ type: 'sequence', items })
    } while (this.#take(/\|/y))
    return alternatives.length === 1 ? alternatives[0]! : { type: 'choice', items: alternatives }
  }

  #anchor(): RegexNode | undefined {
    const match = this.#take(/[$^]|\\[ABZbz]/y)
    return match && { type: 'anchor', anchor: anchors.get(match[0])! }
  }

  #repeated(item: RegexNode): RegexNode {
    const match = this.#take(QUANTIFIER)
    if (match === undefined) return item
    // A lazy quantifier such as `*?` is treated like a greedy quantifier, since both match the same names.
    this.#take(/\?/y)
    if (this.#take(QUANTIFIER)) throw new RegexError('possessive and repeated quantifiers are not supported')
    const [symbol, from, comma, to] = match
    const min = from === undefined ? Number(symbol === '+') : Number(from)
    const isOpen = from === undefined ? symbol !== '?' : to === ''
    const max = isOpen ? Number.POSITIVE_INFINITY : Number(comma === undefined ? (from ?? 1) : to)
    if (max < min) throw new RegexError('the numbers of a quantifier are out of order')
    return { type: 'repeat', item, min, max }
  }

  #atom(depth: number): RegexNode {
    if (this.#take(QUANTIFIER)) throw new RegexError('a quantifier follows nothing that can be repeated')
    // Reject `{,5}`, since versions of PCRE disagree on whether it is a quantifier or literal text.
    if (this.#take(/\{,\d+\}/y)) throw new RegexError('a quantifier lacks its minimum')
    if (this.#take(/\(/y)) return this.#group(depth + 1)
    if (this.#take(/\[/y)) return { type: 'bytes', bytes: this.#class() }
    if (this.#take(/\./y)) return { type: 'bytes', bytes: ALL_BYTES ^ setOf('\n\n') }
    const item = this.#item()
    return { type: 'bytes', bytes: this.#withBothCases(typeof item === 'number' ? rangeOf(item, item) : item) }
  }

  #group(depth: number): RegexNode {
    const [, behind, sign] = this.#take(/\?(<?)([=!])/y) ?? []
    if (sign === undefined && !this.#take(/\?:|\?P?<[A-Za-z_]\w*>|(?![?*])/y)) {
      throw new RegexError('only plain, named and lookaround groups are supported, and (?i) at the start')
    }
    const item = this.#choice(depth)
    if (!this.#take(/\)/y)) throw new RegexError('a group is not closed')
    return sign === undefined ? item : { type: 'lookaround', item, isAhead: behind === '', isNegated: sign === '!' }
  }

  #class(): ByteSet {
    const isNegated = this.#take(/\^/y) !== undefined
    let bytes = 0n
    // A `]` at the start of a character class, as in `[]a]`, is a literal character.
    do {
      const first = this.#classItem()
      const last = this.#take(/-(?!\])/y) ? this.#classItem() : undefined
      if (last === undefined) bytes |= typeof first === 'number' ? rangeOf(first, first) : first
      else if (typeof first === 'number' && typeof last === 'number' && first <= last) bytes |= rangeOf(first, last)
      else throw new RegexError('a range in a character class is invalid')
    } while (!this.#take(/\]/y))
    return isNegated ? ALL_BYTES ^ this.#withBothCases(bytes) : this.#withBothCases(bytes)
  }

  #classItem(): number | ByteSet {
    if (this.#at === this.#text.length) throw new RegexError('a character class is not closed')
    const name = this.#take(/\[:(\^?[a-z]+):\]/y)?.[1]
    const item = name === undefined ? this.#item() : posixClasses.get(name)
    if (item === undefined) throw new RegexError(`the POSIX classes are ${[...posixClasses.keys()].join(', ')}`)
    return item
  }

  /** Reads one byte, which may be escaped, or an escaped class such as `\d`. */
  #item(): number | ByteSet {
    if (!this.#take(/\\/y)) return this.#text.charCodeAt(this.#at++)
    const digits = this.#take(/x([\dA-Fa-f]{2})/y)?.[1]
    if (digits !== undefined) return Number.parseInt(digits, 16)
    const char = this.#text[this.#at++]
    if (char === undefined) throw new RegexError('a backslash is at the end')
    const item = /[\dA-Za-z]/.test(char) ? (escapedClasses.get(char) ?? escapedBytes.get(char)) : char.charCodeAt(0)
    if (item !== undefined) return item
    throw new RegexError(/\d/.test(char) ? 'backreferences are not supported' : `\\${char} is not supported`)
  }

  #withBothCases(bytes: ByteSet): ByteSet {
    if (!this.#ignoresCase) return bytes
    return bytes | ((bytes & posixClasses.get('upper')!) << 32n) | ((bytes & posixClasses.get('lower')!) >> 32n)
  }

  /** Consumes the token if it is next. `token` must have the sticky flag. */
  #take(token: RegExp): RegExpExecArray | undefined {
    token.lastIndex = this.#at
    const match = token.exec(this.#text) ?? undefined
    if (match !== undefined) this.#at = token.lastIndex
    return match
  }
}

function rangeOf(first: number, last: number): ByteSet {
  return (1n << BigInt(last + 1)) - (1n << BigInt(first))
}

/** Builds a set of ASCII characters from pairs of first and last character. For example, '09az' means `[0-9a-z]`. */
function setOf(ranges: string): ByteSet {
  let bytes = 0n
  for (let i = 0; i < ranges.length; i += 2) bytes |= rangeOf(ranges.charCodeAt(i), ranges.charCodeAt(i + 1))
  return bytes
}
