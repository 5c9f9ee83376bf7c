/** Parses the commands for consumer groups, both for resident streams and for streams that are stored on disk. */

import { limits } from '../../../wire/limits.ts'
import { type Argument, entryId, integer, looseId, quotedArgument, rangeEnd, word } from '../base/arguments.ts'
import { error, refusal, syntaxError } from '../base/errors.ts'

type Arguments = readonly Argument[]

/** XAUTOCLAIM inspects this many pending entries for each one that it may claim, as Redis does. */
export const LOOKS_PER_CLAIM = 10

/** RETRYCOUNT can set any count, so the next one is capped. */
export function nextDeliveryCount({ deliveries }: { readonly deliveries: number }): number {
  return Math.min(deliveries + 1, Number.MAX_SAFE_INTEGER)
}

/** The limit on returned entries is divided among the streams of a command. */
export function shareOf(streams: number): number {
  return Math.floor(limits.returnedMessagesMax / streams)
}

/**
 * Parses XGROUP CREATE, or else XGROUP SETID. `after` is undefined for `$`. ENTRIESREAD is only validated, since the
 * cluster counts read entries itself.
 */
export function positionOptions(args: Arguments, isCreate: boolean): { after: bigint | undefined; creates: boolean } {
  let creates = false
  for (let i = 5; i < args.length; i++) {
    if (isCreate && word(args[i]) === 'MKSTREAM') creates = true
    else if (word(args[i]) !== 'ENTRIESREAD') throw syntaxError
    else if (integer(args[++i]) < -1) throw error('value for ENTRIESREAD must be positive or -1')
  }
  return { after: word(args[4]) === '$' ? undefined : (isCreate ? entryId : looseId)(args[4]!), creates }
}

/** Parses an id of XREADGROUP. Returns undefined for `>`, which asks for new entries. */
export function groupReadId(id: Argument): bigint | undefined {
  const mark = word(id)
  if (mark === '$' || mark === '+') {
    throw error(
      `The ${mark} ID is meaningless in the context of XREADGROUP: use > for new entries, or an ID for pending ones`,
    )
  }
  return mark === '>' ? undefined : entryId(id)
}

function minIdleMsOf(args: Arguments): number {
  return Math.max(0, integer(args[4], error(`Invalid min-idle-time argument for ${word(args[0])}`)))
}

export interface ClaimOptions {
  minIdleMs: number
  ids: bigint[]
  /** False with JUSTID. */
  delivers: boolean
  /** From IDLE or TIME. */
  idleMs?: number
  /** From RETRYCOUNT. */
  deliveries?: number | undefined
  isForced?: boolean
  /** From LASTID. */
  after?: bigint
}

/** `nowMs` is the Unix time. */
export function xclaimOptions(args: Arguments, nowMs: number): ClaimOptions {
  const options: ClaimOptions = { minIdleMs: minIdleMsOf(args), ids: [], delivers: true }
  let i = 5
  for (; /^\d/.test(word(args[i])); i++) {
    if (options.ids.push(entryId(args[i]!)) > limits.returnedMessagesMax)
      throw refusal(`XCLAIM takes up to ${limits.returnedMessagesMax} IDs`)
  }
  for (; i < args.length; i++) {
    const [option, hasValue] = [word(args[i]), i + 1 < args.length]
    const number = () => integer(args[++i], error(`Invalid ${option} option argument for XCLAIM`))
    const idle = (ms: number) => (ms < 0 || ms > nowMs ? 0 : ms)
    if (option === 'FORCE') options.isForced = true
    else if (option === 'JUSTID') options.delivers = false
    else if (option === 'IDLE' && hasValue) options.idleMs = idle(number())
    else if (option === 'TIME' && hasValue) options.idleMs = idle(nowMs - number())
    else if (option === 'LASTID' && hasValue) options.after = entryId(args[++i]!)
    else if (option === 'RETRYCOUNT' && hasValue) {
      const count = number()
      options.deliveries = count < 0 ? undefined : count
    } else throw error(`Unrecognized XCLAIM option ${quotedArgument(args[i]!)}`)
  }
  return options
}

export function xautoclaimOptions(args: Arguments): {
  minIdleMs: number
  from: bigint
  max: number
  delivers: boolean
} {
  const [minIdleMs, from] = [minIdleMsOf(args), rangeEnd(args[5]!, 'start')]
  const badCount = error('COUNT must be > 0')
  let [count, delivers] = [100, true]
  for (let i = 6; i < args.length; i++) {
    if (word(args[i]) === 'JUSTID') delivers = false
    else if (word(args[i]) === 'COUNT') count = integer(args[++i], badCount)
    else throw syntaxError
    if (count < 1) throw badCount
  }
  return { minIdleMs, from, max: Math.min(count, limits.returnedMessagesMax), delivers }
}

/** Parses the form of XPENDING that lists entries. The ids `from` and `to` are inclusive. */
export function xpendingOptions<Arg extends Argument>(
  args: readonly Arg[],
): { minIdleMs: number; from: bigint; to: bigint; max: number; consumer: Arg | undefined } {
  const at = word(args[3]) === 'IDLE' ? 5 : 3
  if (args.length < at + 3 || args.length > at + 4) throw syntaxError
  const [minIdleMs, max] = [at === 5 ? Math.max(0, integer(args[4])) : 0, Math.max(0, integer(args[at + 2]))]
  const [from, to] = [rangeEnd(args[at]!, 'start'), rangeEnd(args[at + 1]!, 'end')]
  return { minIdleMs, from, to, max, consumer: args[at + 3] }
}

/** Parses XINFO STREAM with FULL. Returns the most entries that each of its lists may have. */
export function fullInfoCount(args: Arguments): number {
  const hasCount = args.length === 6 && word(args[4]) === 'COUNT'
  if (word(args[3]) !== 'FULL' || (args.length > 4 && !hasCount)) throw syntaxError
  const count = hasCount ? integer(args[5]) : -1
  return count < 0 ? 10 : count || Number.MAX_SAFE_INTEGER
}
