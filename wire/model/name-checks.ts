/**
 * The SDK's validation of names, before anything is sent. It applies the rules of names.ts, as every replica does, and
 * two more: a name must be encodable as UTF-8, and a pattern must not contain a wildcard of another system. The errors
 * say what is wrong and what is allowed.
 *
 * The replicated machine must not use this file, since its error texts would become part of the replicated state.
 */

import { MeshError } from '../errors.ts'
import { limits } from '../limits.ts'
import { DESTINATION_BYTES_MAX, destinedExchange, destinedQueue } from './destination.ts'
import {
  exchangeNameProblem,
  patternProblem,
  queueNameProblem,
  routingKeyProblem,
  streamNameProblem,
  topicProblem,
} from './names.ts'

const encoder = new TextEncoder()
const loneSurrogate = /\p{Surrogate}/u
// biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what it looks for
const forbidden = /[\s\u0000-\u001f\u007f*#]/u
const allowed = "a word may have all characters but white space, control characters, '*' and '#'"
const charNames: Readonly<Record<string, string>> = { ' ': 'a space', '\t': 'a tab', '\n': 'a line break' }
/** An error message quotes at most this many characters of a name. */
const SHOWN_CHARS_MAX = 80

/** Throws MeshError Validation unless this is a topic: words between dots. */
export function checkTopic(topic: unknown): void {
  check('topic', topic, topicProblem)
}

export function checkQueueName(name: unknown): void {
  check('queue name', name, queueNameProblem)
}

export function checkStreamName(name: unknown): void {
  check('stream name', name, streamNameProblem)
}

export function checkStoreName(name: unknown): void {
  check('store name', name, streamNameProblem)
}

export function checkExchangeName(name: unknown): void {
  check('exchange name', name, exchangeNameProblem)
}

/** Throws MeshError Validation unless this is a destination: a topic, a queue or an exchange (destination.ts). */
export function checkDestination(destination: string): void {
  const queue = destinedQueue(destination)
  if (queue !== undefined) return checkQueueName(queue)
  const route = destinedExchange(destination)
  if (route === undefined) return checkTopic(destination)
  // The default exchange has the empty name.
  if (route.exchange !== '') checkExchangeName(route.exchange)
  for (const key of route.keys) {
    const problem = hasLoneSurrogate(key)
      ? `the routing key ${shown(key)} has half of a character`
      : routingKeyProblem(key)
    if (problem !== undefined) fail(problem)
  }
  const bytes = encoder.encode(destination).length
  if (bytes > DESTINATION_BYTES_MAX) {
    fail(`the routing keys and headers have ${bytes} bytes; at most ${DESTINATION_BYTES_MAX} are allowed`)
  }
}

/**
 * Throws MeshError Validation unless this is a pattern: a topic whose words may be `*` (one word) or `#` (any number of
 * words). The words `>` and `+` are wildcards of NATS and MQTT, and are rejected. As plain words they would match
 * almost nothing, and the subscriber would wait forever.
 */
export function checkPattern(pattern: unknown): void {
  checkOldPattern(pattern)
  for (const word of (pattern as string).split('.')) {
    if (word !== '>' && word !== '+') continue
    const [wildcard, matches] = word === '>' ? ['#', 'any number of words'] : ['*', 'one word']
    const problem = `the pattern ${shown(pattern as string)} has the word '${word}', which is no wildcard here`
    fail(`${problem}; '${wildcard}' matches ${matches}`)
  }
}

/** Like `checkPattern`, but accepts the words `>` and `+`, since older releases allowed them in bindings. */
export function checkOldPattern(pattern: unknown): void {
  check('pattern', pattern, patternProblem)
}

/**
 * Throws MeshError Validation unless this is a string that can be an attribute of a message, such as a key. All
 * characters are allowed. Returns the string.
 */
export function checkText(noun: string, text: unknown): string {
  if (typeof text !== 'string') fail(`${noun} must be a string, not ${text === null ? 'null' : typeof text}`)
  if (text === '') fail(`${noun} is empty`)
  if (hasLoneSurrogate(text)) fail(`${noun} has half of a character, such as an emoji that was cut in two by slice()`)
  // A UTF-16 code unit takes at most three bytes in UTF-8, so a short string need not be encoded to check its size.
  if (3 * text.length <= limits.nameBytesMax) return text
  const bytes = encoder.encode(text).length
  if (bytes > limits.nameBytesMax) {
    fail(`${noun} ${shown(text)} has ${bytes} bytes in UTF-8; at most ${limits.nameBytesMax} are allowed`)
  }
  return text
}

export function hasLoneSurrogate(text: string): boolean {
  // Most strings have no surrogates. For short ones the loop is faster than the regular expression.
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) >= 0xd800) return loneSurrogate.test(text)
  return false
}

export function rejectProblem(problem: string | undefined): void {
  if (problem !== undefined) fail(explainProblem(problem))
}

/**
 * Rewrites the state machine's error about an invalid name, so that it says what is wrong with the name. The machine's
 * own text cannot change, because nodes of different releases must store the same outcome.
 */
export function explainProblem(problem: string): string {
  return problem.replace(
    /the (topic|pattern|\w+ name|schedule id) '(.{1,255})' has the forbidden word '.*'/s,
    (text, noun: string, name: string) => explain(noun, name) ?? text,
  )
}

function check(noun: string, name: unknown, problemOf: (name: string) => string | undefined): void {
  if (typeof name !== 'string') fail(`the ${noun} must be a string, not ${name === null ? 'null' : typeof name}`)
  if (hasLoneSurrogate(name)) {
    fail(`the ${noun} ${shown(name)} has half of a character, such as an emoji that was cut in two by slice()`)
  }
  const problem = problemOf(name)
  if (problem !== undefined) fail(explain(noun, name) ?? problem)
}

/** Explains why the name is invalid, in more detail than the cluster does. Undefined if there is no more detail. */
function explain(noun: string, name: string): string | undefined {
  if (name === '') return `the ${noun} is empty`
  const bytes = encoder.encode(name).length
  if (bytes > limits.nameBytesMax) {
    return `the ${noun} ${shown(name)} has ${bytes} bytes in UTF-8; at most ${limits.nameBytesMax} are allowed`
  }
  const words = name.split('.')
  if (words.length > limits.topicWordsMax) {
    return `the ${noun} ${shown(name)} has ${words.length} words; at most ${limits.topicWordsMax} are allowed`
  }
  if (words.includes('')) return `the ${noun} ${shown(name)} has an empty word: single dots stand between words only`
  for (const word of words) {
    const char = forbidden.exec(word)?.[0]
    if (char === undefined) continue
    if (char !== '*' && char !== '#') return `the ${noun} ${shown(name)} has ${charName(char)} in it; ${allowed}`
    if (noun !== 'pattern')
      return `the ${noun} ${shown(name)} has the wildcard '${char}' in it; only patterns have wildcards`
    if (word !== char) return `the pattern ${shown(name)} has '${char}' within a word; a wildcard must be a whole word`
  }
  return undefined
}

function charName(char: string): string {
  return charNames[char] ?? `the character U+${char.codePointAt(0)!.toString(16).toUpperCase().padStart(4, '0')}`
}

function shown(name: string): string {
  return `'${name.length > SHOWN_CHARS_MAX ? `${name.slice(0, SHOWN_CHARS_MAX)}…` : name}'`
}

function fail(problem: string): never {
  throw new MeshError('Validation', problem)
}
