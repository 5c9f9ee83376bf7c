/** Parses the options of Redis's stream commands, both for resident streams and for streams that are stored on disk. */

import { type Argument, entryId, integer, rangeEnd, word } from '../base/arguments.ts'
import { error, refusal, syntaxError, wrongArity } from '../base/errors.ts'
import { ifValid, type Strings } from './rows.ts'

const STREAMS_MAX = 1_024

/** The trimming options of XADD or XTRIM. Either `length` (MAXLEN) or `minId` (MINID) is set. */
export interface Trim {
  readonly length?: number
  readonly minId?: bigint
  readonly isApproximate: boolean
  /** The option LIMIT: the most entries to remove, where 0 means no limit. */
  readonly limit: number | undefined
}

export interface NewId {
  readonly id: bigint
  /** True if XADD's id has the form `5-*`, which fixes the time and lets the server choose the sequence number. */
  readonly isLowest: boolean
}

export interface AddOptions {
  readonly trim: Trim | undefined
  readonly creates: boolean
  /** The entry id that the client gave to XADD. Undefined for `*`, which asks for a generated id. */
  readonly given: NewId | undefined
  /** The index of the entry id among XADD's arguments. The entry's fields follow it. */
  readonly end: number
}

function writeOptions(args: readonly Argument[], isAdd: boolean): AddOptions {
  let bound: Pick<Trim, 'length' | 'minId'> | undefined
  let limit: number | undefined
  let creates = true
  let isApproximate = false
  let i = 2
  for (; i < args.length; i++) {
    const option = word(args[i])
    const left = args.length - 1 - i
    if ((option === 'MAXLEN' || option === 'MINID') && left > 0) {
      if (bound !== undefined) throw error('syntax error, MAXLEN and MINID options at the same time are not compatible')
      isApproximate = left > 1 && word(args[i + 1]) === '~'
      i += isApproximate || (left > 1 && word(args[i + 1]) === '=') ? 2 : 1
      bound = option === 'MAXLEN' ? { length: integer(args[i]) } : { minId: entryId(args[i]!) }
      if ((bound.length ?? 0) < 0) throw error('The MAXLEN argument must be >= 0.')
    } else if (option === 'LIMIT' && left > 0) {
      limit = integer(args[++i])
      if (limit < 0) throw error('The LIMIT argument must be >= 0.')
    } else if (!isAdd) throw syntaxError
    else if (option === 'NOMKSTREAM') creates = false
    else break
  }
  const given = newIdOf(word(args[i] ?? '*'))
  if (limit && bound === undefined)
    throw error('syntax error, LIMIT cannot be used without specifying a trimming strategy')
  if (!isAdd && bound === undefined) throw error('syntax error, XTRIM must be called with a trimming strategy')
  if (limit !== undefined && !isApproximate)
    throw error('syntax error, LIMIT cannot be used without the special ~ option')
  return { trim: bound && { isApproximate, limit, ...bound }, creates, given, end: i }
}

function newIdOf(text: string): NewId | undefined {
  if (text === '*') return undefined
  const isLowest = /^\d+-\*$/.test(text)
  return { id: entryId(isLowest ? text.slice(0, -2) : text), isLowest }
}

export function xaddOptions(args: readonly Argument[]): AddOptions {
  const options = writeOptions(args, true)
  const { given, end } = options
  if (args.length < end + 3 || (args.length - end) % 2 === 0) throw wrongArity('xadd')
  if (given?.id === 0n && !given.isLowest) throw error('The ID specified in XADD must be greater than 0-0')
  return options
}

export function xtrimOptions(args: readonly Argument[]): Trim {
  return writeOptions(args, false).trim!
}

/** Parses the arguments of XRANGE or XREVRANGE. The returned ids `from` and `to` are inclusive. */
export function xrangeOptions(
  args: readonly Argument[],
  isReversed: boolean,
): { from: bigint; to: bigint; count: number } {
  const [from, to] = [rangeEnd(args[isReversed ? 3 : 2]!, 'start'), rangeEnd(args[isReversed ? 2 : 3]!, 'end')]
  let count = Infinity
  for (let i = 4; i < args.length; i += 2) {
    if (word(args[i]) !== 'COUNT') throw syntaxError
    count = Math.max(0, integer(args[i + 1]))
  }
  return { from, to, count }
}

export interface ReadOptions<Arg> {
  readonly count: number
  /** The timeout of the option BLOCK. 0 means waiting forever. */
  readonly timeoutMs: number | undefined
  readonly group: readonly [group: Arg, consumer: Arg] | undefined
  /** Whether delivered entries stay pending until they are acknowledged. False with the option NOACK. */
  readonly holds: boolean
  readonly keys: readonly Arg[]
  readonly ids: readonly Arg[]
}

export function xreadOptions<Arg extends Argument>(args: readonly Arg[], hasGroup: boolean): ReadOptions<Arg> {
  let [timeoutMs, group]: [number?, ReadOptions<Arg>['group']?] = []
  let [count, holds] = [0, true]
  for (let i = 1; i < args.length; i++) {
    const option = word(args[i])
    const left = args.length - 1 - i
    if ((option === 'NOACK' || (option === 'GROUP' && left > 1)) && !hasGroup) {
      throw error(`The ${option} option is only supported by XREADGROUP. You called XREAD instead.`)
    }
    if (option === 'COUNT' && left > 0) count = Math.max(0, integer(args[++i]))
    else if (option === 'BLOCK' && left > 0) {
      timeoutMs = integer(args[++i], error('timeout is not an integer or out of range'))
      if (timeoutMs < 0) throw error('timeout is negative')
    } else if (option === 'GROUP' && left > 1) group = [args[++i]!, args[++i]!]
    else if (option === 'NOACK') holds = false
    else if (option === 'STREAMS' && left > 0) {
      const command = word(args[0]).toLowerCase()
      if (left % 2 === 1)
        throw error(
          `Unbalanced '${command}' list of streams: for each stream key an ID or '${hasGroup ? '>' : '$'}' must be specified.`,
        )
      if (left > 2 * STREAMS_MAX) throw refusal(`a command may read ${STREAMS_MAX} streams`)
      if (hasGroup && group === undefined) throw error('Missing GROUP option for XREADGROUP')
      const [keys, ids] = [args.slice(i + 1, -left / 2), args.slice(-left / 2)]
      return { count: count || Infinity, timeoutMs, group, holds, keys, ids }
    } else break
  }
  throw syntaxError
}

/** Returns the `findKeys` of XREAD or XREADGROUP. */
export function streamsOf(hasGroup: boolean): (args: Strings) => Strings {
  return (args) => ifValid(() => xreadOptions(args, hasGroup).keys) ?? []
}
