/** Dead letters in the reference model: their records, and which queues get a republished message. */

import type { DeathReason } from '../../../wire/frames/deliver.ts'
import type { DeadLetterRoute, QueueSettings } from '../../../wire/model/queue-settings.ts'
import { isRefused } from './authors.ts'
import { sizeOnLeaving } from './capacity.ts'
import {
  carriesUnauthorizedKey,
  needsHeaders,
  queuesReached,
  reachesTopics,
  readsHeaders,
  streamsReached,
} from './exchanges.ts'
import { destinedExchange, destinedQueue, exchangeDestination } from './names.ts'
import { hostOf, isBuiltIn, localName, rootName } from './namespaces.ts'
import { has, isCovered, isStreamDenied, mayHaveLettersOf } from './permissions.ts'
import { hasClaim, isCustomer, nameOf } from './principals.ts'
import { accountOf, hasDiskQuota, messageUsageOf, usageOfKey } from './quotas.ts'
import {
  DEAD_LETTERS,
  type ModelDeath,
  type ModelMessage,
  type ModelQueue,
  type ModelState,
  type ModelStream,
  type ModelTrail,
} from './state.ts'

type Dying = Pick<ModelMessage, 'queue' | 'deaths' | 'sent' | 'trail'>

/** Where a dead letter goes. `to`: the destination to which it was republished. */
export interface DeadLetterTarget {
  readonly queues: readonly ModelQueue[]
  readonly streams?: readonly ModelStream[]
  readonly to?: string | undefined
}

/**
 * What a message stores when it is published to a queue with this route: its destination, and its headers if any
 * headers exchange exists. The messages of these tests have no headers but those in their destinations. A message of 0
 * bytes has no readable headers.
 */
export function rememberedBy(
  model: ModelState,
  route: QueueSettings['deadLetter'],
  destination: string,
  bytes: number,
): string | undefined {
  if (typeof route !== 'object' || 'drop' in route) return undefined
  const isDeclared = model.exchanges.some((each) => readsHeaders(each) && !isBuiltIn(model, each.name))
  const isBound = model.bindings.some(({ from }) =>
    model.exchanges.some((each) => each.name === from && readsHeaders(each)),
  )
  if (!isDeclared && !isBound) return 'exchange' in route && route.key === undefined ? destination : undefined
  const { headers = bytes === 0 ? undefined : '{}', ...way } = destinedExchange(destination) ?? {
    exchange: destinedQueue(destination) === undefined ? 'amq.topic' : '',
    keys: [destinedQueue(destination) ?? destination],
  }
  return exchangeDestination({ ...way, headers })
}

export function canGetDeadLetters({ durable, owner, group }: ModelQueue): boolean {
  return durable && owner === undefined && group === undefined
}

export function deadLetterTargetOf(
  model: ModelState,
  message: Dying,
  reason: DeathReason,
  protocol: string | undefined,
): DeadLetterTarget {
  const { queue } = message
  const isOfSdk = model.machineVersion >= 10 && protocol === 'sdk'
  const keepers = model.queues.filter(canGetDeadLetters)
  const common = keepers.filter(({ name }) => name === DEAD_LETTERS)
  if (model.machineVersion < 4 || queue.name === DEAD_LETTERS) return { queues: [] }
  if (reason === 'expired' && model.settingOf(queue, 'deleteExpired')) return { queues: [] }
  const setting = model.settingOf(queue, 'deadLetter')
  if (isRefused(model, queue, authorOf(model, queue))) return { queues: common }
  if (typeof setting === 'object' && 'drop' in setting) {
    const isInherited = isOfSdk && setting === queue.settings.deadLetter && queue.origin?.unchosen.has('deadLetter')
    return { queues: isInherited ? common : [] }
  }
  if (typeof setting === 'object') {
    const target = published(model, message, reason, setting, common)
    const isUnrouted = target.queues.length + (target.streams?.length ?? 0) === 0
    return isUnrouted && (isOfSdk || keepsUnrouted(model, queue, setting)) ? { ...target, queues: common } : target
  }
  if (setting === false && reason !== 'failed') return { queues: [] }
  const stream = typeof setting === 'string' ? model.streamNamed(setting) : undefined
  if (stream) return mayGet(model, stream, message) ? { queues: [], streams: [stream] } : { queues: common }
  const isNamed = typeof setting === 'string' && setting !== queue.name
  if (isNamed && trailAfter(model, message, reason)?.queues.includes(setting)) return { queues: common }
  return { queues: isNamed ? keepers.filter(({ name }) => name === setting) : common }
}

function keepsUnrouted(model: ModelState, queue: ModelQueue, route: DeadLetterRoute): boolean {
  const { amqp } = queue.settings
  if (model.machineVersion < 10) return false
  if (amqp === undefined || 'topic' in route || isOverridden(model, queue)) return true
  const isImplied = amqp['x-queue-type'] === 'quorum' && amqp['x-overflow'] === 'reject-publish'
  return (amqp['x-dead-letter-strategy'] ?? (isImplied && 'at-least-once')) === 'at-least-once'
}

/** The author of the queue's `deadLetter`, unless an override has replaced that. */
function authorOf(model: ModelState, queue: ModelQueue): string {
  return isOverridden(model, queue) ? '' : (queue.author ?? '')
}

function isOverridden(model: ModelState, queue: ModelQueue): boolean {
  const overridden = model.settingOf(
    { ...queue, settings: {}, group: {} as ModelQueue['group'] } as ModelQueue,
    'deadLetter',
  )
  return overridden !== undefined
}

function mayGet(model: ModelState, stream: ModelStream, { queue, deaths }: Dying): boolean {
  const passed = [queue.name, ...deaths.map((death) => death.queue)]
  return (
    model.machineVersion >= 6 &&
    !stream.maxBytes &&
    passed.every((name) => model.queueNamed(name)?.group?.stream !== stream)
  )
}

/** The trail of a message that is dead-lettered now, before its copies are counted. */
export function trailAfter(model: ModelState, { queue, trail }: Dying, reason: DeathReason): ModelTrail | undefined {
  if (model.machineVersion < 5) return undefined
  if (reason === 'rejected') return { queues: [], copies: 1 }
  return { queues: [...(trail?.queues ?? []), queue.name], copies: trail?.copies ?? 1 }
}

/**
 * A republished message keeps its last keys, unless the route has one. Without any key it goes to the default
 * dead-letter queue.
 */
function published(
  model: ModelState,
  message: Dying,
  reason: DeathReason,
  route: Exclude<DeadLetterRoute, { readonly drop: true }>,
  common: readonly ModelQueue[],
): DeadLetterTarget {
  const { queue, deaths, sent } = message
  const last = deaths.find(({ to }) => to !== undefined)?.to ?? sent
  const lastKeys = last && 'exchange' in route ? keysFor(model, queue, route.exchange, last) : undefined
  const keys = 'topic' in route ? [route.topic] : route.key === undefined ? lastKeys : [route.key]
  if (!keys) return { queues: common }
  const exchange = 'topic' in route ? 'amq.topic' : route.exchange
  const to = 'topic' in route ? route.topic : exchangeDestination({ exchange, keys })
  const own = sent && destinedExchange(sent)?.headers
  const headers = model.machineVersion >= 9 ? withDeathHeaders(model, exchange, own, message, reason) : own
  const reached = queuesReached(model, { exchange, keys, headers })
  const isUnknown = own === undefined && reached.length === 0 && needsHeaders(model, exchange, keys)
  const isGuarded = model.machineVersion >= 5 && model.users.length > 0
  if (isGuarded && carriesUnauthorizedKey(model, { exchange, keys, headers })) return { queues: common, to }
  const isDeclared = model.settingOf(queue, 'deadLetter') === queue.settings.deadLetter
  const isPassedOn = exchange !== 'amq.topic' && exchange !== '' && reachesTopics(model, { exchange, keys, headers })
  const mayPublish = keys.every((key) => has(model, { user: queue.creator ?? '' }, 'publish', key))
  if (isDeclared && isPassedOn && model.users.length > 0 && !mayPublish) return { queues: common, to }
  const isTopic = exchange === 'amq.topic' || isPassedOn
  if (isTopic && keys.some((key) => isStreamDenied(model, { user: authorOf(model, queue) }, 'write', key)))
    return { queues: common, to }
  const streams = streamsReached(model, { exchange, keys, headers }).filter((each) => mayGet(model, each, message))
  if (isUnknown) return { queues: common, streams, to }
  const trail = trailAfter(model, message, reason)
  if (trail !== undefined) {
    const queues = reached.filter(({ name, group }) => !trail.queues.includes(name) && group === undefined)
    const isTooMany = trail.copies > 1 && queues.length > 1 && trail.copies * queues.length > 256
    const others = [...streamsReached(model, { exchange, keys, headers }), ...reached.filter(({ group }) => group)]
    const isForStreams = queues.length + streams.length === 0 && others.length > 0
    return { queues: isTooMany || isForStreams ? common : queues, streams, to }
  }
  // A path is a cycle if it returns to a queue without a rejection by a consumer.
  const path = [
    { queue: queue.name, reason },
    ...deaths.filter((each) => each.queue !== queue.name || each.reason !== reason),
  ]
  const isCycle = ({ name }: ModelQueue) => {
    const round = path.slice(0, path.findIndex((each) => each.queue === name) + 1)
    return reason !== 'rejected' && round.length > 0 && round.every((each) => each.reason !== 'rejected')
  }
  return { queues: reached.filter((each) => !isCycle(each)), to }
}

function withDeathHeaders(
  model: ModelState,
  exchange: string,
  own = '{}',
  message: Dying,
  reason: DeathReason,
): string {
  const all = withDeath(message.deaths, { queue: message.queue.name, reason, attempts: 0, wallMs: 0, count: 1 })
  const headers = JSON.parse(own)
  for (const [which, death] of Object.entries({ first: all.find(({ isFirst }) => isFirst)!, last: all[0]! })) {
    const way = death.from ?? message.sent
    const source = way && (destinedExchange(way)?.exchange ?? (destinedQueue(way) === undefined ? 'amq.topic' : ''))
    headers[`x-${which}-death-exchange`] = source && localName(model, exchange, source).replace(/^amq\.default$/, '')
    headers[`x-${which}-death-queue`] = localName(model, exchange, death.queue)
    headers[`x-${which}-death-reason`] =
      { failed: 'delivery_limit', length: 'maxlen' }[death.reason as string] ?? death.reason
  }
  return JSON.stringify(headers)
}

/** The keys of the destination `last`. Those of the exchange '' are full names, and others are not. */
function keysFor(model: ModelState, queue: ModelQueue, exchange: string, last: string): readonly string[] {
  const keys = destinedExchange(last)?.keys ?? [destinedQueue(last) ?? last]
  const areNames = destinedQueue(last) !== undefined || destinedExchange(last)?.exchange === ''
  if (model.machineVersion < 5 || areNames === (exchange === '')) return keys
  if (queue.settings.amqp === undefined && hostOf(model, exchange) === undefined) return keys
  return keys.map((key) => (areNames ? localName(model, exchange, key) : rootName(model, key)))
}

/** From version 11 on, the customer with a quota who gets a dead letter of what someone else has sent. */
export function receiverOf(model: ModelState, { queue, usage }: Pick<ModelMessage, 'queue' | 'usage'>, consumer = '') {
  const customer = [consumer, queue.creator ?? ''].find((each) => isCustomer(each) && hasDiskQuota(model, each))
  if (model.machineVersion < 11 || customer === undefined || usage?.isReceived) return undefined
  const isOwn = usage?.bytes && [customer, nameOf(customer)].includes(usage.quotaOwner) && queue.group === undefined
  return isOwn ? undefined : customer
}

/**
 * From version 7 on, the creator of the queue is the quota owner. If it has no quota, a quota owner who may read the queue goes on
 * paying. From version 11 on, so does every customer, unless there is a receiver.
 */
export function deadLetterUsage(
  model: ModelState,
  message: Pick<ModelMessage, 'queue' | 'usage' | 'bytes'>,
  receiver: string | undefined,
) {
  const { queue } = message
  if (model.machineVersion < 7 || message.usage?.isReceived) return message.usage
  const usage = message.usage?.bytes === 0 ? undefined : message.usage
  const creator = accountOf(model, queue.creator)
  const customer = message.usage?.customer
  const isOfCustomer = model.machineVersion >= 11 && isCustomer(usage?.quotaOwner ?? '')
  const isOfOtherUser = nameOf(usage?.quotaOwner) !== nameOf(creator)
  if (receiver !== undefined || (hasDiskQuota(model, creator) && isOfOtherUser && !isOfCustomer))
    return {
      quotaOwner: receiver ?? creator,
      customer,
      isReceived: receiver !== undefined,
      bytes: (usage ?? messageUsageOf(model, receiver ?? creator, sizeOnLeaving(message))!).bytes,
    }
  if (usage === undefined) return message.usage
  const mayFree =
    nameOf(usage.quotaOwner) === nameOf(creator) || mayOwnerRead(model, nameOf(usage.quotaOwner), queue.name)
  if (isOfCustomer) return { ...usage, leavesQueued: !mayFree }
  return mayFree ? usage : usageOfKey(model, customer)
}

function mayOwnerRead(model: ModelState, user: string, queue: string): boolean {
  const owner = model.users.find(({ name }) => name === user)
  if (!(owner && model.machineVersion >= 10 && hasClaim(owner))) return mayHaveLettersOf(model, user, queue)
  const patterns = [...(owner.rights.queues ?? []), ...(owner.rights.read ?? [])]
  return isCovered(
    patterns.map((each) => each.replace('.{{sub}}', '.*')),
    queue,
  )
}

/** Prepends the record, merging it with an earlier one for the same queue and reason. */
export function withDeath(deaths: readonly ModelDeath[], death: ModelDeath): ModelDeath[] {
  const former = deaths.find(({ queue, reason }) => queue === death.queue && reason === death.reason)
  const from = former === undefined ? deaths.find(({ to }) => to !== undefined)?.to : former.from
  const isFirst = former === undefined ? deaths.length === 0 : former.isFirst === true
  const counted = {
    ...death,
    count: 1 + (former?.count ?? 0),
    ...(former !== undefined && { firstWallMs: former.firstWallMs ?? former.wallMs }),
    ...(from !== undefined && { from }),
    ...(isFirst && { isFirst }),
  }
  return [counted, ...deaths.filter((each) => each !== former)]
}

/** The priority that a message keeps in another queue. Before version 5, the default priority counts as none. */
export function lastingPriority(
  model: ModelState,
  { queue, priority }: Pick<ModelMessage, 'queue' | 'priority'>,
): number | undefined {
  if (model.machineVersion >= 5) return priority
  return priority === (queue.settings.maxPriority === undefined ? 4 : 0) ? undefined : priority
}
