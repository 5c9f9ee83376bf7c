import { expect, it } from 'vitest'
import { checkJourney } from '../../../jepsen-lite/check/journey.ts'
import type { Json } from '../../../jepsen-lite/history.ts'
import { bad, found, good, HistoryBuilder } from './history-builder.ts'

interface Step {
  readonly id: number
  readonly place?: 'first' | 'second'
  readonly round?: number
  readonly attempt?: number
  readonly consumer?: string
  readonly expired?: boolean
  /** The round and the attempt whose transaction sent the message on. */
  readonly from?: string
}

/** Builds histories of messages that all have the same key. */
class Journey {
  readonly builder = new HistoryBuilder()

  publish(id: number, fields: { readonly [key: string]: Json } = {}): this {
    this.builder.did(0, 'publish', { id, key: 'k', delayMs: 0, ttlMs: 0, ...fields })
    return this
  }

  deliver(step: Step): this {
    const { id, place = 'first', expired = false, from = place === 'first' ? null : 'first 0 1' } = step
    const facts = { id, topic: 'first', key: 'k', from, expired, corrupt: false }
    this.builder.emit(step.consumer ?? 'c', 'deliver', { ...which(step), ...facts })
    return this
  }

  settle(step: Step, as = step.place === 'second' ? 'ack' : 'move'): this {
    this.builder.emit(step.consumer ?? 'c', 'settle', { ...which(step), as })
    this.builder.emit(step.consumer ?? 'c', 'settled', which(step))
    return this
  }

  take(step: Step, as?: string): this {
    return this.deliver(step).settle(step, as)
  }

  refuse(step: Step): this {
    this.deliver(step).builder.emit('c', 'settle', { ...which(step), as: 'move' })
    this.builder.emit('c', 'lost', { ...which(step), error: 'LimitExceeded', unsent: true })
    return this
  }

  get result() {
    const { history } = this.builder.drained()
    return found(checkJourney(history, { concurrency: 1, first: 'first', second: 'second' }))
  }
}

function which({ id, place = 'first', round = 0, attempt = 1 }: Step) {
  return { queue: `${place} ${round}`, message: `${place} ${id}`, attempt }
}

const second = 'second' as const

it('A message may fail, become a dead letter and be redriven before it is moved and acked', () => {
  const journey = new Journey().publish(1).publish(2)
  journey.take({ id: 1 }, 'nack').take({ id: 1, attempt: 2 }, 'reject').take({ id: 2 })
  journey.take({ id: 2, place: second })
  // The redriven message is enqueued after the newer one.
  journey.refuse({ id: 1, round: 1 }).take({ id: 1, round: 1, attempt: 2 })
  journey.take({ id: 1, place: second, from: 'first 1 2' })
  expect(journey.result).toEqual(good)
})

it('A transaction that did only half of its work is an anomaly', () => {
  expect(new Journey().publish(1).take({ id: 1 }).result).toEqual(bad('halved'))
  const refused = new Journey().publish(1).refuse({ id: 1 }).take({ id: 1, place: second })
  expect(refused.result.types).toContain('halved')
  const left = new Journey().publish(1).take({ id: 1 }).take({ id: 1, attempt: 2 }).take({ id: 1, place: second })
  expect(left.result.types).toContain('halved')
})

it('Two messages with the same key in flight at the same time are an anomaly', () => {
  const journey = new Journey().publish(1).publish(2).deliver({ id: 1 }).deliver({ id: 2, consumer: 'd' })
  journey.settle({ id: 1 }).settle({ id: 2, consumer: 'd' })
  expect(journey.take({ id: 1, place: second }).take({ id: 2, place: second }).result).toEqual(bad('overlapping'))
})

it('Messages with the same key that change their order are an anomaly, in both queues', () => {
  const first = new Journey().publish(1).publish(2).take({ id: 2 }).take({ id: 1 })
  expect(first.take({ id: 2, place: second }).take({ id: 1, place: second }).result).toEqual(bad('reordered'))
  const later = new Journey().publish(1).publish(2).take({ id: 1 }).take({ id: 2 })
  expect(later.take({ id: 2, place: second }).take({ id: 1, place: second }).result).toEqual(bad('reordered'))
  const delayed = new Journey().publish(1, { delayMs: 5 }).publish(2).take({ id: 2 }).take({ id: 1 })
  expect(delayed.take({ id: 2, place: second }).take({ id: 1, place: second }).result).toEqual(good)
})

it('A message that expires before its time is an anomaly', () => {
  const expiring = (ttlMs: number) =>
    new Journey().publish(1, { ttlMs }).take({ id: 1, round: 1, expired: true }).take({ id: 1, place: second }).result
  expect(expiring(600_000)).toEqual(bad('hasty'))
  expect(expiring(1)).toEqual(good)
})
