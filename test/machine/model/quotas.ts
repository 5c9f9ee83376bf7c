/** Quotas in the reference model: a user's usage is recounted for each check. */

import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import type { Quota, QuotaUsage } from '../../../wire/model/quotas.ts'
import { roundedBytes, sumOf } from './capacity.ts'
import { excessOfCluster } from './cluster-limits.ts'
import { CUSTOMERS, isCustomer, nameOf } from './principals.ts'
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
/** Only these had shares before version 11. */
const OF_MESSAGES: readonly Quota[] = ['diskBytes', 'queuedMessages']
const exceeded = { code: 'LimitExceeded', message: ANY_TEXT } as const

function quotasOf(model: ModelState, user: string | undefined) {
  return model.users.find(({ name }) => name === nameOf(user))?.quotas ?? {}
}

export function hasDiskQuota(model: ModelState, user: string | undefined): boolean {
  return (quotasOf(model, user).diskBytes ?? quotasOf(model, user).queuedMessages) !== undefined
}

export function accountOf(model: ModelState, principal = ''): string {
  return model.machineVersion >= 11 ? principal : nameOf(principal)
}

/** The account of the user, if its messages and values are attributed to it. */
export function quotaOwnerOf(model: ModelState, user: string | undefined): string | undefined {
  return Object.keys(quotasOf(model, user)).some((name) => /^(disk|redis)(Keys|Bytes)$|Messages$/.test(name))
    ? accountOf(model, user)
    : undefined
}

export function messageUsageOf(model: ModelState, user: string | undefined, size: number): ModelUsage | undefined {
  if (!hasDiskQuota(model, user)) return undefined
  return { ...usageOfKey(model, user), quotaOwner: user!, bytes: roundedBytes(size + OVERHEAD) }
}

/** What a message with a key records of its customer, even if it counts toward no quota. */
export function usageOfKey(model: ModelState, user = ''): ModelUsage | undefined {
  return model.machineVersion >= 11 && isCustomer(user)
    ? { quotaOwner: user, bytes: 0, customer: user, leavesQueued: true }
    : undefined
}

/** Whether what `owner` has counts for `user`, which may also be one customer. */
export function isOf(user: string, owner: string | undefined): boolean {
  return (isCustomer(user) ? owner : nameOf(owner)) === user
}

/** By model, then by quota and customer. */
const allowances = new WeakMap<ModelState, Map<string, { amount: number; limit: number }>>()

/** At the upgrade, a customer keeps what it has of a quota that had no shares, if its share would refuse more. */
export function grantAllowances(model: ModelState): void {
  const granted = allowances.getOrInsert(model, new Map())
  for (const customer of CUSTOMERS) {
    const [own, all] = [usageOf(model, customer), usageOf(model, nameOf(customer))]
    for (const quota of (Object.keys(own) as Quota[]).filter((each) => !OF_MESSAGES.includes(each))) {
      const limit = quotasOf(model, customer)[quota]
      if (limit !== undefined && own[quota] >= limit - all[quota])
        granted.set(`${quota} ${customer}`, { amount: own[quota], limit })
    }
  }
}

/** A customer may have half of what the others leave. */
function exceedsShare(model: ModelState, customer: string, quota: Quota, count: number): boolean {
  const most = quotasOf(model, customer)[quota]
  if (!isCustomer(customer) || most === undefined || quota === 'connections' || count <= 0) return false
  return count > roomInShare(model, customer, quota, most)
}

/** What a user or customer may still add to a quota. */
export function roomOf(model: ModelState, owner: string, quota: Quota): number {
  const most = quotasOf(model, owner)[quota]
  if (most === undefined) return Number.POSITIVE_INFINITY
  return Math.max(0, isCustomer(owner) ? roomInShare(model, owner, quota, most) : most - usageOf(model, owner)[quota])
}

/** The dead letters that customers have received are limited apart, and each has half of what the others leave. */
export function mayReceiveDeadLetter(model: ModelState, customer: string): boolean {
  const { diskBytes, queuedMessages } = quotasOf(model, customer)
  const amountOf = (owner: string) =>
    sumOf(
      queuedUsages(model)
        .filter((each) => each.isReceived && isOf(owner, each.quotaOwner))
        .map(({ bytes }) => (diskBytes === undefined ? 1 : bytes)),
    )
  return amountOf(customer) < (diskBytes ?? queuedMessages!) - amountOf(nameOf(customer))
}

function roomInShare(model: ModelState, customer: string, quota: Quota, most: number): number {
  const allowance = allowances.get(model)?.get(`${quota} ${customer}`)
  const own = Math.max(
    0,
    usageOf(model, customer)[quota] - (allowance && most >= allowance.limit ? allowance.amount : 0),
  )
  const received = queuedUsages(model).filter((each) => each.isReceived && each.quotaOwner === customer)
  const amounts = received.map(({ bytes, isQueued }) => (quota === 'diskBytes' ? bytes : Number(isQueued)))
  const ofShareOnly = OF_MESSAGES.includes(quota) ? sumOf(amounts) : 0
  const ofOthers = usageOf(model, nameOf(customer))[quota] - (own - ofShareOnly)
  return Math.ceil((most - ofOthers) / 2) - own
}

function queuedUsages({ messages, streams }: ModelState) {
  const waiting = streams.flatMap(({ deadUsages = [] }) => deadUsages).map(({ usage }) => ({ usage, isDead: true }))
  return [...messages, ...waiting].flatMap(({ usage, isDead }) =>
    usage?.bytes ? { ...usage, isQueued: !(isDead && usage.leavesQueued) } : [],
  )
}

function queuedUsagesOf(model: ModelState, user: string) {
  return queuedUsages(model).filter((each) => isOf(user, each.quotaOwner) && (isCustomer(user) || !each.isReceived))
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
    sumOf(queuedUsagesOf(model, user).map(({ bytes }) => bytes)) +
    sumOf(logged.map(({ quotaOwner, bytes }) => (isOf(user, quotaOwner) ? bytes + OVERHEAD : 0)))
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
    this.#user = accountOf(model, user)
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
      if (replaced !== undefined && nameOf(quotaOwner) === nameOf(this.#user)) disk -= replaced.bytes + OVERHEAD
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
    if (more <= 0) return false
    if (OF_MESSAGES.includes(quota) && exceedsShare(this.#model, this.#sender, quota, planned)) return true
    return excessOf(this.#model, user, quota, planned) !== undefined
  }
}

/** `user` may also be one customer. */
export function usageOf(model: ModelState, user: string): QuotaUsage {
  // An id counts to the end of the second in which its time is over, and no longer than its queue or stream is there.
  const ids = model.published.filter(({ user: of, untilMs, queue, stream }) => {
    const isKept = Math.ceil(untilMs / 1000) * 1000 > model.timeMs
    const isGone = (queue && !model.queues.includes(queue)) || (stream && !model.streams.includes(stream))
    return isOf(user, of) && isKept && !isGone
  })
  const streams = model.streams.filter(({ creator }) => isOf(user, creator))
  return {
    queues: [...model.queues, ...model.streams, ...model.consumerGroups].filter(({ creator }) => isOf(user, creator))
      .length,
    dedupIds: ids.length + model.messages.filter(({ holds }) => isOf(user, holds?.user)).length,
    connections: model.sessions.filter((each) => isOf(user, each.user) && each.to !== undefined).length,
    schedules: model.schedules.filter(({ owner }) => isOf(user, owner)).length,
    keys: sumOf(streams.map((each) => countedBy(each).keys)),
    storeBytes: sumOf(streams.map((each) => countedBy(each).storeBytes)),
    partitions: sumOf(streams.map(({ partitions }) => partitions.length)),
    diskBytes: diskBytesOf(model, user),
    streamBindings: sumOf(streams.map(({ patterns }) => patterns.size)),
    exchanges: model.exchanges.filter(({ creator }) => isOf(user, creator)).length,
    bindings:
      sumOf(model.queues.map(({ creator, patterns }) => (isOf(user, creator) ? patterns.size : 0))) +
      model.bindings.filter((each) => isOf(user, ownerOfBinding(model, each))).length,
    consumers: model.consumers.filter((each) => isOf(user, each.user)).length,
    responders: model.listeners.filter(({ session }) => isOf(user, session.user)).length,
    queuedMessages: queuedUsagesOf(model, user).filter(({ isQueued }) => isQueued).length,
    delayedMessages: model.streams
      .flatMap(({ delayed }) => delayed)
      .filter(({ message }) => isOf(user, message.quotaOwner)).length,
    groupMembers: model.consumerGroups.flatMap(({ members }) => members).filter((each) => isOf(user, each.user)).length,
    committedOffsets: sumOf(
      model.consumerGroups.map(({ creator, offsets }) => (isOf(user, creator) ? offsets.length : 0)),
    ),
    scheduleBytes: sumOf(
      model.schedules.map(({ owner, definition }) =>
        isOf(user, owner) ? Buffer.byteLength(definition.message, 'base64') : 0,
      ),
    ),
    attributeBytes: sumOf([
      ...model.queues.map(({ creator, settings }) => (isOf(user, creator) ? attributeBytesOf(settings.protocol) : 0)),
      ...model.exchanges.map(({ creator, protocol }) => (isOf(user, creator) ? attributeBytesOf(protocol) : 0)),
    ]),
    redrives: model.redrives.filter((each) => !each.isDone && isOf(user, each.user || each.queue.creator)).length,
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
  if (model.machineVersion >= 11 && exceedsShare(model, user, quota, count)) return { ...exceeded }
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
