/** XADD, XTRIM, XDEL and XLEN. */

import { idText } from '../../../../wire/redis/entry-id.ts'
import type { Operation } from '../../../../wire/redis/operations.ts'
import { type Args, entryId, word } from '../../../redis-keyspace/base/arguments.ts'
import { isSame } from '../../../redis-keyspace/base/bytes.ts'
import { hasFailed, succeeded } from '../../../redis-keyspace/base/errors.ts'
import { Aggregate } from '../../../redis-keyspace/base/replies.ts'
import { type Trim, xaddOptions, xtrimOptions } from '../../../redis-keyspace/commands/stream-options.ts'
import { type Answer, type Commands, type Plan, writing } from '../command.ts'
import { messageOfFields } from '../mapping.ts'
import { lengthOf } from './describe.ts'

/** Streams are always trimmed exactly, even if the command allows approximate trimming with `~`. */
function trimFields({ length, minId, limit }: Trim): Pick<Operation<'trim'>, 'length' | 'id' | 'max'> {
  return { ...(minId === undefined ? { length } : { id: idText(minId) }), ...(limit ? { max: limit } : {}) }
}

/** XADD. Consecutive commands that differ only in their fields are merged into one operation. */
function add(plan: Plan, args: Args): Answer {
  const options = xaddOptions(args)
  const { creates, end } = options
  const trim = options.trim && trimFields(options.trim)
  const hasFields = ({ length }: Args) => length > end + 1 && (length - end) % 2 === 1
  const given = options.given && { id: idText(options.given.id), isLowest: options.given.isLowest }
  const name = plan.name(args[1])
  const isAlike = (other: Args) =>
    hasFields(other) && args.every((arg, i) => i === 0 || i > end || isSame(arg, other[i]!))
  // Do not merge several connections' XADDs if the stream feeds queues: one full queue would fail them all.
  const mayBeRefused = plan.isShared && plan.reads.view.feedsOthers(name) === true
  const isJoined = given === undefined && trim?.max === undefined && !mayBeRefused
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

/** Whether an XADD has no options between its key and its id. Options may trim the stream, and trimming is audited. */
function hasNoOptions(args: Args): boolean {
  return /^[*\d]/.test(word(args[2]))
}

export const streamCommands: Commands = {
  XADD: { arity: -5, ...writing, mayShare: hasNoOptions, plan: add },
  XTRIM: {
    arity: -4,
    ...writing,
    plan(plan, args) {
      const result = plan.add({ type: 'trim', ...trimFields(xtrimOptions(args)), name: plan.name(args[1]) })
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
