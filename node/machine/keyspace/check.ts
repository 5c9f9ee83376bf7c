/** Checks a transaction before any of its operations is applied, so that no right and no limit stops it halfway. */
import { type Condition, namesOf, type Operation, type Transaction } from '../../../wire/keyspace/operations.ts'
import type { Stop } from '../../../wire/keyspace/results.ts'
import { limits } from '../../../wire/limits.ts'
import { Capacity } from '../commands/capacity.ts'
import { limitExceeded } from '../commands/result.ts'
import { partitionCount } from '../commands/streams.ts'
import { KeyWrites } from '../delivery/key-writes.ts'
import { lack, publishAuthorizer } from '../routing/authorize.ts'
import { isStored } from '../routing/streams.ts'
import type { Rejection } from '../state/outcomes.ts'
import { quotaRejection } from '../state/quotas.ts'
import { withEstimatedSize } from '../state/size-estimate.ts'
import { describe, kindOf, listLength, type ReadScope, storeOf, type WriteScope } from './keys.ts'
import { isReady } from './lists.ts'
import { needsOf } from './needs.ts'
import { othersOf } from './streams.ts'
import { messagesOf } from './validate.ts'
import { ensureStore } from './values.ts'

/** Checks the rights, the conditions and the ids of sealed messages. */
export function stopOf(scope: ReadScope, transaction: Transaction): Stop | undefined {
  const { operations, conditions = [] } = transaction
  const forbidden = scope.session.user === '' ? undefined : lackOfRights(scope, operations, conditions)
  if (forbidden !== undefined) return { code: forbidden.code, message: forbidden.message }
  const unmet = conditions.findIndex((condition) => !holds(scope, condition))
  if (unmet >= 0) return { unmet }
  const needs = needsOf(scope.state, transaction)
  return needs.length > 0 ? { needs } : undefined
}

function holds(scope: ReadScope, { name, version, kinds, messages = [] }: Condition): boolean {
  const key = describe(scope, name)
  if ((version ?? key.version) !== key.version || kinds?.includes(key.kind) === false) return false
  return messages.every((handle) => isReady(scope.state.queues.get(name), handle))
}

function lackOfRights(
  scope: ReadScope,
  operations: readonly Operation[],
  conditions: readonly Condition[],
): Rejection | undefined {
  const { state, session } = scope
  for (const name of new Set([...conditions.map(({ name }) => name), ...operations.flatMap(namesOf)])) {
    const forbidden = lack(state, session, 'queues', name)
    if (forbidden !== undefined) return forbidden
  }
  const authorize = publishAuthorizer(state, session)!
  for (const { type, name } of operations) {
    const forbidden = type === 'append' ? authorize(name) : type === 'delete' ? lackOfDeletion(scope, name) : undefined
    if (forbidden !== undefined) return forbidden
  }
  return undefined
}

/** Users delete their own streams, as long as no group and no binding depends on them. */
function lackOfDeletion({ state, session }: ReadScope, name: string): Rejection | undefined {
  const stream = state.streams.get(name)
  if (stream === undefined) return undefined
  const isUsed = stream.groups.size + stream.bindings.size + state.exchanges.countTo(stream) > 0
  return stream.creator === session.user && !isUsed ? undefined : lack(state, session, 'manage')
}

/** The most that a transaction may add to the state. It counts operations that will fail, too. */
export class Growth {
  queues = 0
  streams = 0
  /** It writes a value, and the store of the values is missing. */
  needsStore = false
  readonly #scope: WriteScope
  #groups = 0
  #holders = 0
  #pending = 0
  #spans = 0

  constructor(scope: WriteScope, operations: readonly Operation[]) {
    this.#scope = scope
    const { state } = scope
    const planned = new Map<string, 'queue' | 'stream' | undefined>()
    const plan = (name: string, kind: 'queue' | 'stream') => {
      const present = state.queues.has(name) ? 'queue' : state.streams.has(name) ? 'stream' : undefined
      if ((planned.has(name) ? planned.get(name) : present) !== kind) this[`${kind}s`]++
      planned.set(name, kind)
    }
    let added = 0
    for (const operation of operations) {
      const { name } = operation
      const stream = state.streams.get(name)
      const group = 'group' in operation ? stream?.readerGroups.get(operation.group as string) : undefined
      if (operation.type === 'delete') planned.set(name, undefined)
      else if (operation.type === 'put') this.needsStore = storeOf(state) === undefined
      else if (operation.type === 'push') plan(name, 'queue')
      else if (operation.type === 'pop' && operation.to !== undefined) plan(operation.to.name, 'queue')
      else if (operation.type === 'erase') this.#spans += operation.ids.length
      else if (operation.type === 'claim' && operation.isForced) this.#pending += operation.ids.length
      else if (operation.type === 'take' && operation.holds) {
        const unread = stream === undefined ? 0 : stream.partitions[0]!.next - (group?.offset ?? 0)
        this.#pending += Math.min(operation.max, unread + added)
      }
      if ((operation.type === 'append' || operation.type === 'createGroup') && operation.creates) plan(name, 'stream')
      if (operation.type === 'createGroup' && group === undefined) this.#groups++
      if (addsHolder(operation) && !group?.holders.has(operation.holder)) this.#holders++
      added += messagesOf(operation)
    }
  }

  /** The number of ids that it may use up. */
  get ids(): number {
    return this.queues + this.streams + Number(this.needsStore)
  }

  rejection(): Rejection | undefined {
    const { state, session } = this.#scope
    const { queues, streams } = this
    const { groups, holders, pending } = state.readerTotals
    return (
      excess(0, this.ids, limits.createdKeysMax, 'new lists and streams in one transaction') ??
      excess(state.queues.size, queues, limits.queuesMax, 'queues') ??
      excess(
        streams && partitionCount(state),
        streams && streams + Number(this.needsStore),
        limits.partitionsMax,
        'streams and partitions',
      ) ??
      (queues + streams > 0 ? quotaRejection(state, session.user, 'queues', queues + streams) : undefined) ??
      (streams > 0 ? quotaRejection(state, session.user, 'partitions', streams) : undefined) ??
      excess(groups, this.#groups, limits.readerGroupsMax, 'reader groups') ??
      excess(holders, this.#holders, limits.holdersMax, 'consumers in reader groups; delete those that have ended') ??
      excess(pending, this.#pending, limits.pendingEntriesMax, 'pending entries; acknowledge them') ??
      excess(
        state.streamTotals.deletedSpans,
        this.#spans,
        limits.deletedSpansMax,
        'gaps of deleted messages; trim the streams',
      )
    )
  }
}

function addsHolder(
  operation: Operation,
): operation is Operation<'addHolder' | 'take' | 'retake' | 'claim' | 'claimIdle'> {
  return ['addHolder', 'take', 'retake', 'claim', 'claimIdle'].includes(operation.type)
}

function excess(present: number, more: number, max: number, what: string): Rejection | undefined {
  return more > 0 && present + more > max ? limitExceeded(`there would be more than ${max} ${what}`) : undefined
}

/** Checks the messages against the limits of their stores, queues and streams. */
export function lackOfRoom(scope: WriteScope, operations: readonly Operation[]): Rejection | undefined {
  const { state, context, session, frame } = scope
  const [keys, capacity] = [new KeyWrites(state), new Capacity(context, session, [])]
  const intoList = (name: string, bytes: number) => {
    const queue = state.queues.get(name)
    return queue === undefined ? capacity.takeInNewQueue() : capacity.take({ queues: [queue], cost: 0 }, bytes, false)
  }
  let i = scope.message
  for (const operation of operations) {
    const { type, name } = operation
    const end = i + messagesOf(operation)
    let rejection: Rejection | undefined
    if (type === 'put') {
      rejection = ensureStore(context)
      const target = storeOf(state)!
      rejection ??= keys.take({ queues: [], target, cost: 0 }, frame, i, undefined, false)
    } else if (type === 'push') {
      for (; i < end; i++) rejection ??= intoList(name, frame.countedSize(i))
    } else if (type === 'append') {
      const others = othersOf(state, name)
      for (; isStored(others) && i < end; i++) {
        rejection ??=
          keys.take(others, frame, i, undefined, false) ?? capacity.take(others, frame.countedSize(i), false)
      }
    } else if (type === 'pop' && operation.to !== undefined && operation.to.name !== name) {
      const source = kindOf(state, name) === 'list' ? state.queues.get(name)! : undefined
      const bytes = source && withEstimatedSize(source, source.backlog.oldest?.metadata)?.bytes
      const count = Math.min(operation.max, source === undefined ? 0 : listLength(source))
      for (let moved = 0; moved < count; moved++) rejection ??= intoList(operation.to.name, bytes ?? 0)
    }
    if (rejection !== undefined) return rejection
    i = end
  }
  return undefined
}
