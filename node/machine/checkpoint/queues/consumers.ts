/** The consumers in a checkpoint, with their channels, their round-robin order and the flags of their deliveries. */
import type { Range } from '../../base/ranges.ts'
import { rememberRequest } from '../../delivery/detached.ts'
import { joinRing, nextInRing, ringMembers } from '../../state/consumer-ring.ts'
import { Channel, Consumer } from '../../state/state.ts'
import {
  computed,
  consumerById,
  fieldsOf,
  flag,
  integer,
  NEVER,
  queueById,
  real,
  sessionById,
  since,
  text,
  timer,
} from '../columns.ts'
import { addNew, ensure, present } from '../format/errors.ts'
import { flatMap, map } from '../snapshot-steps.ts'
import { type SectionCodec, type Sections, table } from '../table.ts'

const consumerColumns = fieldsOf<Consumer>()(
  {
    requestId: since(5, text, ''),
    user: since(6, text, ''),
    id: integer,
    /** The id of the consumer's session. It is 0 for an SQS receive whose deliveries are detached. */
    session: computed(integer, ({ session }) => session.id),
    queue: queueById,
    prefetch: integer,
    visibilityTimeoutMs: integer,
    isReceive: computed(flag, ({ wait }) => wait !== undefined),
    served: flag,
    nextDelivery: integer,
    ended: flag,
    visibility: timer,
    isReturning: computed(flag, ({ held }) => held !== undefined),
    wait: computed(real, ({ wait }) => wait?.atMs ?? NEVER),
    hasCrashed: since(4, flag, false),
    /**
     * Whether the consumer has the list `handedOver`, which a separate section stores. During a pending requeue, it
     * lists the deliveries that may have reached a handler.
     */
    hasHandedOver: computed(since(4, flag, false), ({ handedOver }) => handedOver !== undefined),
    isReserved: computed(since(4, flag, false), (consumer) => consumer.queue.reserved === consumer),
    isActive: computed(since(4, flag, false), (consumer) => consumer.queue.active === consumer),
    fence: since(4, integer, 0),
    reportsStarts: since(5, flag, false),
    isSuspended: since(5, flag, false),
    timedOutMs: since(5, real, NEVER),
    isSqsReceive: since(5, flag, false),
    batchesKeys: since(5, flag, false),
    retriesKeys: since(6, flag, false),
    /** The prefetch in effect, which the memory alarm lowers. Before machine version 7, it equals `prefetch`. */
    window: since(7, integer, 0),
    claimedUpTo: since(10, integer, 0),
  },
  ['channel', 'isExclusive', 'priority', 'open', 'held', 'handedOver', 'kept', 'started', 'jobs', 'next', 'previous'],
)

export const consumerSections = {
  consumers: table({
    columns: consumerColumns,
    rows: ({ consumers }) => consumers,
    restore({ id, session: sessionId, queue, prefetch, visibilityTimeoutMs, visibility, wait, ...row }, into) {
      const { isReceive, isReturning, hasHandedOver, isReserved, isActive, ...fields } = row
      const { state } = into
      const isDetached = fields.isSqsReceive && sessionId === state.detached.id
      const session = isDetached ? state.detached : present(into.sessions.get(sessionId), 'session')
      const consumer = Object.assign(new Consumer(id, session, queue, prefetch, visibilityTimeoutMs, isReceive), fields)
      consumer.window ||= prefetch
      if (hasHandedOver) consumer.handedOver = []
      if (isReserved) queue.reserved = consumer
      if (isActive) queue.active = consumer
      if (isReturning) {
        consumer.held = []
        queue.returning++
      }
      state.timers.setNoLater(consumer.visibility, visibility)
      const isWaiting = isReceive && !consumer.ended && !consumer.served
      ensure(isWaiting === Number.isFinite(wait), 'the timer of a receive does not match its state')
      if (isWaiting) state.waits.set(consumer.wait!, wait)
      addNew(into.consumers, id, consumer)
      if (consumer.ended) return
      state.usage.consumers.add(consumer.user, 1)
      if (isReceive) queue.receives++
      if (isDetached && consumer.requestId !== '') rememberRequest(state, consumer)
      for (const { consumers } of [state, session, queue]) consumers.set(id, consumer)
    },
  }),
  channels: table({
    columns: { session: sessionById, number: integer, limit: real, last: integer },
    rows: ({ sessions }) => flatMap(sessions, ({ channels }) => channels?.values()),
    restore({ session, number, ...fields }) {
      session.channels ??= new Map()
      addNew(session.channels, number, Object.assign(new Channel(session, number), fields))
    },
  }),
  channelConsumers: table({
    columns: { consumer: consumerById, channel: integer },
    rows: ({ consumers }) =>
      map(consumers, (consumer) => consumer.channel && { consumer, channel: consumer.channel.number }),
    restore({ consumer, channel }) {
      consumer.channel = present(consumer.session.channels?.get(channel), 'channel')
      if (!consumer.ended) consumer.channel.consumers.set(consumer.id, consumer)
    },
  }),
  consumerOptions: table({
    columns: { consumer: consumerById, priority: real, isExclusive: flag },
    rows: ({ consumers }) =>
      map(consumers, (consumer) => {
        const { priority, isExclusive } = consumer
        return priority === 0 && !isExclusive ? undefined : { consumer, priority, isExclusive }
      }),
    restore({ consumer, ...options }) {
      Object.assign(consumer, options)
      // An ended consumer is in the checkpoint only for its pending requeue, and no longer counts in its queue.
      if (consumer.isExclusive && !consumer.ended) consumer.queue.exclusiveConsumers++
    },
  }),
  rings: table({
    columns: { queue: queueById, consumer: consumerById },
    rows: ({ queues }) =>
      flatMap(queues, (queue) => nextInRing(queue) && map(ringMembers(queue), (consumer) => ({ queue, consumer }))),
    restore({ queue, consumer }) {
      const isNew = consumer.queue === queue && consumer.next === undefined
      ensure(isNew, 'a consumer is in a ring twice, or in the ring of another queue')
      joinRing(consumer)
    },
  }),
  held: deliveryRanges('held'),
  handedOver: deliveryRanges('handedOver'),
  kept: deliverySet('kept'),
  started: deliverySet('started'),
} satisfies Sections

/**
 * Declares the section for one of the two lists of delivery ranges that a consumer has during a pending requeue: those
 * that its client still holds (`held`), or those that may have reached a handler (`handedOver`).
 */
function deliveryRanges(field: 'held' | 'handedOver'): SectionCodec {
  return table({
    columns: { consumer: consumerById, first: integer, count: integer },
    rows: ({ consumers }) =>
      flatMap(consumers, (consumer) => consumer[field]?.map(([first, count]) => ({ consumer, first, count }))),
    restore({ consumer, first, count }) {
      // The consumer's list of ranges can be changed in place: the section `consumers` has just created it, so nothing
      // else refers to it yet.
      const ranges = consumer[field] as Range[] | undefined
      ensure(ranges !== undefined, `a consumer has ${field} deliveries without a pending requeue`)
      ranges.push([first, count])
    },
  })
}

function deliverySet(field: 'kept' | 'started'): SectionCodec {
  return table({
    columns: { consumer: consumerById, delivery: integer },
    rows: ({ consumers }) =>
      flatMap(consumers, (consumer) => {
        if (consumer[field].size === 0) return undefined
        return [...consumer[field]].sort((a, b) => a - b).map((delivery) => ({ consumer, delivery }))
      }),
    restore: ({ consumer, delivery }) => consumer[field].add(delivery),
  })
}
