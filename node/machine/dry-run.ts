/**
 * Applies commands to a copy of the definitions: virtual hosts, queues, streams, exchanges, bindings, overrides,
 * policies, limits, schedules and users, without any message. An import of definitions uses it to learn whether the
 * cluster would reject a part, before it changes anything. The real command handlers run, so no rule is written twice.
 */

import { LOG_HEADER_BYTES, viewOf } from '../../wire/frame.ts'
import { isRemoval } from '../../wire/frames/control.ts'
import { clusterLimits, LIMIT_NAMES } from '../../wire/model/cluster-limits.ts'
import { settingText } from './base/setting-text.ts'
import { clientOf, forwardingOf, inUseText, type Source, sourcesOf, sourceText } from './commands/deletion/in-use.ts'
import { strictQueueRejection, strictStreamRejection } from './commands/deletion/strict-deletion.ts'
import { applyIfAllowed } from './commands/permissions.ts'
import { invalid, precondition } from './commands/result.ts'
import { declareStream } from './commands/streams/streams.ts'
import { commandOf } from './commands/table.ts'
import { type Fields, readFields } from './entry/msgpack-reader.ts'
import { addTopicBinding, changeSettings } from './lifecycle/queues.ts'
import { createState, kafkaOf } from './protocols.ts'
import { ApplyContext } from './state/apply-context.ts'
import { AbsentQueue, Exchange } from './state/exchanges.ts'
import type { Rejection } from './state/outcomes.ts'
import { addStreamGroup, keepKeys, Queue, Session, type State } from './state/state.ts'
import { recountStream, uncountStream } from './state/usage/streams.ts'

export class DryRun {
  readonly #copy = createState()
  readonly #live: State
  readonly #session: Session
  /** The sources that led to a pruned object, each with its route at that time. */
  readonly #sources = new Map<Source, { readonly route: string; readonly problem: string }>()
  /** The names of the pruned streams, by their ids in the live state. */
  readonly prunedStreams = new Map<number, string>()

  private constructor(live: State, { id, name, user, isTrusted }: Session) {
    this.#live = live
    this.#session = Object.assign(new Session(id, name, 0, 0, 0, user), { isTrusted })
  }

  /**
   * Creates a dry run with a copy of the definitions, and yields after each copied object. Entries may be applied
   * meanwhile. Like any change after the copy, they may make the result of the dry run wrong.
   */
  static *of(state: State, session: Session): Generator<undefined, DryRun> {
    const run = new DryRun(state, session)
    const copy = run.#copy
    copy.machineVersion = state.machineVersion
    copy.appliedIndex = state.appliedIndex
    copy.bucket.name = state.bucket.name
    copy.protectedPatterns = state.protectedPatterns
    copy.overrides.replaceAll([...state.overrides])
    for (const policy of state.policies.all()) copy.policies.set(policy)
    for (const schedule of state.schedules) copy.schedules.set(schedule)
    for (const { creator } of kafkaOf(state).consumerGroups.byName.values()) copy.users.queues.add(creator, 1)
    yield* copyUsers(state, copy)
    const stranger = new Session(0, '', 0, 0, 0)
    const queues = [...state.queues.values()]
    yield* copyQueues(queues, copy, (owner) => (owner === session ? run.#session : stranger))
    // The streams may exceed a limit that was lowered, so the real limits apply only after they are copied.
    for (const name of LIMIT_NAMES) copy.limits.set(name, clusterLimits[name].highest)
    yield* copyStreams(state, copy, stranger)
    copy.limits.clear()
    for (const [name, value] of state.limits) copy.limits.set(name, value)
    // The queues' settings are copied only now, because they may name other queues and streams.
    yield* copySettings(queues, copy)
    yield* copyExchanges(state, copy)
    return run
  }

  /** Applies a MessagePack-encoded command. Returns why the cluster would reject it. */
  apply(command: Uint8Array): Rejection | undefined {
    // `readFields` skips a frame header, which this bare command lacks. The negative start offset makes up for that.
    const fields = readFields(command, viewOf(command), -LOG_HEADER_BYTES, LOG_HEADER_BYTES + command.length)
    const context = new ApplyContext(this.#copy, ++this.#copy.appliedIndex)
    context.frame = 0
    const row = commandOf(this.#copy, fields?.type)
    if (fields === undefined || !row?.dryRun) return invalid('no such command in a dry run')
    this.#recordSources(fields)
    const result = applyIfAllowed(row, context, this.#session, fields)
    if (result === undefined || !('code' in result)) return this.#useRejection(fields)
    return result.code === 'NotFound' && isRemoval(fields.type as string) ? undefined : result
  }

  /** The copy has neither messages nor consumers, so a strict deletion is also checked against the live state. */
  #useRejection({ type, strict, queue, stream }: Fields): Rejection | undefined {
    if (strict !== true || (type !== 'deleteQueue' && type !== 'deleteStream')) return undefined
    const live = this.#live
    const target = type === 'deleteQueue' ? live.queues.get(queue as string) : live.streams.get(stream as string)
    if (target === undefined) return undefined
    if (!(target instanceof Queue)) this.prunedStreams.set(target.id, target.name)
    const rejection = target instanceof Queue ? strictQueueRejection(live, target) : strictStreamRejection(live, target)
    const use = clientOf(live, target, { workUnits: 0 })
    return rejection ?? (use === undefined ? undefined : precondition(inUseText(target, use)))
  }

  #recordSources({ type, strict, ifUnused, queue, stream, exchange }: Fields): void {
    const copy = this.#copy
    const table = type === 'deleteExchange' ? copy.exchanges : type === 'deleteQueue' ? copy.queues : copy.streams
    const target = (strict ?? ifUnused) === true ? table.get((queue ?? stream ?? exchange) as string) : undefined
    for (const source of target === undefined ? [] : sourcesOf(copy, target, copy)) {
      const route = settingText(forwardingOf(copy, source))
      this.#sources.set(source, { route, problem: inUseText(target!, sourceText(source)) })
    }
  }

  /** Call it after the last command. Names a pruned object whose source has neither been pruned nor redirected. */
  danglingRoute(): string | undefined {
    const copy = this.#copy
    for (const [source, { route, problem }] of this.#sources) {
      const remains = (source instanceof Queue ? copy.queues : copy.exchanges).get(source.name) === source
      if (remains && settingText(forwardingOf(copy, source)) === route) return problem
    }
    return undefined
  }
}

function* copyUsers({ users }: State, { users: copies }: State): Generator<undefined> {
  for (const { name, password, tokens, accessKeys, trust, rights, denied, quotas, metadata } of [...users]) {
    const user = Object.assign(copies.add(name), { password, quotas })
    copies.setPermissions(user, rights, denied)
    copies.setMetadata(user, metadata)
    for (const [token, digest] of tokens) copies.setToken(user, token, digest)
    for (const id of accessKeys) copies.addAccessKey(user, id)
    for (const rule of trust.keys()) copies.addRule(user, rule)
    yield
  }
}

function* copyQueues(
  queues: readonly Queue[],
  copy: State,
  ownerFor: (owner: Session) => Session,
): Generator<undefined> {
  for (const { id, name, durable, owner, creator, defaults, policies } of queues) {
    const queue = Object.assign(new Queue(id, name, durable, owner && ownerFor(owner)), { creator, defaults, policies })
    copy.queues.set(name, queue)
    copy.users.queues.add(creator, 1)
    yield
  }
}

function* copySettings(queues: readonly Queue[], copy: State): Generator<undefined> {
  for (const { name, settings, bindings } of queues) {
    const queue = copy.queues.get(name)!
    changeSettings(copy, queue, settings)
    for (const pattern of bindings) addTopicBinding(copy, queue, pattern)
    yield
  }
}

/** The session `anybody` has no user, so no permissions or quotas apply. */
function* copyStreams(state: State, copy: State, anybody: Session): Generator<undefined> {
  for (const { name, creator, partitions, bindings, delayed, maxKeys, maxBytes, kind, offload, usage } of [
    ...state.streams.values(),
  ]) {
    const context = new ApplyContext(copy, ++copy.appliedIndex)
    context.frame = 0
    declareStream(context, anybody, {
      stream: name,
      retention: {},
      partitions: partitions.length,
      bind: [...bindings.keys()],
      compacted: kind === 'compacted',
    })
    const stream = copy.streams.get(name)!
    uncountStream(copy, stream)
    Object.assign(stream, { creator, offload })
    Object.assign(stream.usage, { reservesKeys: usage.reservesKeys, reservesBytes: usage.reservesBytes })
    // A non-empty stream refuses to turn on key tracking. Use up one offset, so that the dry run's copy refuses too.
    if (partitions[0]!.next + delayed > 0) stream.partitions[0]!.takeOffset()
    if (maxKeys > 0) keepKeys(stream, maxKeys, maxBytes)
    recountStream(copy, stream)
    copy.users.queues.add(creator, 1)
    yield
  }
  for (const { queue, stream } of state.groups.values()) {
    const [ownQueue, ownStream] = [copy.queues.get(queue.name), copy.streams.get(stream.name)]
    if (ownQueue !== undefined && ownStream !== undefined) addStreamGroup(copy, ownQueue, ownStream)
  }
}

function* copyExchanges(state: State, { exchanges: copies, queues, streams }: State): Generator<undefined> {
  const exchanges = [...state.exchanges]
  for (const prefix of state.exchanges.virtualHosts) copies.addVirtualHost(prefix)
  for (const [name, metadata] of state.exchanges.virtualHostMetadata) copies.virtualHostMetadata.set(name, metadata)
  for (const each of exchanges) {
    if (copies.get(each.name) === undefined) copies.add(new Exchange(each.name, each))
    copies.get(each.name)!.policies = each.policies
    copies.setProtocol(copies.get(each.name)!, each.protocol, each.protocolBytes)
  }
  for (const { name, bindings } of exchanges) {
    for (const binding of [...bindings]) {
      const table = binding.to instanceof Exchange ? copies : binding.to instanceof Queue ? queues : streams
      const to = binding.to instanceof AbsentQueue ? copies.absentQueue(binding.to.name) : table.get(binding.to.name)
      if (to !== undefined) copies.bind({ ...binding, from: copies.get(name)!, to })
      yield
    }
  }
}
