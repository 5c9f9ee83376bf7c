/** Redis's list commands, for lists that are stored as meshmq queues. */

import { limits } from '../../../../wire/limits.ts'
import type { MessageHandle } from '../../../../wire/model/queued-message.ts'
import type { ListEnd, Operation } from '../../../../wire/redis/operations.ts'
import type { LogRange } from '../../../../wire/redis/results.ts'
import { systemClock } from '../../../base/clock.ts'
import { type Args, integer, timeoutMs, word } from '../../../redis-keyspace/base/arguments.ts'
import { isSame, latin1Of } from '../../../redis-keyspace/base/bytes.ts'
import { error, hasFailed, refusal, succeeded, syntaxError, wrongArity } from '../../../redis-keyspace/base/errors.ts'
import { Meter } from '../../../redis-keyspace/base/meter.ts'
import { Aggregate, NO_ARRAY } from '../../../redis-keyspace/base/replies.ts'
import { position } from '../../../redis-keyspace/commands/lists.ts'
import { emptyValue } from '../../../redis-keyspace/values/value.ts'
import {
  type Answer,
  type Commands,
  type Plan,
  type PlannedCommand,
  sharedWriting,
  type UnpredictedList,
} from '../command.ts'
import { isLoss, type Reads } from '../execution/reads.ts'
import { BLOCKING_KEYS_MAX, Blocked, POP } from '../execution/waiters.ts'
import { messageOfString, stringOf } from '../mapping.ts'
import { lengthOf } from './describe.ts'

/**
 * LREM loads this many list elements at a time to compare them with its argument. The number is small because elements
 * may be large, and each load must stay within the size limit for replies.
 */
const COMPARED_MAX = 4
/** How long a pop waits for elements that this node must fetch from a peer. That is enough for the peer to restart. */
const FETCH_WAIT_MS = 60_000

function endOf(arg: Buffer | undefined): ListEnd {
  const end = word(arg).toLowerCase()
  if (end !== 'left' && end !== 'right') throw syntaxError
  return end
}

async function stringsOf(reads: Reads, messages: readonly MessageHandle[]): Promise<Uint8Array[]> {
  return (await reads.messages(messages.map(({ index, position }) => ({ index, position, count: 1 })))).map(stringOf)
}

function push(end: ListEnd): PlannedCommand {
  return {
    arity: -3,
    ...sharedWriting,
    plan(plan, args) {
      const messages = args.slice(2).map(messageOfString)
      const name = plan.name(args[1])
      const jobId = messages.length === 1 ? plan.connection.services.host.redis.jobIdOf(name, args[2]!) : undefined
      const merged = messages.length === 1 && jobId === undefined ? mergePushes(plan, name, args[1]!) : []
      for (const each of merged) messages.push(messageOfString(each[2]!))
      const result = plan.add({ type: 'push', name, end, count: messages.length, ...(jobId && { jobId }) }, messages)
      return () => {
        const { length } = succeeded(result())
        if (merged.length === 0) return length
        // The list is shorter than the pushes only if it has got a limit meanwhile.
        const before = Math.max(0, length - messages.length)
        return new Aggregate(
          'sequence',
          messages.map((_, i) => Math.min(length, before + i + 1)),
        )
      }
    },
  }
}

/**
 * Takes the following pushes of one element to the same list. It must have no limit, so that each push adds one to its
 * length, and all replies follow from the last.
 */
function mergePushes(plan: Plan, name: string, key: Buffer): Args[] {
  if (plan.isTransaction) return []
  let isUnlimited: boolean | undefined
  return plan.mergeFollowing((args) => {
    if (args.length !== 3 || !isSame(args[1]!, key)) return false
    isUnlimited ??= hasNoLimit(plan.reads.view.queueInfo(name))
    return isUnlimited && plan.connection.services.host.redis.jobIdOf(name, args[2]!) === undefined
  })
}

function hasNoLimit(queue: ReturnType<Reads['view']['queueInfo']>): boolean {
  return queue !== undefined && (queue.maxLength ?? queue.maxBytes) === undefined
}

/** Plans a pop or a move. Returns a function that gives the name of the list that was popped, and the popped values. */
function planPop(plan: Plan, operation: Omit<Operation<'pop'>, 'type'>) {
  const result = plan.add({ type: 'pop', ...operation })
  return async () => {
    const { name, logRanges } = succeeded(result())
    return { name, values: (await poppedMessages(plan, name, logRanges)).map(stringOf) }
  }
}

/**
 * The popped elements have already left their list, so an error would lose them. Hence this ignores the size limit for
 * replies, waits long for a peer, and leaves out lost messages. It fails if all are lost, since an empty reply would mean
 * an empty list.
 */
async function poppedMessages({ connection }: Plan, name: string | undefined, logRanges: readonly LogRange[]) {
  const { host, stopping } = connection.services
  const deadlineMs = systemClock.now() + FETCH_WAIT_MS
  const mayWait = () => !stopping.aborted && systemClock.now() < deadlineMs
  const { load } = connection
  const read = (ranges: readonly LogRange[]) => load.run(() => host.redis.messagesAt(ranges, load.add, mayWait))
  return read(logRanges).catch(async (thrown: unknown) => {
    if (!isLoss(thrown)) throw thrown
    const parts: Uint8Array[][] = []
    for (const range of logRanges)
      parts.push(await read([range]).catch((each) => (isLoss(each) ? [] : Promise.reject(each))))
    const intact = parts.flat()
    const count = logRanges.reduce((sum, range) => sum + range.count, 0) - intact.length
    host.config.logger.warn('a Redis pop has skipped lost messages', { queue: name, count })
    return intact.length > 0 ? intact : Promise.reject(thrown)
  })
}

function pop(end: ListEnd): PlannedCommand {
  return {
    arity: -2,
    keys: [1, 1],
    flags: ['write'],
    plan(plan, args) {
      if (args.length > 3) throw wrongArity(word(args[0]))
      const outOfRange = error('value is out of range, must be positive')
      const count = args.length === 3 ? integer(args[2], outOfRange) : undefined
      if ((count ?? 0) < 0) throw outOfRange
      const popped = planPop(plan, {
        name: plan.name(args[1]),
        end,
        max: Math.min(count ?? 1, limits.returnedMessagesMax),
      })
      return async () => {
        const { name, values } = await popped()
        return count === undefined ? (values[0] ?? null) : name === undefined ? NO_ARRAY : values
      }
    },
  }
}

function waitFor({ reads }: Plan, names: readonly string[], timeoutMs: number, args: Args): Blocked {
  // A list that the user may no longer pop counts as available, which wakes the blocked command so that it gets the
  // error.
  const available = (name: string) => reads.view.poppable(name) ?? Number.POSITIVE_INFINITY
  return new Blocked({ names, timeoutMs, args, competition: POP, available })
}

/** Returns the remainder of the command's timeout, or undefined if the command does not block. */
function waitMsOf({ isTransaction, waitedMs }: Plan, timeoutMs: number | undefined): number | undefined {
  if (isTransaction || timeoutMs === undefined) return undefined
  return Math.min(limits.ttlMsMax, Math.max(1, Math.ceil((timeoutMs || Number.POSITIVE_INFINITY) - waitedMs)))
}

function blockingPop(end: ListEnd): PlannedCommand {
  return {
    arity: -3,
    keys: [1, -2],
    flags: ['write', 'blocking'],
    plan(plan, args) {
      const [keys, ms] = [args.slice(1, -1), timeoutMs(args.at(-1)!)]
      if (keys.length > BLOCKING_KEYS_MAX) throw refusal(`a command may wait for ${BLOCKING_KEYS_MAX} keys`)
      const names = keys.map((key) => plan.name(key))
      const popped = planPop(plan, { name: names[0]!, others: names.slice(1), end, max: 1, waitMs: waitMsOf(plan, ms) })
      return async () => {
        const { name, values } = await popped()
        if (name !== undefined) return [keys[names.indexOf(name)]!, values[0]!]
        return plan.isTransaction ? NO_ARRAY : waitFor(plan, names, ms, args)
      }
    },
  }
}

/** Defines LMOVE or one of its variants. `ends` parses which ends of the source and the destination are used. */
function move(arity: number, isBlocking: boolean, ends: (args: Args) => readonly [ListEnd, ListEnd]): PlannedCommand {
  return {
    arity,
    keys: [1, 2],
    flags: isBlocking ? ['write', 'blocking'] : ['write'],
    plan(plan, args) {
      const [end, toEnd] = ends(args)
      const ms = isBlocking ? timeoutMs(args.at(-1)!) : undefined
      const name = plan.name(args[1])
      const popped = planPop(plan, {
        name,
        end,
        max: 1,
        to: { name: plan.name(args[2]), end: toEnd },
        waitMs: waitMsOf(plan, ms),
      })
      return async () =>
        (await popped()).values[0] ?? (ms === undefined || plan.isTransaction ? null : waitFor(plan, [name], ms, args))
    },
  }
}

/**
 * LREM. The state machine does not read message bodies, so the adapter finds the elements that equal the argument. The
 * state machine then removes these elements, provided that all of them are still in the list.
 */
async function lrem(plan: Plan, args: Args): Promise<Answer> {
  const { reads } = plan
  const [count, name] = [integer(args[2]), plan.name(args[1])]
  const earlier = plan.earlierChanges(name)
  if ('sources' in earlier) return lremBySearch(plan, name, count, args[3]!, earlier)
  const removed = new Set(earlier.removed.map(keyOfHandle))
  await reads.catchUp()
  const { messages } = succeeded(reads.one({ type: 'peek', name, start: 0, stop: -1 }))
  const { version } = reads.describe(name)
  const left = removed.size === 0 ? messages : messages.filter((each) => !removed.has(keyOfHandle(each)))
  const ordered = count < 0 ? left.toReversed() : left
  const most = Math.abs(count) || Number.POSITIVE_INFINITY
  const equalPushedAt = (end: ListEnd) =>
    earlier.pushed[end].filter(({ message }) => args[3]!.equals(stringOf(message))).map(({ number }) => number)
  // LREM starts at one end of the list, and searches three parts in order: the elements that this transaction has
  // pushed at that end, the stored elements, and the elements that this transaction has pushed at the other end.
  const [near, far] = count < 0 ? (['right', 'left'] as const) : (['left', 'right'] as const)
  const before = equalPushedAt(near).reverse().slice(0, most)
  const storedMax = most - before.length
  const equal = await findEqual(reads, ordered, args[3]!, storedMax)
  const pushed = [...before, ...equalPushedAt(far).slice(0, storedMax - equal.length)]
  if (removed.size + equal.length + pushed.length > limits.removedMessagesMax)
    throw refusal(`LREM removes up to ${limits.removedMessagesMax} elements at once: give a count`)
  // Whether the search result stays valid if the list changes. Outside a transaction it does, because LREM can be
  // treated as having run at the time of the read. In a transaction it does only if `count` elements were found.
  const isComplete = equal.length === storedMax || !plan.isTransaction
  if (equal.length + pushed.length === 0 && isComplete) return () => 0
  plan.require({ name, messages: equal, version: isComplete ? undefined : version })
  const result = plan.add({ type: 'remove', name, messages: equal, ...(pushed.length > 0 && { pushed }) })
  return () => succeeded(result()).count
}

/**
 * Plans an LREM on a list whose content is unpredictable, because the same transaction has already popped from it,
 * moved elements into it or deleted it. The adapter lists all matching elements that could be in the list at that
 * point, and the state machine searches the list for them.
 */
async function lremBySearch(
  plan: Plan,
  name: string,
  count: number,
  value: Buffer,
  list: UnpredictedList,
): Promise<Answer> {
  const { reads } = plan
  const { takenMax, sources } = list
  await reads.catchUp()
  const max = Math.abs(count) || Number.MAX_SAFE_INTEGER
  const pushed = list.pushed.filter(({ message }) => value.equals(stringOf(message))).map(({ number }) => number)
  const messages: MessageHandle[] = []
  for (const each of new Set([name, ...sources.keys()])) {
    // If the transaction moves just one element out of this list, make the condition cover only that element.
    // Concurrent pushes to the list then cause no conflict.
    const end = sources.get(each)
    const next = end && reads.nextPopped(each, end)
    if (next !== undefined) {
      messages.push(...(await findEqual(reads, [next], value, 1)))
      plan.require({ name: each, messages: [next], nextAt: end })
      continue
    }
    const peeked = reads.one({ type: 'peek', name: each, start: 0, stop: -1 })
    const { version } = reads.describe(each)
    const stored = hasFailed(peeked, 'wrongKind') ? [] : succeeded(peeked).messages
    const most = sources.has(each) ? Number.POSITIVE_INFINITY : max + takenMax
    const equal = await findEqual(reads, count < 0 ? stored.toReversed() : stored, value, most)
    messages.push(...equal)
    plan.require(equal.length === most ? { name: each, messages: equal } : { name: each, version })
  }
  if (messages.length + pushed.length > limits.removedMessagesMax)
    throw refusal(`LREM after a pop or a move can choose among ${limits.removedMessagesMax} equal elements`)
  const result = plan.add({
    type: 'remove',
    name,
    messages,
    pushed,
    search: { from: count < 0 ? 'right' : 'left', max },
  })
  return () => succeeded(result()).count
}

/** Returns the first `most` elements that equal the value. Stops early once it has more than one LREM may remove. */
async function findEqual(reads: Reads, elements: readonly MessageHandle[], value: Buffer, most: number) {
  const equal: MessageHandle[] = []
  const wanted = Math.min(most, limits.removedMessagesMax + 1)
  for (let first = 0; first < elements.length && equal.length < wanted; first += COMPARED_MAX) {
    const part = elements.slice(first, first + COMPARED_MAX)
    const values = await stringsOf(reads, part)
    equal.push(...part.filter((_, i) => value.equals(values[i]!)))
  }
  return equal.slice(0, wanted)
}

function keyOfHandle({ index, position, orderIndex, orderNumber }: MessageHandle): string {
  return `${index} ${position} ${orderIndex} ${orderNumber}`
}

const given = (args: Args) => [endOf(args[3]), endOf(args[4])] as const
const rightToLeft = () => ['right', 'left'] as const
const reading = { keys: [1, 1], flags: ['readonly'] } as const

export const listCommands: Commands = {
  LPUSH: push('left'),
  RPUSH: push('right'),
  LPOP: pop('left'),
  RPOP: pop('right'),
  BLPOP: blockingPop('left'),
  BRPOP: blockingPop('right'),
  LMOVE: move(5, false, given),
  BLMOVE: move(6, true, given),
  RPOPLPUSH: move(3, false, rightToLeft),
  BRPOPLPUSH: move(4, true, rightToLeft),
  LREM: { arity: 4, keys: [1, 1], flags: ['write'], plan: lrem },
  LLEN: lengthOf('list'),
  LRANGE: {
    arity: 4,
    ...reading,
    plan(plan, args) {
      const result = plan.add({
        type: 'peek',
        start: integer(args[2]),
        stop: integer(args[3]),
        name: plan.name(args[1]),
      })
      return () => stringsOf(plan.reads, succeeded(result()).messages)
    },
  },
  LPOS: {
    arity: -3,
    ...reading,
    plan(plan, args) {
      const result = plan.add({ type: 'peek', name: plan.name(args[1]), start: 0, stop: -1 })
      return async () => {
        // The command only tests elements for equality. So keep a match flag for each element instead of its content.
        const [peeked, matches] = [result(), emptyValue('list')]
        const elements = 'messages' in peeked ? peeked.messages : []
        for (let first = 0; first < elements.length; first += COMPARED_MAX) {
          const values = await stringsOf(plan.reads, elements.slice(first, first + COMPARED_MAX))
          for (const value of values) matches.push('right', String(args[2]!.equals(value)))
        }
        return position(args.map(latin1Of).with(2, 'true'), new Meter(), () => succeeded(peeked) && matches)
      }
    },
  },
  LINDEX: {
    arity: 3,
    ...reading,
    plan(plan, args) {
      const index = integer(args[2])
      const result = plan.add({ type: 'peek', name: plan.name(args[1]), start: index, stop: index })
      return async () => (await stringsOf(plan.reads, succeeded(result()).messages))[0] ?? null
    },
  },
}
