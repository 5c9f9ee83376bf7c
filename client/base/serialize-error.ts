/**
 * Serializes the error of a handler, for the requester or for the record of a failed message. An application may throw
 * anything, even a value that throws when it is read. The functions here never throw.
 */

import { errorText } from '../../wire/error-text.ts'
import { ERROR_STACK_CHARS_MAX, type HandlerError } from '../../wire/frames/error-table.ts'
import { ERROR_DATA_BYTES_MAX, type ErrorDetails, readErrorDetails } from '../../wire/frames/requests.ts'
import { decodeBody, decodeMessage, encodeMessage } from '../../wire/message/message.ts'
import { truncate } from '../../wire/values/truncate.ts'

/** The maximum length of an error text, in characters. It leaves room for a prefix below the nodes' limit of 4,096. */
const TEXT_CHARS_MAX = 4_000

const CAUSES_MAX = 5

export interface Thrown {
  readonly text: string
  readonly info: ErrorDetails
}

/** The errors that responders have sent to this process. */
const received = new WeakSet<object>()

export function readThrown(thrown: unknown): Thrown {
  const name = attempt(() => property(thrown, 'name'))
  const code = attempt(() => property(thrown, 'code'))
  const isSpecific = name !== 'Error' && name !== ''
  const isPassedOn = received.has(thrown as object)
  const [text, info] = [textOf(thrown), { name: isSpecific ? name : undefined, code, isPassedOn }]
  const given = attempt(() => property(thrown, 'data'))
  try {
    const data = given === undefined ? undefined : encodeMessage(given, undefined, ERROR_DATA_BYTES_MAX)
    return { text: truncate(text, TEXT_CHARS_MAX), info: readErrorDetails({ ...info, data }) }
  } catch (error) {
    const problem = truncate(` (its data cannot be sent: ${errorText(error)})`, TEXT_CHARS_MAX / 10)
    return { text: truncate(text, TEXT_CHARS_MAX - problem.length) + problem, info: readErrorDetails(info) }
  }
}

export function nameAndStackOf(thrown: unknown): Omit<HandlerError, 'error'> {
  const errorName = attempt(() => property(thrown, 'name'))
  const errorStack = stackWithCauses(thrown)
  return { ...(typeof errorName === 'string' && { errorName }), ...(typeof errorStack === 'string' && { errorStack }) }
}

/** The traces share one length limit, so that a long trace does not push out its causes. */
function stackWithCauses(thrown: unknown): string | undefined {
  const chain = [thrown]
  while (chain.length <= CAUSES_MAX) {
    const cause = attempt(() => property(chain.at(-1), 'cause'))
    if (cause === undefined || cause === null || cause === '' || chain.includes(cause)) break
    chain.push(cause)
  }
  if (chain.length === 1) return stackOf(thrown)
  const traces = chain.map((each, i) => `${i === 0 ? '' : '\nCaused by: '}${stackOf(each) ?? textOf(each)}`)
  return traces.reduceRight((later, trace, i) => {
    return truncate(trace, Math.floor((ERROR_STACK_CHARS_MAX - later.length) / (i + 1))) + later
  }, '')
}

function stackOf(thrown: unknown): string | undefined {
  const stack = attempt(() => property(thrown, 'stack'))
  return typeof stack === 'string' ? stack : undefined
}

/** Rebuilds a responder's error from its text and details, as the `cause` of the requester's error. */
export function thrownError(text: string, { name, code, data }: ErrorDetails = {}): Error {
  const error = new Error(text)
  received.add(error)
  if (name !== undefined) error.name = name
  const decoded = data && attempt(() => ({ data: decodeBody(decodeMessage(data).body) }))
  return Object.assign(error, code !== undefined && { code }, decoded)
}

export function textOf(thrown: unknown): string {
  const message = attempt(() => property(thrown, 'message'))
  if (typeof message === 'string' && message !== '') return message
  if (thrown === undefined || thrown === null || thrown === '')
    return `the handler threw ${thrown === '' ? "''" : thrown}`
  if (typeof thrown !== 'object') return String(thrown)
  // Describe the thrown object as JSON, because `String` would return only '[object Object]'.
  const texts = [attempt(() => JSON.stringify(thrown)), attempt(() => property(thrown, 'name'))]
  const informative = texts.find((text) => typeof text === 'string' && text !== '{}' && text !== '')
  return (informative as string | undefined) ?? 'the handler threw an object without a text'
}

function property(of: unknown, name: string): unknown {
  return typeof of === 'object' && of !== null ? (of as Readonly<Record<string, unknown>>)[name] : undefined
}

function attempt<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch {
    return undefined
  }
}
