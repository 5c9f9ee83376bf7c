/** Reads the arguments of commands. Each function throws an error reply if its argument is invalid. */
import { ID_MAX, ID_PART_MAX } from '../../../wire/redis/entry-id.ts'
import { bytesOfLatin1 } from './bytes.ts'
import { error, notAnInteger, quoted, syntaxError, wrongArity } from './errors.ts'
import type { ErrorReply } from './replies.ts'

/** The name of the command, and its arguments. */
export type Args = readonly Buffer[]
/** One argument of a command. It is a byte array in the Redis adapter, and a Latin-1 string in the keyspace. */
export type Argument = Uint8Array | string

const INTEGER = /^(?:0|-?[1-9]\d{0,18})$/
export const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i
const ID = /^(\d{1,20})(?:-(\d{1,20}))?$/
/** The longest argument that is parsed as a keyword, number or entry id. No valid one is longer. */
const WORD_BYTES_MAX = 64

const invalidId = error('Invalid stream ID specified as stream command argument')

/** Returns the argument as text in upper case, or an empty string if the argument is missing or too long. */
export function word(arg: Argument | undefined): string {
  return textOf(arg).toUpperCase()
}

function textOf(arg: Argument | undefined): string {
  if (arg === undefined || arg.length > WORD_BYTES_MAX) return ''
  if (typeof arg === 'string') return arg
  let text = ''
  for (let i = 0; i < arg.length; i++) text += String.fromCharCode(arg[i]!)
  return text
}

/**
 * Whether a command has the right number of arguments. `arity` counts its name too, and a negative one is a minimum.
 */
export function hasArity(args: readonly Argument[], arity: number): boolean {
  return arity > 0 ? args.length === arity : args.length >= -arity
}

/** An arity counts the names of the command and the subcommand too, and a negative one is a minimum. */
export function findSubcommand<Handler>(
  table: ReadonlyMap<string, readonly [arity: number, handler: Handler]>,
  args: readonly Argument[],
  advice = '',
): Handler {
  const [command, row] = [word(args[0]), table.get(word(args[1]))]
  if (row === undefined) {
    const known = [...table.keys()].join(', ')
    throw error(`unknown subcommand ${quotedArgument(args[1] ?? '')}. meshmq has ${command} ${known}${advice}`)
  }
  if (!hasArity(args, row[0])) throw wrongArity(`${command}|${word(args[1])}`)
  return row[1]
}

export function required<Arg extends Argument>(arg: Arg | undefined): Arg {
  if (arg === undefined) throw syntaxError
  return arg
}

export function int64(arg: Argument, problem: ErrorReply = notAnInteger): bigint {
  const text = textOf(arg)
  const value = INTEGER.test(text) ? BigInt(text) : undefined
  if (value === undefined || BigInt.asIntN(64, value) !== value) throw problem
  return value
}

/** Parses a signed 64-bit integer, and clamps it to JavaScript's safe integers. */
export function integer(arg: Argument | undefined, problem?: ErrorReply): number {
  const text = textOf(required(arg))
  if (text.length < 16 && INTEGER.test(text)) return Number(text)
  return Math.max(-Number.MAX_SAFE_INTEGER, Math.min(Number(int64(text, problem)), Number.MAX_SAFE_INTEGER))
}

export function integerFrom(min: number, arg: Argument | undefined, problem: ErrorReply): number {
  const value = integer(arg, problem)
  if (value < min) throw problem
  return value
}

export function isInteger(text: string): boolean {
  return INTEGER.test(text)
}

export function quotedArgument(arg: Argument): string {
  return quoted(typeof arg === 'string' ? bytesOfLatin1(arg) : Buffer.from(arg))
}

/** Parses a blocking command's timeout in seconds, and returns milliseconds. 0 means no limit. */
export function timeoutMs(arg: Argument): number {
  const text = textOf(arg)
  const ms = Math.ceil(1000 * Number(text))
  if (!DECIMAL.test(text) || !Number.isFinite(ms)) throw error('timeout is not a float or out of range')
  if (ms < 0) throw error('timeout is negative')
  if (ms >= 2 ** 63) throw error('timeout is out of range')
  return ms
}

/**
 * Parses an id such as `5-1`. If the argument has only the time, as in `5`, then `count` becomes the sequence number.
 */
export function entryId(arg: Argument, count = 0n): bigint {
  const [, first, second] = ID.exec(textOf(arg)) ?? []
  if (first === undefined) throw invalidId
  const parts = [BigInt(first), second === undefined ? count : BigInt(second)] as const
  if (parts[0] > ID_PART_MAX || parts[1] > ID_PART_MAX) throw invalidId
  return (parts[0] << 64n) | parts[1]
}

export function looseId(arg: Argument, count = 0n): bigint {
  const text = textOf(arg)
  return text === '-' ? 0n : text === '+' ? ID_MAX : entryId(arg, count)
}

/**
 * Parses the start or end of an id range, and returns it as an inclusive bound. A leading `(` excludes the id itself.
 */
export function rangeEnd(arg: Argument, which: 'start' | 'end'): bigint {
  const count = which === 'start' ? 0n : ID_PART_MAX
  const text = textOf(arg)
  if (text.length < 2 || text[0] !== '(') return looseId(text, count)
  const id = entryId(text.slice(1), count) + (which === 'start' ? 1n : -1n)
  if (id < 0n || id > ID_MAX) throw error(`invalid ${which} ID for the interval`)
  return id
}

export function byteAt(bytes: Argument, at: number): number {
  return typeof bytes === 'string' ? bytes.charCodeAt(at) : bytes[at]!
}
