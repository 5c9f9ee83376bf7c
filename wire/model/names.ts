/**
 * The rules for topics, patterns and queue names. The replicated machine applies them, so they never throw and do not
 * depend on a locale. Their error texts are part of the replicated state.
 */
import { limits } from '../limits.ts'

/** One word: no dot, wildcard, white space or control character. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what it refuses
const word = /^[^.*#\s\u0000-\u001f\u007f]+$/u
/** One or more valid words, with single dots between them. */
const words = new RegExp(`^${word.source.slice(1, -1)}(?:\\.${word.source.slice(1, -1)})*$`, 'u')
/** A name of at most this many characters cannot exceed the limits on bytes and words, so those checks are skipped. */
const SHORT_CHARS_MAX = Math.min(Math.floor(limits.nameBytesMax / 3), 2 * limits.topicWordsMax)
const encoder = new TextEncoder()

/** Returns why this is not a topic (dot-separated words, none empty, no wildcard), or undefined if it is one. */
export function topicProblem(topic: string): string | undefined {
  return wordsProblem(topic, 'topic', (part) => word.test(part))
}

/**
 * Returns why this is not a pattern, or undefined if it is one. A pattern is a topic whose words may be `*` (one word)
 * or `#` (zero or more).
 */
export function patternProblem(pattern: string): string | undefined {
  return wordsProblem(pattern, 'pattern', (part) => part === '*' || part === '#' || word.test(part))
}

export function queueNameProblem(name: string): string | undefined {
  return wordsProblem(name, 'queue name', (part) => word.test(part))
}

export function streamNameProblem(name: string): string | undefined {
  return wordsProblem(name, 'stream name', (part) => word.test(part))
}

export function exchangeNameProblem(name: string): string | undefined {
  return wordsProblem(name, 'exchange name', (part) => word.test(part))
}

/** Returns why this is not a routing key, or undefined if it is one. All characters but NUL are allowed. */
export function routingKeyProblem(key: string): string | undefined {
  if (isTooLong(key)) {
    return `the routing key is longer than ${limits.nameBytesMax} bytes`
  }
  return key.includes('\0') ? 'the routing key has the character NUL in it' : undefined
}

/** A UTF-16 code unit takes at most three bytes in UTF-8, so a short name need not be encoded. */
function isTooLong(name: string): boolean {
  if (3 * name.length <= limits.nameBytesMax) return false
  return name.length > limits.nameBytesMax || encoder.encode(name).length > limits.nameBytesMax
}

function wordsProblem(name: string, what: string, allowed: (part: string) => boolean): string | undefined {
  // A fast path for ordinary names, since a node validates every topic that it has not seen before.
  if (name.length <= SHORT_CHARS_MAX && words.test(name)) return undefined
  if (name === '') return `the ${what} is empty`
  if (isTooLong(name)) {
    return `the ${what} is longer than ${limits.nameBytesMax} bytes`
  }
  const parts = name.split('.')
  if (parts.length > limits.topicWordsMax) return `the ${what} has more than ${limits.topicWordsMax} words`
  for (const part of parts) {
    if (!allowed(part)) return `the ${what} '${name}' has the forbidden word '${part}'`
  }
  return undefined
}

/** The queue that gets the dead letters of queues without the setting `deadLetter`. */
export const DEAD_LETTERS = 'meshmq.dead-letters'

/** The name, within a virtual host, of the queue in which the messages of delayed exchanges wait. */
export const DELAY_QUEUE = 'meshmq.delayed'

/** Whether this is the full name of the delay queue of `/`, or of a virtual host with any prefix. */
export function isDelayQueue(name: string): boolean {
  return name.endsWith(DELAY_QUEUE) && (name === DELAY_QUEUE || name.slice(name.indexOf('.') + 1) === DELAY_QUEUE)
}

/** The store that holds all strings and hashes of Redis. */
export const VALUE_STORE = 'meshmq.keys'
