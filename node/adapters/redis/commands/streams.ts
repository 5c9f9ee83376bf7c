/** XADD, XTRIM, XDEL and XLEN. */

import { idText } from '../../../../wire/redis/entry-id.ts'
import type { Operation } from '../../../../wire/redis/operations.ts'
import { type Args, entryId, integer, word } from '../../../keyspace/base/arguments.ts'
import { error, hasFailed, succeeded, syntaxError, wrongArity } from '../../../keyspace/base/errors.ts'
import { Aggregate } from '../../../keyspace/base/replies.ts'
import { type Answer, type Commands, type Plan, writing } from '../command.ts'
import { messageOfFields } from '../mapping.ts'
import { lengthOf } from './describe.ts'

type Trim = Pick<Operation<'trim'>, 'length' | 'id' | 'max'>

/**
 * Parses the options of XADD or XTRIM. For XADD, `end` is the position of the id, which follows the options. Trimming
 * is exact, also with `~`.
 */
function readOptions(args: Args, isAdd: boolean): { trim: Trim | undefined; creates: boolean; end: number } {
  let [trim, limit]: [Trim?, number?] = []
  let [creates, isApproximate, i] = [true, false, 2]
  for (; i < args.length; i++) {
    const option = word(args[i])
    const left = args.length - 1 - i
    if ((option === 'MAXLEN' || option === 'MINID') && left > 0) {
      if (trim !== undefined) throw error('syntax error, MAXLEN and MINID options at the same time are not compatible')
      isApproximate = left > 1 && word(args[i + 1]) === '~'
      i += isApproximate || (left > 1 && word(args[i + 1]) === '=') ? 2 : 1
      trim = option === 'MAXLEN' ? { length: integer(args[i]) } : { id: idText(entryId(args[i]!)) }
      if ((trim.length ?? 0) < 0) throw error('The MAXLEN argument must be >= 0.')
    } else if (option === 'LIMIT' && left > 0) {
      limit = integer(args[++i])
      if (limit < 0) throw error('The LIMIT argument must be >= 0.')
    } else if (!isAdd) throw syntaxError
    else if (option === 'NOMKSTREAM') creates = false
    else break
  }
  if (limit && trim === undefined)
    throw error('syntax error, LIMIT cannot be used without specifying a trimming strategy')
  if (!isAdd && trim === undefined) throw error('syntax error, XTRIM must be called with a trimming strategy')
  if (limit !== undefined && !isApproximate)
    throw error('syntax error, LIMIT cannot be used without the special ~ option')
  return { trim: limit ? { ...trim, max: limit } : trim, creates, end: i }
}

function readId(arg: Buffer): Pick<Operation<'append'>, 'id' | 'isLowest'> {
  const text = word(arg)
  if (text === '*') return {}
  const isLowest = /^\d+-\*$/.test(text)
  const id = entryId(isLowest ? arg.subarray(0, -2) : arg)
  if (id === 0n && !isLowest) throw error('The ID specified in XADD must be greater than 0-0')
  return { id: idText(id), isLowest }
}

/** XADD. Consecutive commands that differ only in their fields are merged into one operation. */
function add(plan: Plan, args: Args): Answer {
  const { trim, creates, end } = readOptions(args, true)
  const hasFields = ({ length }: Args) => length > end + 1 && (length - end) % 2 === 1
  const given = end < args.length ? readId(args[end]!) : {}
  if (!hasFields(args)) throw wrongArity('xadd')
  const name = plan.name(args[1])
  const isAlike = (other: Args) =>
    hasFields(other) && args.every((arg, i) => i === 0 || i > end || isSame(arg, other[i]!))
  // A full queue that is bound to the stream would refuse all merged commands, also those of other connections.
  const mayBeRefused = plan.isShared && plan.reads.view.feedsOthers(name) === true
  const isJoined = given.id === undefined && trim?.max === undefined && !mayBeRefused
  const messages = [args, ...(isJoined ? plan.mergeFollowing(isAlike) : [])].map((each) =>
    messageOfFields(each, end + 1),
  )
  const result = plan.add({ type: 'append', name, count: messages.length, creates, ...given }, messages)
  if (trim !== undefined) plan.add({ type: 'trim', name, ...trim, isChained: true })
  return () => {
    const id = hasFailed(result(), 'noKey') ? undefined : succeeded(result()).id
    return new Aggregate(
      'sequence',
      messages.map((_, i) => (id === undefined ? null : idText(id + BigInt(i)))),
    )
  }
}

/** Whether an XADD has no options between its key and its id. With options it may trim the stream, which is audited. */
function hasNoOptions(args: Args): boolean {
  return /^[*\d]/.test(word(args[2]))
}

/** Compares two buffers. For a few bytes, a loop is faster than `Buffer.equals`. */
function isSame(a: Buffer, b: Buffer): boolean {
  if (a.length !== b.length) return false
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false
  return true
}

export const streamCommands: Commands = {
  XADD: { arity: -5, ...writing, mayShare: hasNoOptions, plan: add },
  XTRIM: {
    arity: -4,
    ...writing,
    plan(plan, args) {
      const result = plan.add({ type: 'trim', ...readOptions(args, false).trim, name: plan.name(args[1]) })
      return () => (hasFailed(result(), 'noKey') ? 0 : succeeded(result()).count)
    },
  },
  XDEL: {
    arity: -3,
    ...writing,
    plan(plan, args) {
      const ids = args.slice(2).map((arg) => idText(entryId(arg)))
      const result = plan.add({ type: 'erase', name: plan.name(args[1]), ids })
      return () => (hasFailed(result(), 'noKey') ? 0 : succeeded(result()).count)
    },
  },
  XLEN: lengthOf('stream'),
}
