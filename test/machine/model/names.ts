/** Names and destinations in the reference model, read character by character. */
import type { ExchangeDestination } from '../../../wire/model/destination.ts'

const BYTES_MAX = 255
const WORDS_MAX = 32

export function topicProblem(topic: string): string | undefined {
  return nameProblem('topic', topic, [])
}

export function patternProblem(pattern: string): string | undefined {
  return nameProblem('pattern', pattern, ['*', '#'])
}

export function queueNameProblem(name: string): string | undefined {
  return nameProblem('queue name', name, [])
}

export function exchangeNameProblem(name: string): string | undefined {
  return nameProblem('exchange name', name, [])
}

export function isRoutingKey(key: string): boolean {
  return Buffer.byteLength(key) <= BYTES_MAX && !key.includes('\0')
}

/** Whether a user or a token can have this name. */
export function isLoginName(name: string): boolean {
  return name !== '' && name.length <= 63 && [...name].every((each) => isVisible(each) && each !== ':')
}

/** Whether the right exists and can have this value. */
export function isPermission(permission: string, value: unknown, machineVersion: number): boolean {
  if (['observe', 'manage', 'admin'].includes(permission)) return typeof value === 'boolean'
  if (permission === 'policymaker') return machineVersion >= 6 && typeof value === 'boolean'
  const isFine = machineVersion >= 6 && ['read', 'write', 'configure'].includes(permission)
  if (!(isFine || ['publish', 'subscribe', 'respond', 'queues'].includes(permission)) || !Array.isArray(value))
    return false
  return value.every((each) => {
    if (typeof each !== 'string') return false
    const isForKeys = machineVersion >= 11 && permission === 'read' && each.startsWith('#key:')
    const names = isForKeys
      ? each.replace(/^#key:\w+\//, '')
      : isFine
        ? each.replace(permission === 'configure' ? /^#(stream|group|new-stream):/ : /^#(stream|group):/, '')
        : each
    return patternProblem(machineVersion >= 6 ? names.replace(/(?<=\w)\*$/, '') : names) === undefined
  })
}

function nameProblem(noun: string, name: string, wildcards: readonly string[]): string | undefined {
  const words = name.split('.')
  if (name === '') return `the ${noun} is empty`
  if (Buffer.byteLength(name) > BYTES_MAX) return `the ${noun} is longer than ${BYTES_MAX} bytes`
  if (words.length > WORDS_MAX) return `the ${noun} has more than ${WORDS_MAX} words`
  const wrong = words.find((word) => !wildcards.includes(word) && !isWord(word))
  return wrong === undefined ? undefined : `the ${noun} '${name}' has the forbidden word '${wrong}'`
}

function isWord(word: string): boolean {
  return word !== '' && [...word].every((each) => isVisible(each) && each !== '*' && each !== '#')
}

function isVisible(character: string): boolean {
  return character > ' ' && character !== '\x7f' && character.trim() !== ''
}

/** The queue of a destination `#QUEUE`. */
export function destinedQueue(destination: string): string | undefined {
  return destination[0] === '#' ? destination.slice(1) : undefined
}

/** The parts of a destination `*EXCHANGE␀KEY`, which may continue with `␀HEADERS` and further keys. */
export function destinedExchange(destination: string): ExchangeDestination | undefined {
  if (destination[0] !== '*') return undefined
  const parts = destination.slice(1).split('\0')
  return { exchange: parts[0]!, keys: [parts[1] ?? '', ...parts.slice(3)], headers: parts[2] || undefined }
}

export function exchangeDestination({ exchange, keys, headers }: ExchangeDestination): string {
  let text = `*${exchange}\0${keys[0] ?? ''}`
  if (headers !== undefined || keys.length > 1) text += `\0${headers ?? ''}`
  for (const key of keys.slice(1)) text += `\0${key}`
  return text
}
