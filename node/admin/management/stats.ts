/** Message counts and rates under RabbitMQ's field names, for one queue or summed over several. */
import type { QueueRates } from '../../../wire/frames/queries.ts'
import type { StreamCounts } from '../../../wire/model/stream.ts'
import type { QueueView } from '../../machine/index.ts'
import type { ManagementSource } from './source.ts'

type Depth = Pick<QueueView, 'ready' | 'unsettled' | 'delayed'>
type Counters = Pick<QueueView, 'published' | 'delivered' | 'redelivered' | 'settled'>

/** The stats of a queue, or of a stream. A stream has no `id`, and no rates. */
export type QueueCounts = Depth & Counters & Pick<QueueView, 'name' | 'consumers'> & { readonly id?: number }

/** All stored messages of a stream count as ready, and the numbers about consumers are 0. */
export function countsOfStream({ name, messages, appended, delayed }: StreamCounts): QueueCounts {
  const unknown = { unsettled: 0, delivered: 0, redelivered: 0, settled: 0, consumers: 0 }
  return { name, ready: messages, delayed, published: appended, ...unknown }
}

/** `messages` omits delayed messages, because an autoscaler would keep idle workers for them. */
export function depthFields({ ready, unsettled, delayed }: Depth): object {
  return {
    messages: ready + unsettled,
    messages_ready: ready,
    messages_unacknowledged: unsettled,
    messages_delayed: delayed,
  }
}

/** Returns RabbitMQ's `message_stats` object. The rates are left out until the node has measured them. */
export function messageStats(counters: Counters, rates: QueueRates | undefined): object {
  const { published, delivered, redelivered, settled } = counters
  const details = (rate: keyof QueueRates) => rates && { rate: Math.round(10 * rates[rate]) / 10 }
  return {
    publish: published,
    publish_details: details('published'),
    deliver: delivered,
    deliver_details: details('delivered'),
    deliver_get: delivered,
    deliver_get_details: details('delivered'),
    ack: settled,
    ack_details: details('settled'),
    redeliver: redelivered,
  }
}

const summed = [
  'ready',
  'unsettled',
  'delayed',
  'published',
  'delivered',
  'redelivered',
  'settled',
  'consumers',
] as const

export class QueueTotals {
  queues = 0
  readonly sums = Object.fromEntries(summed.map((field) => [field, 0])) as Record<(typeof summed)[number], number>
  /** The summed rates. Undefined if the rates of any of the queues are unknown. */
  rates: Record<keyof QueueRates, number> | undefined = { published: 0, delivered: 0, settled: 0 }

  add(queue: QueueCounts, source: ManagementSource): void {
    this.queues++
    for (const field of summed) this.sums[field] += queue[field]
    if (queue.id === undefined) return
    const rates = source.rates.ratesOf(queue.id)
    if (rates === undefined || this.rates === undefined) this.rates = undefined
    else for (const field of ['published', 'delivered', 'settled'] as const) this.rates[field] += rates[field]
  }
}
