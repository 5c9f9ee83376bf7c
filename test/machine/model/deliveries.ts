/**
 * The machine chooses which of several consumers with credit gets a message. The reference model validates the
 * deliveries of an entry against the rules that must hold, and then adopts them.
 */

import { isDeepStrictEqual } from 'node:util'
import type { Effect } from '../../../node/machine/index.ts'
import { sumOf } from './capacity.ts'
import { detach, noteServed } from './detached.ts'
import { feedWaitEndMs, locationOf } from './groups.ts'
import {
  countTurn,
  followerOf,
  groupOf,
  isRetry,
  isSuspect,
  laterOfKey,
  nextForSqsReceive,
  nextOf,
} from './round-robin.ts'
import type { ModelConsumer, ModelMessage, ModelQueue, ModelState, OpenState } from './state.ts'

type Deliver = Extract<Effect, { type: 'deliver' }>
type Received = Extract<Effect, { type: 'received' }>

/** A live consumer, with the number of messages that it held before the entry's deliveries, and those that it got. */
interface Recipient {
  readonly consumer: ModelConsumer
  readonly credit: number
  readonly held: number
  got: readonly ModelMessage[]
}

/** Validates the entry's deliveries and adopts them. Returns the violations. */
export function acceptDeliveries(model: ModelState, deliveries: readonly Deliver[]): string[] {
  const problems: string[] = []
  let known = 0
  const capacities = new Map(model.consumers.map((each) => [each, capacityAfter(model, each, deliveries)]))
  for (const queue of model.queues) {
    const ofQueue = deliveries.filter((each) =>
      model.consumers.some((c) => c.id === each.consumer && c.queue === queue),
    )
    known += ofQueue.length
    const isFull = (consumer: ModelConsumer) => capacities.get(consumer)! <= 0
    problems.push(...acceptOfQueue(model, queue, ofQueue, isFull).map((problem) => `${queue.name}: ${problem}`))
  }
  for (const each of model.consumers) {
    if (capacities.get(each)! < 0 && countOf(deliveries, each) > 0) problems.push('a channel has too many')
  }
  if (known !== deliveries.length) problems.push('deliveries for consumers that are not')
  return problems
}

/** The remaining capacity of the consumer's channel after these deliveries. */
function capacityAfter(model: ModelState, { session, channel }: ModelConsumer, deliveries: readonly Deliver[]): number {
  const limit = channel === undefined ? undefined : session.channelLimits.get(channel)
  if (limit === undefined) return Number.POSITIVE_INFINITY
  const members = model.consumers.filter((each) => each.session === session && each.channel === channel)
  return members.reduce((capacity, each) => capacity - model.openOf(each).length - countOf(deliveries, each), limit)
}

function countOf(deliveries: readonly Deliver[], { id }: ModelConsumer): number {
  return deliveries.reduce((sum, { consumer, indexes }) => sum + (consumer === id ? indexes.length : 0), 0)
}

/** `isFull`: the consumer's channel has no capacity left after these deliveries. */
function acceptOfQueue(
  model: ModelState,
  queue: ModelQueue,
  deliveries: readonly Deliver[],
  isFull: (consumer: ModelConsumer) => boolean,
): string[] {
  const problems: string[] = []
  const ready = model.waitingIn(queue, 'ready')
  const isStopped = queue.pausedUntilMs !== undefined || model.hasExpired(queue)
  const recipients = model.consumers
    .filter((each) => each.queue === queue && each.session.to !== undefined)
    .map((consumer): Recipient => {
      const held = model.openOf(consumer)
      const isClosed = isStopped || consumer.isSuspended || hasBeenServed(consumer) || held.some(isSuspect)
      const own = consumer.prefetch - held.length
      const credit = isClosed ? 0 : isFull(consumer) ? Math.min(own, countOf(deliveries, consumer)) : own
      return { consumer, credit, held: held.length, got: [] }
    })
  const got = new Map<ModelMessage, OpenState>()
  // What must arrive in order: the messages of one consumer, or of all subscriptions of one session.
  const sequences = new Map<object, ModelMessage[]>()
  for (const effect of deliveries) {
    const recipient = recipients.find(({ consumer }) => consumer.id === effect.consumer)
    if (recipient === undefined || recipient.got.length > 0) {
      problems.push(`consumer ${effect.consumer} is detached, or was served twice`)
      continue
    }
    const { consumer } = recipient
    recipient.got = take(model, effect, consumer, ready, got, problems)
    sequences.set(poolOf(model, consumer), [...(sequences.get(poolOf(model, consumer)) ?? []), ...recipient.got])
    if (effect.subscriptionQueue !== (consumer.reportsStarts ? queue.name : undefined))
      problems.push('wrong subscriptionQueue')
    if (recipient.got.length === 0 || recipient.got.length > recipient.credit) {
      problems.push(`got ${recipient.got.length} of ${recipient.credit}`)
    }
  }
  // The deliveries to several consumers do not show their order, so they count only for dead letters of this instant.
  const showsOrder = deliveries.length === 1 || ready.some(({ deaths }) => deaths[0]?.wallMs === model.wallMs)
  // They show it only among messages with the same key or priority.
  for (const group of new Set(showsOrder ? [...got.keys()].map(groupOf) : [])) {
    followTies(model, queue, [...got.keys()], (each) => groupOf(each) === group)
  }
  // Each sequence always shows its own order.
  for (const sequence of showsOrder ? [] : sequences.values()) {
    for (const group of new Set(sequence.map(groupOf))) {
      followTies(
        model,
        queue,
        sequence.filter((each) => groupOf(each) === group),
      )
    }
  }
  const order = deliverInOrder(model, queue, got, recipients, problems)
  for (const sequence of sequences.values()) {
    const places = sequence.filter((each) => !isSuspect(each)).map((each) => order.indexOf(each))
    if (places.some((place, i) => place < (places[i - 1] ?? 0))) problems.push('a consumer gets messages out of order')
  }
  const able = recipientsOf(model, queue, deliveries, recipients, problems)
  const hasOthers = nextOf(model, queue) !== undefined
  checkSuspects(ready, able, hasOthers, problems)
  checkFairness(model, ready, able, problems)
  return problems
}

/** The subscriptions of a session take each other's turns. Any other consumer is a pool of its own. */
function poolOf(model: ModelState, consumer: ModelConsumer): object {
  return consumer.reportsStarts && model.machineVersion >= 10 ? consumer.session : consumer
}

/** A receive gets messages once. */
function hasBeenServed({ served, waitUntilMs, lastDelivery }: ModelConsumer): boolean {
  return served || (waitUntilMs !== undefined && lastDelivery > 0)
}

function take(
  model: ModelState,
  effect: Deliver,
  consumer: ModelConsumer,
  ready: readonly ModelMessage[],
  got: Map<ModelMessage, OpenState>,
  problems: string[],
): ModelMessage[] {
  if (effect.firstDelivery !== consumer.lastDelivery + 1) problems.push('delivery numbers have a gap')
  if (effect.to.epoch !== consumer.session.to?.epoch) problems.push('wrong epoch')
  if (effect.deaths?.every((each) => each === undefined)) problems.push('a column of deaths without any')
  if (consumer.sqsReceive !== undefined) noteServed(model, consumer, effect.fence)
  const taken: ModelMessage[] = []
  for (const [i, index] of effect.indexes.entries()) {
    const position = effect.positions[i]
    const deaths = effect.deaths?.[i] ?? []
    // Two copies of a message that two queues dead-lettered can be in one queue. Their records distinguish them.
    const copies = ready.filter((each) => {
      return (
        each.index === index && each.position === position && isDeepStrictEqual(each.deaths, deaths) && !got.has(each)
      )
    })
    // After a move, copies have no records, and may go to several consumers in any order of their effects.
    const message = copies.find((each) => problemsOfDelivery(effect, i, each).length === 0) ?? copies[0]
    if (message === undefined) {
      problems.push(`message ${index}/${position} with ${deaths.length} deaths was not due`)
      continue
    }
    problems.push(...problemsOfDelivery(effect, i, message))
    const deadlineMs = model.timeMs + consumer.visibilityTimeoutMs
    if (message.holds !== undefined) message.holds.isReplaceable = false
    got.set(message, { is: 'open', consumer, delivery: ++consumer.lastDelivery, deadlineMs, isKept: false })
    taken.push(message)
  }
  return taken
}

/** Returns what the effect's delivery number `i` says wrongly, if it is a delivery of this message. */
function problemsOfDelivery(effect: Deliver, i: number, message: ModelMessage): string[] {
  const problems: string[] = []
  if ((effect.transferred?.[i] ?? false) !== (message.trail !== undefined))
    problems.push('the transferred flag is wrong')
  if (!isDeepStrictEqual(effect.locations?.[i], locationOf(message))) problems.push('the offset is wrong')
  if ((effect.neverFailed?.[i] ?? false) !== (message.attempts > 0 && message.failures === 0))
    problems.push('the neverFailed flag is wrong')
  const attempt = message.attempts + 1
  if (effect.attempts[i] !== attempt) problems.push(`attempt ${effect.attempts[i]}, not ${attempt}`)
  return problems
}

/**
 * The machine chooses the order of messages that are dead-lettered at the same time, perhaps from several queues. So
 * adjacent ones are sorted into the order of `seen`. Of those not in `seen`, only the ones for which `isFollowed` is
 * true move, and come last.
 */
export function followTies(
  model: ModelState,
  queue: ModelQueue,
  seen: readonly ModelMessage[],
  isFollowed = (each: ModelMessage) => seen.includes(each),
): void {
  const ties: ModelMessage[][] = []
  for (const message of model.messages.filter((each) => each.queue === queue)) {
    const last = ties.at(-1)?.[0]?.deaths[0]
    if (last !== undefined && last.wallMs === message.deaths[0]?.wallMs) ties.at(-1)!.push(message)
    else ties.push([message])
  }
  if (ties.every((tie) => tie.length === 1)) return
  const placeOf = (each: ModelMessage) => (seen.includes(each) ? seen.indexOf(each) : seen.length)
  // Messages that are not ready were ordered while they were, and keep their positions.
  const followed = ties.flatMap((tie) => {
    const mayMove = (each: ModelMessage) => each.state.is === 'ready' && isFollowed(each)
    const waiting = tie.filter(mayMove).sort((a, b) => placeOf(a) - placeOf(b))
    return tie.map((each) => (mayMove(each) ? waiting.shift()! : each))
  })
  model.messages = model.messages.map((each) => (each.queue === queue ? followed.shift()! : each))
}

/** Delivers the messages in the order that keys and priorities demand, and returns this order. Suspects come first. */
function deliverInOrder(
  model: ModelState,
  queue: ModelQueue,
  got: ReadonlyMap<ModelMessage, OpenState>,
  recipients: readonly Recipient[],
  problems: string[],
): ModelMessage[] {
  const order = [...got.keys()].filter(isSuspect)
  for (const suspect of order) suspect.state = got.get(suspect)!
  let follower: ModelMessage | undefined
  let isInRetry = false
  const served: ModelConsumer[] = []
  const retryingReceive = () => {
    if (model.settingOf(queue, 'singleActive')) return undefined
    return recipients.find(({ consumer, credit, got }) => {
      return consumer.sqsReceive?.retriesKeys && model.openOf(consumer).length < credit && !got.some(isSuspect)
    })?.consumer
  }
  while (order.length < got.size || follower !== undefined) {
    const retrying = retryingReceive()
    const retry = retrying && nextOf(model, queue, true)
    const isRetryNext = retry !== undefined && isRetry(model, retry)
    const next: ModelMessage | undefined = follower ?? (isRetryNext ? retry : chosen(model, queue, got, served))
    const state: OpenState | undefined = next && got.get(next)
    if (follower !== undefined && state?.consumer !== got.get(order.at(-1)!)!.consumer) {
      problems.push(`${follower.index}/${follower.position} did not follow the message before it`)
      return order
    }
    if (next === undefined || state === undefined) {
      problems.push(next === undefined ? 'a message had to wait' : `${next.index}/${next.position} was overtaken`)
      return order
    }
    if (follower === undefined) isInRetry = isRetryNext
    if (follower === undefined && !isInRetry) served.push(state.consumer)
    if (isInRetry && state.consumer !== retrying) problems.push('a retry did not go to the oldest take that may get it')
    countTurn(model, next)
    next.state = state
    order.push(next)
    const { consumer, delivery }: OpenState = state
    follower = consumer.sqsReceive?.batchesKeys && delivery < consumer.prefetch ? followerOf(model, next) : undefined
    if (isInRetry && follower !== laterOfKey(model, next)[0]) follower = undefined
  }
  if (retryingReceive() !== undefined && nextOf(model, queue, true) !== undefined)
    problems.push('an SQS receive got too little')
  const isUnorderedIdle = (each: Recipient) => each.consumer.sqsReceive?.batchesKeys === false && isIdle(each)
  const hasOnlyBusyKeys = nextOf(model, queue) === undefined && nextForSqsReceive(model, queue, false) !== undefined
  if (hasOnlyBusyKeys && recipients.some(isUnorderedIdle) && !model.waitingIn(queue, 'ready').some(isSuspect))
    problems.push('a busy key holds back an SQS receive')
  return order
}

/**
 * The next message depends on the consumer that the machine has chosen. Returns one that its consumer may get now. Among
 * several, the consumers take turns. `served` has the consumer of each turn so far.
 */
function chosen(
  model: ModelState,
  queue: ModelQueue,
  got: ReadonlyMap<ModelMessage, OpenState>,
  served: readonly ModelConsumer[],
): ModelMessage | undefined {
  const first = nextOf(model, queue)
  const turnsOf = (consumer: ModelConsumer) => served.filter((each) => each === consumer).length
  const left = [...got].filter(([{ state }]) => state.is === 'ready')
  const consumers = [...new Set(left.map(([, { consumer }]) => consumer))]
  if (first === undefined) consumers.sort((a, b) => a.id - b.id)
  else consumers.sort((a, b) => b.priority - a.priority || turnsOf(a) - turnsOf(b))
  for (const consumer of consumers) {
    const next =
      consumer.sqsReceive === undefined ? first : nextForSqsReceive(model, queue, consumer.sqsReceive.batchesKeys)
    if (left.find(([, state]) => state.consumer === consumer)![0] === next) return next
  }
  return consumers.every(({ sqsReceive }) => sqsReceive === undefined) ? first : undefined
}

/**
 * With `singleActive` only one consumer gets messages, until it is gone and all its deliveries have ended. A consumer
 * that is detached or suspended and holds nothing counts as gone.
 */
function recipientsOf(
  model: ModelState,
  queue: ModelQueue,
  deliveries: readonly Deliver[],
  recipients: readonly Recipient[],
  problems: string[],
): readonly Recipient[] {
  const isSingle = model.settingOf(queue, 'singleActive') === true
  if (!isSingle) queue.active = undefined
  const { active } = queue
  const isThere = active !== undefined && model.consumers.includes(active.consumer)
  const isAble = isThere && active.consumer.session.to !== undefined && !active.consumer.isSuspended
  const mayTake = isThere && (isAble || model.openOf(active.consumer).length > 0)
  const [recipient, second] = recipients.filter(({ got }) => got.length > 0)
  if (isSingle && second !== undefined) problems.push('two consumers got messages')
  if (isSingle && recipient !== undefined && recipient.consumer !== active?.consumer) {
    if (mayTake) problems.push('another consumer got messages than the active one')
    queue.active = { consumer: recipient.consumer, fence: model.index }
  }
  for (const { fence } of deliveries) {
    if (fence !== queue.active?.fence) problems.push(`the fence is ${fence}, not ${queue.active?.fence}`)
  }
  const only = recipient?.consumer ?? (mayTake ? active.consumer : undefined)
  return isSingle && only !== undefined ? recipients.filter(({ consumer }) => consumer === only) : recipients
}

/**
 * A suspect is the only message of its consumer. While a suspect is ready, a consumer with credit may get nothing,
 * until it holds nothing and gets the suspect.
 */
function checkSuspects(
  ready: readonly ModelMessage[],
  recipients: readonly Recipient[],
  hasOthers: boolean,
  problems: string[],
): void {
  const waiting = ready.filter((each) => each.state.is === 'ready' && isSuspect(each)).length
  for (const { consumer, held, got } of recipients) {
    const hasSuspect = got.some(isSuspect)
    if (hasSuspect && held + got.length > 1) problems.push('a suspect is not alone')
    if (consumer.isReserved && got.length > 0 && !hasSuspect && waiting > 0) {
      problems.push('a consumer got messages while a suspect waited for it')
    }
  }
  const idle = recipients.filter(isIdle)
  if (hasOthers && idle.length > waiting) problems.push(`${idle.length} consumers get nothing for ${waiting} suspects`)
  if (waiting > 0 && idle.some(({ held, got }) => held + got.length === 0)) {
    problems.push('a suspect waits although a consumer holds nothing')
  }
  for (const recipient of recipients) recipient.consumer.isReserved = hasOthers && idle.includes(recipient)
}

/** Whether the consumer has unused credit. */
function isIdle({ credit, got }: Recipient): boolean {
  return got.length < credit && !got.some(isSuspect)
}

/**
 * Consumers with a higher priority get messages first. Those of one priority get equal shares, within their credit. In
 * each round, a pool with credit gets at least one message, and at most one for each of its consumers.
 */
function checkFairness(
  model: ModelState,
  ready: readonly ModelMessage[],
  recipients: readonly Recipient[],
  problems: string[],
): void {
  // A consumer that is reserved for a suspect gets less.
  const isCalm = !ready.some(isSuspect)
  const countsInPool = ({ consumer }: Recipient) =>
    recipients
      .filter((each) => each.consumer.priority === consumer.priority)
      .filter((each) => poolOf(model, each.consumer) === poolOf(model, consumer))
      .map(({ got }) => got.length)
  for (const a of recipients) {
    for (const b of recipients) {
      const [ofA, least] = [countsInPool(a), sumOf(countsInPool(b))]
      const most = Math.ceil(sumOf(ofA) / ofA.length)
      const lead = b.consumer.priority - a.consumer.priority
      // Only an SQS receive can get the messages of busy keys.
      if (a.consumer.sqsReceive?.batchesKeys === false && a.got.some(({ key }) => key !== undefined)) continue
      const isUnfair =
        lead === 0
          ? most > least + 1 && !a.consumer.sqsReceive?.batchesKeys
          : lead > 0 && most > 0 && !a.consumer.sqsReceive?.retriesKeys
      if (isCalm && isUnfair && b.got.length < b.credit) problems.push(`${most} and ${least} is not fair`)
    }
  }
}

function isDue({ state }: ModelMessage, nowMs: number): boolean {
  return (state.is === 'delayed' || state.is === 'pending') && state.untilMs <= nowMs
}

/**
 * The receives that end in this entry, in the order of consumers. Call it after the deliveries are accepted. The handles
 * in receipts are adopted from `seen`, the machine's effects.
 */
export function endReceives(model: ModelState, seen: readonly Received[]): Received[] {
  const received: Received[] = []
  for (const consumer of model.consumers) {
    const { id, session, queue, lastDelivery, waitUntilMs, served } = consumer
    if (waitUntilMs === undefined || served) continue
    // It may still get a message that is due at this instant, which the next entry enqueues.
    const mayGetMore =
      model.hasExpired(queue) || model.messages.some((each) => each.queue === queue && isDue(each, model.timeMs))
    if (lastDelivery === 0 && waitUntilMs > model.timeMs) continue
    const feedWaitEnd = lastDelivery === 0 ? feedWaitEndMs(model, consumer) : undefined
    if (feedWaitEnd !== undefined) {
      consumer.timedOutMs ??= waitUntilMs
      consumer.waitUntilMs = feedWaitEnd
      continue
    }
    if (lastDelivery === 0 && mayGetMore) {
      if (model.machineVersion >= 4) consumer.waitUntilMs = model.timeMs + 1
      continue
    }
    const handles = seen.find((each) => each.consumer === id)?.taken?.map(({ message }) => message) ?? []
    const taken = consumer.sqsReceive && lastDelivery > 0 && { taken: detach(model, consumer, handles) }
    const { to } = session
    if (to !== undefined) received.push({ type: 'received', to, consumer: id, count: lastDelivery, ...taken })
    consumer.served = true
  }
  return received
}
