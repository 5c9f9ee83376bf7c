/**
 * Which message of a queue is delivered next, by keys, priorities and rates. The model predicts the order.
 * deliveries.ts validates which consumer gets which message.
 */
import type { Rate } from '../../../wire/model/queue-settings.ts'
import type { ModelMessage, ModelQueue, ModelState } from './state.ts'

const DEFAULT_PRIORITY = 4

/**
 * The round-robin group of a message. Messages without a key form one group for each priority. Most dead letters are in the
 * group of the default priority: they are delivered by age, whatever their key and priority.
 */
export function groupOf(message: ModelMessage): string {
  return hasKey(message) ? `key ${message.key}` : `priority ${priorityOf(message)}`
}

/** With `maxPriority`, messages without a priority have the lowest one. */
export function priorityOf({ isDead, priority, queue: { settings } }: ModelMessage): number {
  const { maxPriority } = settings
  if (isDead) return maxPriority === undefined ? DEFAULT_PRIORITY : 0
  return maxPriority === undefined ? (priority ?? DEFAULT_PRIORITY) : Math.min(priority ?? 0, maxPriority)
}

export function hasKey({ isDead, key, source }: ModelMessage): boolean {
  return key !== undefined && (!isDead || source?.keepsKey === true)
}

/**
 * Messages that expire at the same time leave in this order, and those with the same number by age: first those without
 * a key, by priority. No rule demands it. Before all these come the messages that expire by the TTL of their queue.
 */
export function expiryOrder(model: ModelState, message: ModelMessage): number {
  if (model.queueExpiryOf(message) <= message.expiresMs) return -1000
  return hasKey(message) ? 1 : -priorityOf(message)
}

export function isSuspect({ crashCount }: ModelMessage): boolean {
  return crashCount === 2
}

/** The messages that a consumer can get beside others, as far as keys and rates allow. */
function waiting(model: ModelState, queue: ModelQueue): ModelMessage[] {
  return model.waitingIn(queue, 'ready').filter((each) => !isSuspect(each))
}

/** Call it when the message is enqueued. A group with no ready or busy message takes its turn after all others. */
export function joinTurns(model: ModelState, message: ModelMessage): void {
  const { queue } = message
  const group = groupOf(message)
  const isInUse = waiting(model, queue).some((each) => groupOf(each) === group) || busy(model, message) > 0
  if (isInUse) return
  queue.turns.set(group, ++queue.lastTurn)
  queue.customers ??= new Map()
  queue.customers.set(
    group,
    hasKey(message) && message.usage?.customer ? `customer ${message.usage.customer}` : undefined,
  )
}

/** The message was requeued without a failure, so its key is served next. */
export function undoTurn(message: ModelMessage): void {
  if (hasKey(message)) message.queue.turns.set(groupOf(message), 0)
}

/** How many messages of this key are in flight, wait for a retry, or are suspects. */
export function busy(model: ModelState, message: ModelMessage): number {
  if (!hasKey(message)) return 0
  const ofKey = model.messages.filter((each) => {
    return each.queue === message.queue && hasKey(each) && each.key === message.key
  })
  return ofKey.filter((each) => {
    const { is } = each.state
    return is === 'open' || is === 'delayed' || (is === 'ready' && isSuspect(each))
  }).length
}

/** Whether the key of this ready message is busy, but only with later messages that receives hold in batches. */
export function isRetry(model: ModelState, message: ModelMessage): boolean {
  const { concurrency = 1 } = model.settingOf(message.queue, 'perKey') ?? {}
  const batched = laterOfKey(model, message).filter(({ state }) => {
    return state.is === 'open' && state.consumer.served && state.consumer.sqsReceive?.batchesKeys
  })
  return batched.length >= concurrency && batched.length === busy(model, message)
}

/** The enqueued messages behind this one that have its key. */
export function laterOfKey(model: ModelState, message: ModelMessage): ModelMessage[] {
  return model.messages.slice(model.messages.indexOf(message) + 1).filter((each) => {
    const isEnqueued = each.state.is !== 'pending' && each.state.is !== 'scheduled'
    return each.queue === message.queue && isEnqueued && groupOf(each) === groupOf(message)
  })
}

/** Whether takes without `batchesKeys` are not held back by the keys of this queue. */
export function hasUnorderedReceives(model: ModelState, queue: ModelQueue): boolean {
  const { concurrency, rate } = model.settingOf(queue, 'perKey') ?? { concurrency: queue.keepsKeyOrder ? 1 : 1000 }
  const isChosen = concurrency !== 1000 || rate !== undefined || model.settingOf(queue, 'singleActive') === true
  return model.machineVersion >= 6 && !isChosen
}

/**
 * The message that an SQS receive gets next. One that was moved back goes only before a newer one, or a lower priority.
 */
export function nextForSqsReceive(
  model: ModelState,
  queue: ModelQueue,
  batchesKeys: boolean,
): ModelMessage | undefined {
  if (throttleEndMs(model, queue) > model.timeMs) return undefined
  const isUnordered = !batchesKeys && hasUnorderedReceives(model, queue)
  const isPassed = (each: ModelMessage) => each.movedBackAt !== undefined && (isUnordered || !hasKey(each))
  const all = waiting(model, queue)
  const others = all.filter((each) => !isPassed(each))
  const next = nextAmong(model, queue, others, false, isUnordered ? 1000 : undefined)
  const [moved] = all.filter(isPassed).sort((a, b) => priorityOf(b) - priorityOf(a) || a.movedBackAt! - b.movedBackAt!)
  if (moved === undefined || next === undefined) return moved ?? next
  return (priorityOf(moved) - priorityOf(next) || next.enqueuedAt! - moved.movedBackAt!) > 0 ? moved : next
}

/** The message that must be delivered next. Undefined: none may be delivered now. */
export function nextOf(model: ModelState, queue: ModelQueue, withRetries = false): ModelMessage | undefined {
  if (throttleEndMs(model, queue) > model.timeMs) return undefined
  return nextAmong(model, queue, waiting(model, queue), withRetries)
}

function nextAmong(
  model: ModelState,
  queue: ModelQueue,
  messages: readonly ModelMessage[],
  withRetries: boolean,
  concurrency = model.settingOf(queue, 'perKey')?.concurrency ?? 1,
): ModelMessage | undefined {
  const firsts = new Map<string, ModelMessage>()
  for (const message of messages) {
    const group = groupOf(message)
    if (!firsts.has(group)) firsts.set(group, message)
  }
  const free = [...firsts].filter(([group, first]) => {
    if (!hasKey(first)) return true
    const isFree = busy(model, first) < concurrency || (withRetries && isRetry(model, first))
    return isFree && throttleEndMs(model, queue, group) <= model.timeMs
  })
  const ownTurnOf = (group = '') => queue.turns.get(group) ?? 0
  const turnOf = (group: string) =>
    ownTurnOf(group) && Math.max(ownTurnOf(group), ownTurnOf(queue.customers?.get(group)))
  // Of keys that are next again, that of the older message comes first.
  free.sort(
    ([a, first], [b, second]) =>
      priorityOf(second) - priorityOf(first) || turnOf(a) - turnOf(b) || ownTurnOf(a) - ownTurnOf(b),
  )
  const [keyed, other] = [true, false].map((isKeyed) => free.find(([, first]) => hasKey(first) === isKeyed)?.[1])
  if (keyed === undefined || other === undefined || priorityOf(keyed) !== priorityOf(other)) return free[0]?.[1]
  const isByAge = keyed.isDead && other.isDead
  const rankOf = (each: ModelMessage) => (isByAge ? model.messages.indexOf(each) : turnOf(groupOf(each)))
  return rankOf(keyed) <= rankOf(other) ? keyed : other
}

/**
 * The message that follows this one in an SQS receive with `batchesKeys`. Undefined: there is none, or a rate holds it
 * back.
 */
export function followerOf(model: ModelState, message: ModelMessage): ModelMessage | undefined {
  const [{ queue }, group] = [message, groupOf(message)]
  const isThrottled = [undefined, group].some((key) => throttleEndMs(model, queue, key) > model.timeMs)
  return !hasKey(message) || isThrottled ? undefined : waiting(model, queue).find((each) => groupOf(each) === group)
}

/** Counts the delivery of the message, and moves its group to the end of the round robin. */
export function countTurn(model: ModelState, message: ModelMessage): void {
  const { queue } = message
  const group = groupOf(message)
  queue.turns.set(group, ++queue.lastTurn)
  const customer = queue.customers?.get(group)
  if (customer !== undefined) queue.turns.set(customer, queue.lastTurn)
  queue.deliveryTimes.push({ atMs: model.timeMs }, ...(hasKey(message) ? [{ atMs: model.timeMs, key: group }] : []))
  forgetUnlimited(model, queue)
}

/** Deliveries made without a rate limit do not count against a later limit. */
export function forgetUnlimited(model: ModelState, queue: ModelQueue): void {
  queue.deliveryTimes = queue.deliveryTimes.filter(({ key }) => rateOf(model, queue, key) !== undefined)
  forgetOld(model, queue)
}

/** Call it when time has passed. The machine looks at a queue's rate when throttling ends, or its window is empty. */
export function checkRate(model: ModelState, queue: ModelQueue): void {
  const rate = queue.deliveryTimes.length === 0 ? undefined : rateOf(model, queue)
  if (rate === undefined) return
  const times = queue.deliveryTimes.filter(({ key }) => key === undefined)
  const decisive = times.at(-rate.count) ?? times.at(-1)
  if (decisive !== undefined && decisive.atMs + rate.perMs <= model.timeMs) forgetOld(model, queue)
}

/** Deliveries that have left the window of the queue's rate do not count in a longer one that is set later. */
function forgetOld(model: ModelState, queue: ModelQueue): void {
  const sinceMs = model.timeMs - (rateOf(model, queue)?.perMs ?? 0)
  queue.deliveryTimes = queue.deliveryTimes.filter(({ key, atMs }) => key !== undefined || atMs > sinceMs)
}

function rateOf(model: ModelState, queue: ModelQueue, key?: string): Rate | undefined {
  return key === undefined ? model.settingOf(queue, 'rate') : model.settingOf(queue, 'perKey')?.rate
}

/**
 * When the rate limit allows the queue, or one of its keys, another delivery. The machine may wait longer by a 64th of
 * `perMs`, which rounds to 0 for the short times of the random logs.
 */
function throttleEndMs(model: ModelState, queue: ModelQueue, ofKey?: string): number {
  const rate = rateOf(model, queue, ofKey)
  const times = queue.deliveryTimes.filter(({ key }) => key === ofKey).map(({ atMs }) => atMs)
  return rate === undefined || times.length < rate.count ? 0 : times.at(-rate.count)! + rate.perMs
}

/** When throttling ends next, for the queue or for a key. Undefined if nothing is throttled. */
export function nextThrottleEndMs(model: ModelState, queue: ModelQueue): number | undefined {
  const ends = [undefined, ...queue.deliveryTimes.map(({ key }) => key)].map((key) => throttleEndMs(model, queue, key))
  const next = ends.filter((each) => each > model.timeMs)
  return next.length === 0 ? undefined : Math.min(...next)
}
