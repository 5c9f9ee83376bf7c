/** The commands for Redis groups: XGROUP, XREADGROUP, XACK, XCLAIM and XAUTOCLAIM. */

import { limits } from '../../../../wire/limits.ts'
import { ID_MAX, idText } from '../../../../wire/redis/entry-id.ts'
import type { Operation } from '../../../../wire/redis/operations.ts'
import type { EntryRange, Failure } from '../../../../wire/redis/results.ts'
import { type Args, entryId, integer, looseId, rangeEnd, word } from '../../../keyspace/base/arguments.ts'
import { error, hasFailed, quoted, refusal, succeeded, syntaxError } from '../../../keyspace/base/errors.ts'
import { labelOf } from '../../../keyspace/base/names.ts'
import { Aggregate, ErrorReply, NO_ARRAY, OK, type Reply } from '../../../keyspace/base/replies.ts'
import { type Answer, type Commands, type Plan, sharedWriting, writing } from '../command.ts'
import { ReplySize, WRITE_REPLY_BYTES_MAX } from '../execution/reads.ts'
import { Blocked } from '../execution/waiters.ts'
import { readOptions, replyOfEntry, shareOf } from './stream-reads.ts'
import { subcommands } from './subcommands.ts'

type Errors = Partial<Record<Failure['failure'], ErrorReply>>

/** Returns the error replies for commands that use the same text for a missing key and for a missing Redis group. */
export function missing(key: Buffer | undefined, group: Buffer | undefined, suffix = ''): Errors {
  const reply = new ErrorReply(`NOGROUP No such key ${quoted(key)} or consumer group ${quoted(group)}${suffix}`)
  return { noKey: reply, noGroup: reply }
}

export function noGroup([, , key, group]: Args): ErrorReply {
  return new ErrorReply(`NOGROUP No such consumer group ${quoted(group)} for key name ${quoted(key)}`)
}

const noStream = error(
  'The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.',
)

function groupOf(plan: Plan, args: Args) {
  return { name: plan.name(args[2]), group: labelOf(args[3]!), errors: { noKey: noStream, noGroup: noGroup(args) } }
}

/** ENTRIESREAD is only validated, since the cluster counts read entries itself. */
function readPosition(args: Args, mayCreate: boolean): { after: string | undefined; creates: boolean } {
  let creates = false
  for (let i = 5; i < args.length; i++) {
    if (mayCreate && word(args[i]) === 'MKSTREAM') creates = true
    else if (word(args[i]) !== 'ENTRIESREAD') throw syntaxError
    else if (integer(args[++i]) < -1) throw error('value for ENTRIESREAD must be positive or -1')
  }
  return { after: word(args[4]) === '$' ? undefined : idText((mayCreate ? entryId : looseId)(args[4]!)), creates }
}

function onConsumer(type: 'addConsumer' | 'deleteConsumer') {
  return (plan: Plan, args: Args): Answer => {
    const { errors, ...group } = groupOf(plan, args)
    const result = plan.add({ type, ...group, consumer: labelOf(args[4]!) })
    return () => succeeded(result(), errors).count
  }
}

const group = subcommands<Plan, Answer>({
  CREATE: [
    -5,
    (plan, args) => {
      const { errors, ...group } = groupOf(plan, args)
      const result = plan.add({ type: 'createGroup', ...group, ...readPosition(args, true) })
      return () => succeeded(result(), errors) && OK
    },
  ],
  SETID: [
    -5,
    (plan, args) => {
      const { errors, ...group } = groupOf(plan, args)
      const result = plan.add({ type: 'moveGroup', ...group, after: readPosition(args, false).after })
      return () => succeeded(result(), errors) && OK
    },
  ],
  DESTROY: [
    4,
    (plan, args) => {
      const { errors, ...group } = groupOf(plan, args)
      const result = plan.add({ type: 'deleteGroup', ...group })
      return () => (hasFailed(result(), 'noGroup') ? 0 : succeeded(result(), errors).count)
    },
  ],
  CREATECONSUMER: [5, onConsumer('addConsumer')],
  DELCONSUMER: [5, onConsumer('deleteConsumer')],
})

async function entriesOf(
  { reads }: Plan,
  ranges: readonly EntryRange[],
  onlyIds: boolean,
  size = new ReplySize(WRITE_REPLY_BYTES_MAX),
): Promise<Reply[]> {
  return onlyIds ? ranges.map(({ id }) => idText(id!)) : (await reads.entries(ranges, size)).flat().map(replyOfEntry)
}

function xreadgroup(plan: Plan, args: Args): Answer {
  const { count, timeoutMs, holds, keys, ids, ...options } = readOptions(plan, args, true)
  const [group, consumer] = options.group!.map(labelOf) as [string, string]
  const max = Math.min(count, shareOf(keys.length))
  const names = keys.map((key) => plan.name(key))
  const afters = ids.map((id) => {
    if (word(id) === '$' || word(id) === '+') {
      throw error(
        `The ${id} ID is meaningless in the context of XREADGROUP: use > for new entries, or an ID for pending ones`,
      )
    }
    return word(id) === '>' ? undefined : entryId(id)
  })
  // XREADGROUP first checks that every stream has the group. The reads are chained to these checks, so nothing is read
  // if one fails.
  const checks = names.map((name, i) => plan.add({ type: 'inspect', name, group, depth: 0, isChained: i > 0 }))
  const results = names.map((name, i) => {
    const [after, common] = [afters[i], { name, group, consumer, isChained: true }]
    if (after === undefined) return plan.add({ type: 'take', ...common, max, holds })
    return plan.add({
      type: 'retake',
      ...common,
      from: idText(after < ID_MAX ? after + 1n : after),
      max: after < ID_MAX ? max : 0,
    })
  })
  return async () => {
    for (const [i, check] of checks.entries()) {
      if ('failure' in check())
        succeeded(check(), missing(keys[i], options.group![0], ' in XREADGROUP with GROUP option'))
    }
    const [rows, size] = [[] as Reply[], new ReplySize(WRITE_REPLY_BYTES_MAX)]
    for (const [i, result] of results.entries()) {
      const { ranges } = succeeded(result())
      if (ranges.length > 0 || afters[i] !== undefined) rows.push(keys[i]!, await entriesOf(plan, ranges, false, size))
    }
    if (rows.length > 0) return new Aggregate('rows', rows)
    if (timeoutMs === undefined) return NO_ARRAY
    // A deleted group counts as having unlimited entries, which wakes all its blocked readers so that they get an
    // error.
    const available = (name: string) => (plan.reads.view.unread(name, group) ?? Number.POSITIVE_INFINITY) / max
    return new Blocked({ names, timeoutMs, competition: `group ${group}`, available, args })
  }
}

function consumerOf(plan: Plan, args: Args) {
  const minIdleMs = Math.max(0, integer(args[4], error(`Invalid min-idle-time argument for ${word(args[0])}`)))
  return { name: plan.name(args[1]), group: labelOf(args[2]!), consumer: labelOf(args[3]!), minIdleMs }
}

function xclaim(plan: Plan, args: Args): Answer {
  const consumer = consumerOf(plan, args)
  const ids: string[] = []
  let i = 5
  for (; /^\d/.test(word(args[i])); i++) ids.push(idText(entryId(args[i]!)))
  if (ids.length > limits.returnedMessagesMax) throw refusal(`XCLAIM takes up to ${limits.returnedMessagesMax} IDs`)
  let options: Pick<Operation<'claim'>, 'delivers' | 'idleMs' | 'deliveries' | 'isForced' | 'after'> = {
    delivers: true,
  }
  for (; i < args.length; i++) {
    const [option, hasValue] = [word(args[i]), i + 1 < args.length]
    const number = () => integer(args[++i], error(`Invalid ${option} option argument for XCLAIM`))
    const idle = (ms: number) => ({ idleMs: ms < 0 || ms > Date.now() ? 0 : ms })
    if (option === 'FORCE') options = { ...options, isForced: true }
    else if (option === 'JUSTID') options = { ...options, delivers: false }
    else if (option === 'IDLE' && hasValue) options = { ...options, ...idle(number()) }
    else if (option === 'TIME' && hasValue) options = { ...options, ...idle(Date.now() - number()) }
    else if (option === 'LASTID' && hasValue) options = { ...options, after: idText(entryId(args[++i]!)) }
    else if (option === 'RETRYCOUNT' && hasValue) {
      const count = number()
      options = { ...options, deliveries: count < 0 ? undefined : count }
    } else throw error(`Unrecognized XCLAIM option ${quoted(args[i])}`)
  }
  const result = plan.add({ type: 'claim', ...consumer, ids, ...options })
  return () => entriesOf(plan, succeeded(result(), missing(args[1], args[2])).ranges, !options.delivers)
}

function xautoclaim(plan: Plan, args: Args): Answer {
  const consumer = consumerOf(plan, args)
  const from = idText(rangeEnd(args[5]!, 'start'))
  const badCount = error('COUNT must be > 0')
  let [count, delivers] = [100, true]
  for (let i = 6; i < args.length; i++) {
    if (word(args[i]) === 'JUSTID') delivers = false
    else if (word(args[i]) === 'COUNT') count = integer(args[++i], badCount)
    else throw syntaxError
    if (count < 1) throw badCount
  }
  const result = plan.add({
    type: 'claimIdle',
    ...consumer,
    from,
    max: Math.min(count, limits.returnedMessagesMax),
    delivers,
  })
  return async () => {
    const { next, ranges, dropped } = succeeded(result(), missing(args[1], args[2]))
    return [idText(next), await entriesOf(plan, ranges, !delivers), dropped.map(idText)]
  }
}

export const groupCommands: Commands = {
  XGROUP: { arity: -2, keys: [2, 2], flags: ['write'], plan: group },
  XREADGROUP: { arity: -7, flags: ['write', 'blocking', 'movablekeys'], plan: xreadgroup },
  XACK: {
    arity: -4,
    ...sharedWriting,
    plan(plan, args) {
      const ids = args.slice(3).map((arg) => idText(entryId(arg)))
      const result = plan.add({ type: 'acknowledge', name: plan.name(args[1]), group: labelOf(args[2]!), ids })
      return () => (hasFailed(result(), 'noKey', 'noGroup') ? 0 : succeeded(result()).count)
    },
  },
  XCLAIM: { arity: -6, ...writing, plan: xclaim },
  XAUTOCLAIM: { arity: -6, ...writing, plan: xautoclaim },
}
