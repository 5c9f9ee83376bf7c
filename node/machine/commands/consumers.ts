/** Commands that start and end consumers, including receives. */

import { limits } from '../../../wire/limits.ts'
import { isRange, normalizeRanges, type Ranges } from '../base/ranges.ts'
import { limitOf } from '../base/rules.ts'
import type { Fields, Value } from '../entry/msgpack-reader.ts'
import { type ConsumerOptions, endConsumer, retireConsumer, startConsumer, useChannel } from '../lifecycle/consumers.ts'
import { isPresent } from '../queries/stats.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Rejection } from '../state/outcomes.ts'
import { quotaRejection } from '../state/quotas.ts'
import { Channel, type Queue, type Session, type State, settingOf } from '../state/state.ts'
import { type CommandResult, invalid, isIn, limitExceeded, onQueue } from './result.ts'

/** The most consumers that a session could have in machine version 3. */
const PREVIOUS_CONSUMERS_PER_SESSION_MAX = 1024

/** Clients of AMQP may give any 32-bit number as the priority of a consumer. */
const PRIORITY_MAX = 2 ** 31

/** The numbers of AMQP's channels have 16 bits. */
const CHANNEL_NUMBER_MAX = 65_535

export const consume = onQueue((context, queue, session, fields) => {
  const { prefetch } = fields
  const most = limitOf(context.state.rules, 'consumerPrefetchMax')
  if (!isIn(prefetch, most)) return invalid(`prefetch is not from 1 to ${most}`)
  return startedConsumer(context, queue, session, fields, prefetch)
})

export function limitChannel(
  context: ApplyContext,
  session: Session,
  { channel: number, prefetch }: Fields,
): CommandResult {
  if (prefetch !== 0 && !isIn(prefetch, limits.channelPrefetchMax)) {
    return invalid(`prefetch is not from 0 to ${limits.channelPrefetchMax}`)
  }
  const channel = channelOf(session, number)
  if (!(channel instanceof Channel)) return channel
  channel.limit = prefetch === 0 ? Number.POSITIVE_INFINITY : prefetch
  useChannel(context.state, channel)
  return undefined
}

function channelOf(session: Session, number: Value): Channel | Rejection {
  if (number !== 0 && !isIn(number, CHANNEL_NUMBER_MAX))
    return invalid(`channel is not from 0 to ${CHANNEL_NUMBER_MAX}`)
  const known = session.channels?.get(number)
  if (known !== undefined) return known
  session.channels ??= new Map()
  if (session.channels.size >= limits.channelsPerSessionMax) {
    return limitExceeded(`the session has ${limits.channelsPerSessionMax} channels already`)
  }
  const channel = new Channel(session, number)
  session.channels.set(number, channel)
  return channel
}

export const receive = onQueue((context, queue, session, fields) => {
  const { max, waitMs } = fields
  return (
    receiveRejection(max, waitMs) ?? startedConsumer(context, queue, session, fields, max as number, waitMs as number)
  )
})

export function receiveRejection(max: Value, waitMs: Value): Rejection | undefined {
  if (!isIn(max, limits.receiveMessagesMax)) return invalid(`max is not from 1 to ${limits.receiveMessagesMax}`)
  if (waitMs !== 0 && !isIn(waitMs, limits.delayMsMax)) return invalid(`waitMs is not from 0 to ${limits.delayMsMax}`)
  return undefined
}

export function consumerRejection(state: State, session: Session): Rejection | undefined {
  const { rules, consumers, detached } = state
  const most = rules.hasConsumerOptions ? limitOf(rules, 'consumersPerSessionMax') : PREVIOUS_CONSUMERS_PER_SESSION_MAX
  if (session.consumers.size >= most) return limitExceeded(`the session has ${most} consumers already`)
  if (consumers.size - detached.consumers.size < limits.consumersMax)
    return quotaRejection(state, session.user, 'consumers')
  return limitExceeded(`there are ${limits.consumersMax} consumers already`)
}

function startedConsumer(
  context: ApplyContext,
  queue: Queue,
  session: Session,
  fields: Fields,
  prefetch: number,
  waitMs?: number,
): CommandResult {
  const mayDiffer = context.state.rules.hasConsumerOptions && fields.isDefaultTimeout === true
  const ofQueue = mayDiffer ? settingOf(context.state, queue, 'visibilityTimeoutMs') : undefined
  const visibilityTimeoutMs = ofQueue ?? fields.visibilityTimeoutMs
  if (!isIn(visibilityTimeoutMs, limits.delayMsMax)) {
    return invalid(`visibilityTimeoutMs is not from 1 to ${limits.delayMsMax}`)
  }
  const excess = consumerRejection(context.state, session)
  if (excess !== undefined) return excess
  const options =
    context.state.rules.hasConsumerOptions && waitMs === undefined
      ? optionsOf(context.state, session, queue, fields)
      : {}
  if ('code' in options) return options
  const consumer = startConsumer(context, session, queue, prefetch, visibilityTimeoutMs, waitMs, options)
  consumer.reportsStarts = context.state.rules.tracksStarts && waitMs === undefined && fields.reportsStarts === true
  const result = {
    consumer: consumer.id,
    ...(ofQueue !== undefined && { visibilityTimeoutMs }),
    ...(consumer.reportsStarts && { reportsStarts: 1 }),
  }
  return { result }
}

function optionsOf(state: State, session: Session, queue: Queue, fields: Fields): ConsumerOptions | Rejection {
  const { channel: number, exclusive = false, priority = 0 } = fields
  if (typeof exclusive !== 'boolean') return invalid('exclusive is not a boolean')
  if (!Number.isInteger(priority) || Math.abs(priority as number) > PRIORITY_MAX) {
    return invalid(`priority is not from -${PRIORITY_MAX} to ${PRIORITY_MAX}`)
  }
  const mayConflict = exclusive || queue.exclusiveConsumers > 0
  if (mayConflict) state.workUnits += queue.consumers.size
  for (const consumer of mayConflict ? queue.consumers.values() : []) {
    if (consumer.wait !== undefined || !(exclusive || consumer.isExclusive) || !isPresent(consumer)) continue
    const reason = exclusive ? 'has consumers already' : 'has a consumer that shares it with nobody'
    return { code: 'Forbidden', message: `the queue '${queue.name}' ${reason}` }
  }
  const channel = number === undefined ? undefined : channelOf(session, number)
  if (channel !== undefined && !(channel instanceof Channel)) return channel
  return { channel, isExclusive: exclusive, priority: priority as number }
}

export function cancel(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const consumer = typeof fields.consumer === 'number' ? session.consumers.get(fields.consumer) : undefined
  if (consumer === undefined || consumer.queue.deleted) {
    return { code: 'NotFound', message: 'the session has no such consumer' }
  }
  if (context.state.rules.hasConsumerOptions && fields.keeps === true) retireConsumer(context.state, consumer)
  else endConsumer(context.state, consumer, { handedOver: readRanges(fields.touched) })
  return undefined
}

/** Parses a client's list of ranges [first, count] of delivery numbers. Returns undefined for any other value. */
function readRanges(value: Value): Ranges | undefined {
  if (!Array.isArray(value) || !value.every(isRange)) return undefined
  return normalizeRanges(value)
}

export function reportPositions(_context: ApplyContext, session: Session): CommandResult {
  session.reportsPositions = true
  return undefined
}
