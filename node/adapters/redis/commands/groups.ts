/** The commands for Redis groups: XGROUP, XREADGROUP, XACK, XCLAIM and XAUTOCLAIM. */

import { ID_MAX, idText } from '../../../../wire/redis/entry-id.ts'
import type { EntryRange, Failure } from '../../../../wire/redis/results.ts'
import { type Args, entryId } from '../../../redis-keyspace/base/arguments.ts'
import { hasFailed, succeeded } from '../../../redis-keyspace/base/errors.ts'
import { labelOf } from '../../../redis-keyspace/base/names.ts'
import { Aggregate, type ErrorReply, NO_ARRAY, OK, type Reply } from '../../../redis-keyspace/base/replies.ts'
import {
  groupReadId,
  positionOptions,
  shareOf,
  xautoclaimOptions,
  xclaimOptions,
} from '../../../redis-keyspace/commands/group-options.ts'
import { noGroup, noKeyOrGroup, noStreamForGroup } from '../../../redis-keyspace/commands/group-replies.ts'
import { type Answer, type Commands, type Plan, sharedWriting, writing } from '../command.ts'
import { ReplySize, WRITE_REPLY_BYTES_MAX } from '../execution/reads.ts'
import { Blocked } from '../execution/waiters.ts'
import { anyNameOf } from '../resident/router.ts'
import { readOptions, replyOfEntry } from './stream-reads.ts'
import { subcommands } from './subcommands.ts'

type Errors = Partial<Record<Failure['failure'], ErrorReply>>

/** Returns the error replies for commands that use the same text for a missing key and for a missing Redis group. */
export function missing(key: Buffer | undefined, group: Buffer | undefined, isRead = false): Errors {
  const reply = noKeyOrGroup(key!, group!, isRead)
  return { noKey: reply, noGroup: reply }
}

function groupOf(plan: Plan, args: Args) {
  return {
    name: plan.name(args[2]),
    group: labelOf(args[3]!),
    errors: { noKey: noStreamForGroup, noGroup: noGroup(args) },
  }
}

function readPosition(args: Args, isCreate: boolean): { after: string | undefined; creates: boolean } {
  const { after, creates } = positionOptions(args, isCreate)
  return { after: after === undefined ? undefined : idText(after), creates }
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
  const { count, holds, keys, ids, ...options } = readOptions(plan, args, true)
  const [group, consumer] = options.group!.map(labelOf) as [string, string]
  const max = Math.min(count, shareOf(keys.length))
  const names = keys.map((key) => plan.name(key))
  const afters = ids.map(groupReadId)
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
      if ('failure' in check()) succeeded(check(), missing(keys[i], options.group![0], true))
    }
    const [rows, size] = [[] as Reply[], new ReplySize(WRITE_REPLY_BYTES_MAX)]
    for (const [i, result] of results.entries()) {
      const { ranges } = succeeded(result())
      if (ranges.length > 0 || afters[i] !== undefined) rows.push(keys[i]!, await entriesOf(plan, ranges, false, size))
    }
    return rows.length > 0 ? new Aggregate('rows', rows) : emptyGroupRead(plan, args)
  }
}

/** The answer to an XREADGROUP that has found nothing. While it waits, its streams may move into memory. */
export function emptyGroupRead(plan: Plan, args: Args): Reply | Blocked {
  const { count, timeoutMs, keys, ...options } = readOptions(plan, args, true)
  if (timeoutMs === undefined) return NO_ARRAY
  const [group, max] = [labelOf(options.group![0]), Math.min(count, shareOf(keys.length))]
  // A deleted group counts as having unlimited entries, which wakes all its blocked readers so that they get an error.
  const available = (name: string) => (plan.reads.view.unread(name, group) ?? Number.POSITIVE_INFINITY) / max
  const names = keys.map((key) => anyNameOf(plan.connection, key))
  return new Blocked({ names, timeoutMs, competition: `group ${group}`, available, args })
}

function consumerOf(plan: Plan, args: Args) {
  return { name: plan.name(args[1]), group: labelOf(args[2]!), consumer: labelOf(args[3]!) }
}

function xclaim(plan: Plan, args: Args): Answer {
  const { ids, after, ...options } = xclaimOptions(args, plan.connection.services.host.cluster.now())
  const position = after !== undefined && { after: idText(after) }
  const result = plan.add({ type: 'claim', ...consumerOf(plan, args), ids: ids.map(idText), ...options, ...position })
  return () => entriesOf(plan, succeeded(result(), missing(args[1], args[2])).ranges, !options.delivers)
}

function xautoclaim(plan: Plan, args: Args): Answer {
  const { from, ...options } = xautoclaimOptions(args)
  const result = plan.add({ type: 'claimIdle', ...consumerOf(plan, args), from: idText(from), ...options })
  return async () => {
    const { next, ranges, dropped } = succeeded(result(), missing(args[1], args[2]))
    return [idText(next), await entriesOf(plan, ranges, !options.delivers), dropped.map(idText)]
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
