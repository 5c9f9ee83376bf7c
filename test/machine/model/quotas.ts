/** Quotas in the reference model: a user's usage is recounted for each check. */

import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import type { Quota, QuotaUsage } from '../../../wire/model/quotas.ts'
import { roundedBytes, sumOf } from './capacity.ts'
import { excessOfCluster } from './cluster-limits.ts'
import { isCustomer, nameOf } from './principals.ts'
import {
  ANY_TEXT,
  type ModelBinding,
  type ModelSession,
  type ModelState,
  type ModelStream,
  type ModelUsage,
} from './state.ts'
import { countedBy, isStore, KeyJudge, lastsOf } from './stream-keys.ts'

const OVERHEAD = 64
const exceeded = { code: 'LimitExceeded', message: ANY_TEXT } as const

function quotasOf(model: ModelState, user: string | undefined) {
  return model.users.find(({ name }) => name === nameOf(user))?.quotas ?? {}
}

export function hasDiskQuota(model: ModelState, user: string | undefined): boolean {
  return (quotasOf(model, user).diskBytes ?? quotasOf(model, user).queuedMessages) !== undefined
}

/** The user, if its messages and values are attributed to it. */
export function quotaOwnerOf(model: ModelState, user: string | undefined): string | undefined {
  return Object.keys(quotasOf(model, user)).some((name) => /^(disk|redis)(Keys|Bytes)$|Messages$/.test(name))
    ? nameOf(user)
    : undefined
}

export function messageUsageOf(model: ModelState, user: string | undefined, size: number): ModelUsage | undefined {
  return hasDiskQuota(model, user) ? { quotaOwner: user!, bytes: roundedBytes(size + OVERHEAD) } : undefined
}

function queuedUsages({ messages, streams }: ModelState): ModelUsage[] {
  return [...messages, ...streams.flatMap(({ deadUsages = [] }) => deadUsages)].flatMap(({ usage }) => usage ?? [])
}

/** No log is long enough for the machine to sum several appends to a stream in one span. */
function diskBytesOf(model: ModelState, user: string): number {
  const logged = model.streams.flatMap((stream) => [
    ...stream.delayed.map(({ message }) => message),
    ...(isStore(stream)
      ? [...lastsOf(stream).values()].map(({ offset, bytes }) => ({
          ...stream.partitions[0]!.messages[offset]!,
          bytes,
        }))
      : stream.partitions.flatMap(({ messages, first }) => messages.slice(first))),
  ])
  return (
    sumOf(queuedUsages(model).map((usage) => (nameOf(usage.quotaOwner) === user ? usage.bytes : 0))) +
    sumOf(logged.map(({ quotaOwner, bytes }) => (quotaOwner === user ? bytes + OVERHEAD : 0)))
  )
}

/** Judges the messages of one user by the limits of keys and by quotas, each as if those that have passed were stored. */
export class MessageJudge {
  readonly #model: ModelState
  readonly #user: string
  readonly #sender: string
  readonly #keys = new KeyJudge()
  readonly #planned = new Map<string, number>()

  constructor(model: ModelState, user: string) {
    this.#model = model
    this.#user = nameOf(user)
    this.#sender = user
  }

  rejectionOf(
    queues: number,
    streams: readonly ModelStream[],
    envelope: string,
    size: number,
    attributes: MessageAttributes,
    isLater: boolean,
  ) {
    const rejection = this.#keys.rejectionOf(streams, envelope, size, attributes, isLater)
    if (rejection !== undefined) return rejection
    let disk =
      queues * roundedBytes(size + OVERHEAD) + streams.filter((each) => !isStore(each)).length * (size + OVERHEAD)
    for (const { store, replaced, bytes } of this.#keys.writes) {
      const [keys, growth] = [
        Number(bytes !== undefined) - Number(replaced !== undefined),
        (bytes ?? 0) - (replaced?.bytes ?? 0),
      ]
      if (store.unreserved?.includes('maxKeys')) {
        const isFull = excessOfCluster(this.#model, 'storeKeys', this.#plan('cluster', keys))
        if ((keys > 0 && isFull) || this.#exceeds(store.creator, 'keys', keys)) return exceeded
      }
      if (store.unreserved?.includes('maxBytes')) {
        const isFull = excessOfCluster(this.#model, 'storeBytes', this.#plan('bytes of the cluster', growth))
        if ((growth > 0 && isFull) || this.#exceeds(store.creator, 'storeBytes', growth)) return exceeded
      }
      if (!isStore(store)) continue
      // A message that is not stored yet is an earlier one of this transaction.
      const { quotaOwner } = (replaced && store.partitions[0]!.messages[replaced.offset]) ?? { quotaOwner: this.#user }
      if (bytes !== undefined) disk += bytes + OVERHEAD
      if (replaced !== undefined && quotaOwner === this.#user) disk -= replaced.bytes + OVERHEAD
    }
    if (this.#exceeds(this.#user, 'queuedMessages', queues)) return exceeded
    if (isLater && this.#exceeds(this.#user, 'delayedMessages', streams.length)) return exceeded
    return this.#exceeds(this.#user, 'diskBytes', disk) ? exceeded : undefined
  }

  #plan(name: string, more: number): number {
    return this.#planned.set(name, (this.#planned.get(name) ?? 0) + more).get(name)!
  }

  #exceeds(user: string, quota: Quota, more: number): boolean {
    const planned = this.#plan(`${quota} ${nameOf(user)}`, more)
    return more > 0 && (excessOf(this.#model, user, quota, planned) !== undefined || this.#exceedsShare(quota, planned))
  }

  /** A customer may have half of what the others leave. */
  #exceedsShare(quota: Quota, planned: number): boolean {
    const most = quotasOf(this.#model, this.#user)[quota]
    if (!isCustomer(this.#sender) || most === undefined || !['diskBytes', 'queuedMessages'].includes(quota))
      return false
    const usages = queuedUsages(this.#model).filter(({ quotaOwner }) => quotaOwner === this.#sender)
    const own = quota === 'diskBytes' ? sumOf(usages.map(({ bytes }) => bytes)) : usages.length
    const ofOthers = usageOf(this.#model, this.#user)[quota] - own
    return own + planned > Math.ceil((most - ofOthers) / 2)
  }
}

export function usageOf(model: ModelState, user: string): QuotaUsage {
  // An id counts to the end of the second in which its time is over, and no longer than its queue or stream is there.
  const ids = model.published.filter(({ user: of, untilMs, queue, stream }) => {
    const isKept = Math.ceil(untilMs / 1000) * 1000 > model.timeMs
    const isGone = (queue && !model.queues.includes(queue)) || (stream && !model.streams.includes(stream))
    return nameOf(of) === user && isKept && !isGone
  })
  const streams = model.streams.filter(({ creator }) => nameOf(creator) === user)
  return {
    queues: [...model.queues, ...model.streams, ...model.consumerGroups].filter(
      ({ creator }) => nameOf(creator) === user,
    ).length,
    dedupIds: ids.length + model.messages.filter(({ holds }) => nameOf(holds?.user) === user).length,
    connections: model.sessions.filter((each) => nameOf(each.user) === user && each.to !== undefined).length,
    schedules: model.schedules.filter(({ owner }) => nameOf(owner) === user).length,
    keys: sumOf(streams.map((each) => countedBy(each).keys)),
    storeBytes: sumOf(streams.map((each) => countedBy(each).storeBytes)),
    partitions: sumOf(streams.map(({ partitions }) => partitions.length)),
    diskBytes: diskBytesOf(model, user),
    streamBindings: sumOf(streams.map(({ patterns }) => patterns.size)),
    exchanges: model.exchanges.filter(({ creator }) => nameOf(creator) === user).length,
    bindings:
      sumOf(model.queues.map(({ creator, patterns }) => (nameOf(creator) === user ? patterns.size : 0))) +
      model.bindings.filter((each) => nameOf(ownerOfBinding(model, each)) === user).length,
    consumers: model.consumers.filter((each) => nameOf(each.user) === user).length,
    responders: model.listeners.filter(({ session }) => nameOf(session.user) === user).length,
    queuedMessages: queuedUsages(model).filter(({ quotaOwner }) => nameOf(quotaOwner) === user).length,
    delayedMessages: model.streams
      .flatMap(({ delayed }) => delayed)
      .filter(({ message }) => message.quotaOwner === user).length,
    groupMembers: model.consumerGroups.flatMap(({ members }) => members).filter((each) => nameOf(each.user) === user)
      .length,
    committedOffsets: sumOf(
      model.consumerGroups.map(({ creator, offsets }) => (nameOf(creator) === user ? offsets.length : 0)),
    ),
    scheduleBytes: sumOf(
      model.schedules.map(({ owner, definition }) =>
        nameOf(owner) === user ? Buffer.byteLength(definition.message, 'base64') : 0,
      ),
    ),
    attributeBytes: sumOf([
      ...model.queues.map(({ creator, settings }) =>
        nameOf(creator) === user ? attributeBytesOf(settings.protocol) : 0,
      ),
      ...model.exchanges.map(({ creator, protocol }) => (nameOf(creator) === user ? attributeBytesOf(protocol) : 0)),
    ]),
    redrives: model.redrives.filter((each) => !each.isDone && nameOf(each.user || each.queue.creator) === user).length,
    // The model knows neither Kafka's producers nor Redis. test/machine/quotas/random.test.ts draws these.
    producers: 0,
    ...{ redisKeys: 0, redisBytes: 0, redisGroups: 0, redisPendingEntries: 0 },
    ...{ redisConsumers: 0, redisGaps: 0, transactionBatches: 0 },
  }
}

type Attributes = { readonly values: unknown } | null | undefined

function attributeBytesOf(attributes: Attributes): number {
  return Math.max(0, Buffer.byteLength(JSON.stringify(attributes?.values ?? {})) - 1000)
}

export function excessOfAttributes(model: ModelState, creator: string, before: Attributes, after: Attributes) {
  const growth = attributeBytesOf(after) - attributeBytesOf(before)
  return growth > 0 ? excessOf(model, creator, 'attributeBytes', growth) : undefined
}

/** The user that a new exchange or consumer records. */
export function recordedUser(model: ModelState, { user }: { readonly user: string }): string {
  return model.machineVersion >= 6 ? user : ''
}

export function ownerOfBinding(model: ModelState, { from, to }: ModelBinding): string {
  const targets = to.startsWith('*') ? model.exchanges : [...model.queues, ...model.streams]
  const source = model.exchanges.find(({ name }) => name === from)
  return (!to.startsWith('?') && targets.find(({ name }) => name === to.slice(1))?.creator) || source?.creator || ''
}

/** The rejection if the user cannot have `count` more. */
export function excessOf(
  model: ModelState,
  user: string,
  quota: Quota,
  count = 1,
): Omit<OutcomeNotice, 'sequence'> | undefined {
  const most = quotasOf(model, user)[quota]
  return most !== undefined && usageOf(model, nameOf(user))[quota] + count > most ? { ...exceeded } : undefined
}

export function attachedAs(
  model: ModelState,
  { user, identity }: Pick<ModelSession, 'user' | 'identity'>,
): ModelSession[] {
  return model.sessions.filter((each) => each.user === user && each.identity === identity && each.to !== undefined)
}

export function excessOfPrivateQueues(model: ModelState, session: ModelSession): ReturnType<typeof excessOf> {
  const sessions = attachedAs(model, session)
  const queues = model.queues.filter(({ owner }) => owner !== undefined && sessions.includes(owner))
  const most = quotasOf(model, session.user).privateQueuesPerIdentity
  return most !== undefined && queues.length >= most ? { ...exceeded } : undefined
}

/** The rejection if the user cannot give a stream these limits. Its creator needs room for the increase, others for all. */
export function excessOfStream(
  model: ModelState,
  user: string,
  known: ModelStream | undefined,
  wanted: Pick<ModelStream, 'maxKeys' | 'maxBytes' | 'unreserved'> & { readonly partitions: number },
): Omit<OutcomeNotice, 'sequence'> | undefined {
  const creator = known?.creator ?? user
  const changes = [
    ['keys', known ? countedBy(known).keys : 0, wanted.unreserved?.includes('maxKeys') ? 0 : wanted.maxKeys],
    [
      'storeBytes',
      known ? countedBy(known).storeBytes : 0,
      wanted.unreserved?.includes('maxBytes') ? 0 : wanted.maxBytes,
    ],
    ['partitions', known?.partitions.length ?? 0, wanted.partitions],
  ] as const
  return changes
    .filter(([, before, after]) => after > before)
    .flatMap(([quota, before, after]) => [
      excessOf(model, creator, quota, after - before),
      creator === user ? undefined : excessOf(model, user, quota, after),
    ])
    .find((each) => each !== undefined)
}
