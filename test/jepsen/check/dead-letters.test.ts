import { expect, it } from 'vitest'
import { checkDeadLetters } from '../../../jepsen-lite/check/dead-letters.ts'
import type { Event, Json } from '../../../jepsen-lite/history.ts'

/** Builds histories of one message that cycles through the dead-letter queue. */
class HistoryBuilder {
  readonly events: Event[] = []

  constructor() {
    this.#add(0, 'invoke', 'publish', { id: 1 })
    this.#add(0, 'ok', 'publish', { id: 1 })
  }

  round(round: number, as: 'ack' | 'reject' | 'nack', attempt = 1): this {
    const which = { queue: `jobs ${round}`, message: 'm', attempt }
    this.#add('c', 'ok', 'deliver', { ...which, id: 1, topic: 'jobs' })
    this.#add('c', 'ok', 'settle', { ...which, as })
    return this.#add('c', 'ok', 'settled', which)
  }

  drained(): Event[] {
    this.#add(0, 'invoke', 'drain', null)
    return this.#add(0, 'ok', 'drain', null).events
  }

  #add(process: number | string, type: Event['type'], f: string, value: Json): this {
    const index = this.events.length
    this.events.push({ index, time: index * 1000, process, type, f, value })
    return this
  }
}

const anomaliesOf = (events: readonly Event[]) =>
  checkDeadLetters(events, { concurrency: 1 }).anomalies.map(({ type }) => type)

it('A message may be redriven until it is accepted', () => {
  const builder = new HistoryBuilder().round(0, 'nack').round(0, 'nack', 2).round(1, 'reject').round(2, 'ack')
  expect(checkDeadLetters(builder.drained(), { concurrency: 1 })).toMatchObject({
    valid: true,
    counts: { secondRounds: 1, laterRounds: 1 },
  })
})

it('A message that is gone before a consumer accepts it was dropped', () => {
  expect(anomaliesOf(new HistoryBuilder().drained())).toEqual(['lost'])
  expect(anomaliesOf(new HistoryBuilder().round(0, 'reject').drained())).toEqual(['dropped'])
  expect(anomaliesOf(new HistoryBuilder().round(0, 'reject').round(1, 'nack').drained())).toEqual(['dropped'])
})

it('A dead letter that is delivered twice, or is redriven after it was accepted, is an anomaly', () => {
  expect(anomaliesOf(new HistoryBuilder().round(0, 'reject').round(1, 'ack').round(1, 'ack').drained())).toEqual([
    'repeated',
  ])
  expect(anomaliesOf(new HistoryBuilder().round(0, 'ack').round(1, 'ack').drained())).toEqual(['revived'])
})
