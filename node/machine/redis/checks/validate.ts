/** Validates the structure of a Redis pipeline frame, which comes from a client and may contain anything. */

import { COMMANDS_MARK } from '../../../../wire/frames/pipeline.ts'
import type { PublishFrame } from '../../../../wire/frames/publish.ts'
import { isObject } from '../../../../wire/guards.ts'
import { limits } from '../../../../wire/limits.ts'
import { queueNameProblem } from '../../../../wire/model/names.ts'
import { isIdText } from '../../../../wire/redis/entry-id.ts'
import {
  keyKinds,
  type LoadedOffsets,
  listEnds,
  messageDestination,
  type Operation,
  type OperationFields,
  type OperationType,
  type RedisTransaction,
  ttlConditions,
} from '../../../../wire/redis/operations.ts'
import { isLongName, RESIDENT_NAME_BYTES_MAX } from '../../../redis-keyspace/base/names.ts'
import { decodeSection } from '../../../redis-keyspace/section.ts'
import type { Rules } from '../../base/rules.ts'
import { isHandle } from '../../commands/messages.ts'
import { readValue, type Value } from '../../entry/msgpack-reader.ts'

type Check = (value: Value) => boolean
type Checks<Fields> = { readonly [Name in keyof Fields]-?: Check }

const upTo =
  (max: number): Check =>
  (value) =>
    Number.isSafeInteger(value) && (value as number) >= 0 && (value as number) <= max && !Object.is(value, -0)
const optional =
  (check: Check): Check =>
  (value) =>
    value === undefined || check(value)
const oneOf =
  (values: readonly Value[]): Check =>
  (value) =>
    values.includes(value)
const listOf =
  (check: Check, max: number): Check =>
  (value) =>
    Array.isArray(value) && value.length <= max && value.every(check)
const tuple =
  (...checks: Check[]): Check =>
  (value) =>
    Array.isArray(value) && value.length === checks.length && checks.every((check, i) => check(value[i]))

function fields(checks: Readonly<Record<string, Check>>): Check {
  const entries = Object.entries(checks)
  return (value) => isObject(value) && entries.every(([name, check]) => check(value[name]))
}

const ITEMS_MAX = limits.batchMessagesMax
const flag = oneOf([true, false])
const whole = upTo(Number.MAX_SAFE_INTEGER)
const ttlMs = upTo(limits.ttlMsMax)
const count: Check = (value) => value !== 0 && whole(value)
const name: Check = (value) => typeof value === 'string' && queueNameProblem(value) === undefined
const label: Check = (value) => typeof value === 'string' && value !== '' && value.length <= limits.nameBytesMax
const end = oneOf(listEnds)
const id: Check = isIdText
const ids = listOf(id, ITEMS_MAX)
const max = upTo(limits.returnedMessagesMax)
const messages = listOf(isHandle, limits.removedMessagesMax)
/**
 * A validator that accepts any value. It is used for the operation fields that were added after machine version 5.
 * Version 5 ignores these fields, so they must not make a pipeline invalid. Later versions validate them on use.
 */
const checkedOnUse: Check = () => true
const [group, consumer] = [label, label]

const operationChecks: { readonly [Type in OperationType]: Checks<OperationFields[Type]> } = {
  describe: { isExistenceOnly: checkedOnUse },
  put: { ttlMs: optional((value) => value === 'kept' || (value !== 0 && ttlMs(value))), count: oneOf([1]) },
  expire: { ttlMs: optional(ttlMs), when: listOf(oneOf(ttlConditions), ttlConditions.length) },
  delete: {},
  push: { end, count, jobId: checkedOnUse },
  pop: {
    others: optional(listOf(name, ITEMS_MAX)),
    end,
    max,
    to: optional(fields({ name, end })),
    waitMs: checkedOnUse,
  },
  peek: { start: Number.isSafeInteger, stop: Number.isSafeInteger },
  remove: { messages, pushed: checkedOnUse, search: checkedOnUse },
  append: { count, creates: flag, id: optional(id), isLowest: optional(flag) },
  trim: { length: optional(whole), id: optional(id), max: optional(whole) },
  erase: { ids },
  range: {
    from: id,
    to: id,
    max,
    isReversed: optional(flag),
    rest: optional(tuple(whole, whole, whole)),
    isContinued: checkedOnUse,
  },
  inspect: { depth: upTo(2), group: optional(group), max: optional(whole) },
  createGroup: { group, after: optional(id), creates: flag },
  moveGroup: { group, after: optional(id) },
  deleteGroup: { group },
  addConsumer: { group, consumer },
  deleteConsumer: { group, consumer },
  take: { group, consumer, max, holds: flag },
  retake: { group, consumer, from: id, max },
  acknowledge: { group, ids },
  listPending: { group, from: id, to: id, max: whole, minIdleMs: whole, consumer: optional(consumer) },
  claim: {
    group,
    consumer,
    ids,
    minIdleMs: whole,
    delivers: flag,
    idleMs: optional(upTo(2 ** 48)),
    deliveries: optional(whole),
    isForced: optional(flag),
    after: optional(id),
  },
  claimIdle: { group, consumer, from: id, max, minIdleMs: whole, delivers: flag },
}

const byType = new Map<Value, Check>(
  Object.entries(operationChecks).map(([type, checks]) => [
    type,
    fields({ name, isChained: optional(flag), ...checks }),
  ]),
)
const operation: Check = (value) => isObject(value) && byType.get(value.type)?.(value) === true
const condition = fields({
  name: (value) => typeof value === 'string' && value.length <= RESIDENT_NAME_BYTES_MAX,
  version: optional((value) => typeof value === 'string'),
  kinds: optional(listOf(oneOf(keyKinds), keyKinds.length)),
  messages: optional(messages),
  nextAt: optional(end),
})
const sealedIds = fields({
  streamId: whole,
  offsets: listOf(tuple(id, whole), 2 * ITEMS_MAX),
  runs: listOf(
    tuple(whole, upTo(limits.frameMessagesMax), (value) => value === '' || id(value)),
    ITEMS_MAX,
  ),
  isFull: optional(flag),
})
const transactionWith = (conditionsMax: number): Check =>
  fields({
    operations: listOf(operation, ITEMS_MAX),
    conditions: optional(listOf(condition, conditionsMax)),
    sealed: optional(listOf(sealedIds, limits.partitionsMax)),
  })
const smallTransaction = transactionWith(ITEMS_MAX)
const largeTransaction = transactionWith(ITEMS_MAX + limits.watchedKeysMax)
const transactionOf = (rules: Rules): Check => (rules.allowsLargeTransactions ? largeTransaction : smallTransaction)
const NO_OPERATIONS: RedisTransaction = { operations: [] }

const pushed = listOf(upTo(limits.frameMessagesMax), limits.removedMessagesMax)

/**
 * Returns the elements that an LREM removes from those pushed earlier in the same transaction, as message numbers
 * within the frame. The result is empty before machine version 6, or if the field `pushed` is invalid.
 */
export function pushedOf(rules: Rules, operation: Operation<'remove'>): readonly number[] {
  return rules.usesBothListEnds && pushed(operation.pushed as Value) ? operation.pushed! : []
}

const search = fields({ from: end, max: whole })

/** Returns the `search` of an LREM. Undefined before machine version 6, or if the field is missing or invalid. */
export function searchOf(rules: Rules, operation: Operation<'remove'>): Operation<'remove'>['search'] {
  return rules.usesBothListEnds && search(operation.search as Value) ? operation.search : undefined
}

const places = listOf(tuple(whole, whole), ITEMS_MAX)
const loadedOffsets = fields({ entries: places, lost: places, isFull: optional(flag) })

export function loadedOf({ loaded }: RedisTransaction): LoadedOffsets {
  return loadedOffsets(loaded as unknown as Value) ? loaded! : { entries: [], lost: [] }
}

export function messagesOf(operation: Operation): number {
  return operation.type === 'put' || operation.type === 'push' || operation.type === 'append' ? operation.count : 0
}

/**
 * Decodes and validates a pipeline, and returns its transactions. Returns undefined if it is malformed, or if the frame's
 * messages do not have the number, destinations and keys that its operations need.
 */
export function transactionsOf(rules: Rules, frame: PublishFrame): readonly RedisTransaction[] | undefined {
  const section = frame.pipeline
  const transactions =
    rules.hasResidentKeys && section[0] === COMMANDS_MARK
      ? withCommands(rules, section)
      : withoutCommands(rules, section)
  if (transactions === undefined) return undefined
  let i = 0
  for (const { operations, conditions } of transactions) {
    if (conditions?.some((each) => !name(each.name) && !(rules.hasResidentKeys && isLongName(each.name))))
      return undefined
    for (const operation of operations) {
      const { type, name } = operation
      const end = i + messagesOf(operation)
      if (end > frame.count) return undefined
      const destination = messageDestination(operation)
      for (; i < end; i++) {
        const isKeyRight = frame.keyOf(i) === (type === 'put' ? name : undefined) && frame.priorityOf(i) === undefined
        if (frame.topic(frame.topicNumber(i)) !== destination || !isKeyRight) return undefined
      }
    }
  }
  return transactions
}

function withoutCommands(rules: Rules, section: Uint8Array): RedisTransaction[] | undefined {
  const value = readValue(section)
  const pipeline = listOf(transactionOf(rules), ITEMS_MAX)
  return pipeline(value) ? (value as unknown as RedisTransaction[]).map((each) => joined(each)) : undefined
}

function withCommands(rules: Rules, section: Uint8Array): RedisTransaction[] | undefined {
  const transaction = transactionOf(rules)
  const transactions = decodeSection(section, rules.allowsLargeTransactions)?.map(({ commands, contents, rest }) => {
    const value = rest && readValue(rest)
    if (rest !== undefined && (!transaction(value) || (commands.length === 0 && contents.length > 0))) return undefined
    return joined((value as RedisTransaction | undefined) ?? NO_OPERATIONS, commands, contents)
  })
  return transactions?.every((each) => each !== undefined) ? transactions : undefined
}

/** Builds a transaction from the known fields only. The decoded input may have other, unvalidated fields. */
function joined(
  { operations, conditions, sealed, loaded, isStrict }: RedisTransaction,
  commands?: RedisTransaction['commands'],
  contents?: RedisTransaction['contents'],
): RedisTransaction {
  return {
    operations,
    conditions,
    sealed,
    loaded,
    isStrict,
    commands: commands?.length ? commands : undefined,
    contents: contents?.length ? contents : undefined,
  }
}
