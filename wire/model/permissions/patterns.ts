/** Compares the patterns of permissions with names and with each other. The state machine depends on the results. */

import { encodeWord } from './principal.ts'

/**
 * A pattern of `read`, `write` or `configure` may be restricted to one kind of object, as in `#stream:shop-*`. Kafka's
 * ACLs need that (ADR 47). `group` is a Kafka group, and `new-stream` allows only the creation of a stream.
 */
export const objectKinds = ['stream', 'group', 'new-stream'] as const
export type ObjectKind = (typeof objectKinds)[number]

/** Begins a pattern for some keys of one stream or store, as in `#key:carts/{{sub}}`. Since machine version 11. */
const KEY_PATTERN_START = '#key:'

/** Whether a valid pattern names a kind of object, as `#stream:shop` does. In other patterns, `#` is a whole word. */
export function hasKind(pattern: string): boolean {
  return pattern[0] === '#' && pattern.length > 1 && pattern[1] !== '.'
}

/** For a pattern of keys, `names` is a pattern for the results of `keyName`. */
export function splitKind(pattern: string): readonly [kind: ObjectKind | 'key' | undefined, names: string] {
  if (isKeyPattern(pattern)) return ['key', keyName(...splitKeyPattern(pattern))]
  const kind = objectKinds.find((each) => pattern.startsWith(`#${each}:`))
  return [kind, kind === undefined ? pattern : pattern.slice(kind.length + 2)]
}

export function withKind(kind: ObjectKind, names: string): string {
  return `#${kind}:${names}`
}

export function isKeyPattern(pattern: string): boolean {
  return pattern.startsWith(KEY_PATTERN_START)
}

/** The first slash ends the name of the stream. Without a slash, `keys` is empty. */
export function splitKeyPattern(pattern: string): readonly [stream: string, keys: string] {
  const [stream, ...keys] = pattern.slice(KEY_PATTERN_START.length).split('/')
  return [stream!, keys.join('/')]
}

/** The text with which all patterns for keys of this stream begin. No pattern has it if the name has a slash. */
export function keyPrefixOf(stream: string): string {
  return `${KEY_PATTERN_START}${stream.replaceAll('/', '\0')}/`
}

/** The stream becomes one word, so that no key can stand for a part of another stream's name. */
export function keyName(stream: string, key: string): string {
  return `${encodeWord(stream)}.${key}`
}

/** Replaces a pattern of keys by the pattern of their stream, and returns any other pattern as it is. */
export function asStreamPattern(pattern: string): string {
  return isKeyPattern(pattern) ? withKind('stream', splitKeyPattern(pattern)[0]) : pattern
}

/** Whether this is a prefix pattern such as `shop-*`, whose final `*` is not a word of its own. */
export function isPrefix(pattern: string): boolean {
  return pattern.length > 1 && pattern.endsWith('*') && !'.*#'.includes(pattern.at(-2)!)
}

/** Appends `.#` to a prefix pattern such as `shop-*`, since it also matches names that have further words. */
function withTail(pattern: string): string {
  return isPrefix(pattern) ? `${pattern}.#` : pattern
}

/**
 * Whether `wide` matches everything that `narrow` matches. Each pattern may be a prefix (`shop-*`), or name a kind of
 * object (`#stream:shop`). A stream includes its keys.
 */
export function includesPattern(wide: string, narrow: string): boolean {
  const [wideKind, wideNames] = splitKind(wide)
  const [kind, names] = splitKind(wideKind === 'key' ? narrow : asStreamPattern(narrow))
  return (wideKind === undefined || wideKind === kind) && covers(wideNames, withTail(names))
}

/** Whether some object matches both patterns. Each may be a prefix (`shop-*`), or name a kind (`#stream:shop`). */
export function sharesNames(first: string, second: string): boolean {
  if (isKeyPattern(first) !== isKeyPattern(second)) return sharesNames(asStreamPattern(first), asStreamPattern(second))
  const [[firstKind, a], [secondKind, b]] = [splitKind(first), splitKind(second)]
  if (firstKind !== undefined && secondKind !== undefined && firstKind !== secondKind) return false
  return overlaps(a, withTail(b)) || overlaps(b, withTail(a))
}

/** Whether `word` is a prefix pattern such as `shop-*`, and `other` begins with that prefix. */
function beginsWord(word: string | undefined, other: string): boolean {
  return word !== undefined && isPrefix(word) && other.startsWith(word.slice(0, -1))
}

/**
 * Whether some name matches both patterns. Only `first` may be a prefix pattern such as `shop-*`. `second` can be a
 * routing key, so a `*` within one of its words is an ordinary character.
 */
export function overlaps(first: string, second: string): boolean {
  const [a, b] = [withTail(first).split('.'), second.split('.')]
  const width = b.length + 1
  // Walk through both patterns at once. `reached` has a pair (i, j) if some words match both the first i words of `a`
  // and the first j words of `b`. A pair is stored as `i * width + j`. The loop also visits the pairs that it adds.
  const reached = new Set([0])
  for (const at of reached) {
    const [x, y] = [a[Math.floor(at / width)], b[at % width]]
    if (x === '#' || y === '#') {
      // A `#` either matches no further word, or matches the next word of the other pattern.
      if (x !== undefined) reached.add(at + width)
      if (y !== undefined) reached.add(at + 1)
    } else if (x !== undefined && y !== undefined && (x === y || x === '*' || y === '*' || beginsWord(x, y)))
      reached.add(at + width + 1)
  }
  return reached.has(a.length * width + b.length)
}

/**
 * Whether `pattern` matches every name that `subject` matches. For a subject without wildcards, this is an ordinary
 * match. The test is conservative if the subject has a `#`: for example, it does not detect that `*.#` covers `#.*`.
 * Only `pattern` may be a prefix pattern such as `shop-*`.
 */
export function covers(pattern: string, subject: string): boolean {
  if (pattern === subject || pattern === '#') return true
  // Fast paths: most patterns begin with literal text, so most cases are decided without splitting into words.
  if (pattern[0] !== '*' && pattern[0] !== '#' && pattern[0] !== subject[0]) return false
  if ((pattern.endsWith('.#') || isPrefix(pattern)) && subject.startsWith(pattern.slice(0, -1))) return true
  const [words, hasPrefix] = [withTail(pattern).split('.'), isPrefix(pattern)]
  // `reached` has the positions in the pattern at which the subject's next word may match. There can be several,
  // because a `#` matches any number of words, including none.
  let reached = skipping(words, new Set([0]))
  for (const word of subject.split('.')) {
    const next = new Set<number>()
    for (const at of reached) {
      if (words[at] === '#') next.add(at)
      else if (words[at] === word || (words[at] === '*' && word !== '#') || (hasPrefix && beginsWord(words[at], word)))
        next.add(at + 1)
    }
    reached = skipping(words, next)
  }
  return reached.has(words.length)
}

/**
 * Adds the positions in the pattern that are reached when a `#` matches zero words. This also skips several `#` in a
 * row, since iterating over a Set visits the items that are added meanwhile.
 */
function skipping(words: readonly string[], reached: Set<number>): Set<number> {
  for (const at of reached) if (words[at] === '#') reached.add(at + 1)
  return reached
}
