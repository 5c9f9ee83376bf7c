import { describe, expect, it } from 'vitest'
import { checkFanout } from '../../../jepsen-lite/check/fanout.ts'
import type { Event, Json } from '../../../jepsen-lite/history.ts'
import { fc } from '../../support/property.ts'
import { bad, found, good, HistoryBuilder } from './history-builder.ts'

const options = {
  concurrency: 1,
  bound: { all: ['t.#'], red: ['t.*.red'] },
  own: (process: number) => `own.${process}`,
}
const RED = 't.1.red'
const BLUE = 't.1.blue'

const verdict = (builder: HistoryBuilder) => found(checkFanout(builder.history, options))
const copy = (queue: string, id: number, topic = RED) => ({ consumer: `0 ${queue}#1`, queue, id, topic })
const published = (topic = RED) => new HistoryBuilder().did(0, 'publish', { id: 1, topic })

describe('fan-out is right', () => {
  it('when each bound queue has one copy, however often it is delivered', () => {
    const builder = published().take(copy('all', 1), 'nack').take(copy('red', 1))
    expect(verdict(builder.take({ ...copy('all', 1), attempt: 2 }).drained())).toEqual(good)
  })

  it('when only the queues with matching patterns have the message', () => {
    expect(
      verdict(
        published(BLUE)
          .take(copy('all', 1, BLUE))
          .drained(),
      ),
    ).toEqual(good)
  })

  it('when a message that is not acknowledged is in all its queues or in none', () => {
    const unknown = () => new HistoryBuilder().invoke(0, 'publish', { id: 1, topic: RED }).info(0)
    expect(verdict(unknown().drained(1))).toEqual(good)
    expect(verdict(unknown().take(copy('all', 1)).take(copy('red', 1)).drained(1))).toEqual(good)
  })

  it('when an unacknowledged message is stored so late that it is found only in the queue that was read last', () => {
    const unknown = new HistoryBuilder().invoke(0, 'publish', { id: 1, topic: RED }).info(0)
    expect(verdict(unknown.drained(1).take(copy('red', 1)))).toEqual(good)
  })

  it('when a queue lacks a message that was published while its binding was uncertain', () => {
    const builder = new HistoryBuilder()
      .invoke(1, 'bind', { pattern: RED })
      .did(0, 'publish', { id: 1, topic: RED })
      .ok(1)
    expect(verdict(builder.take(copy('all', 1)).take(copy('red', 1)).drained())).toEqual(good)
  })

  it('is not decided while a queue was not drained', () => {
    expect(verdict(published())).toEqual({ valid: 'unknown', types: [] })
  })
})

describe('fan-out is wrong', () => {
  it('when an acknowledged publish is nowhere', () => {
    expect(verdict(published().drained())).toEqual(bad('lost'))
  })

  it('when an acknowledged publish is in half of its queues', () => {
    expect(verdict(published().take(copy('all', 1)).drained())).toEqual(bad('partial'))
  })

  it('when an unacknowledged message is in half of its queues', () => {
    const builder = new HistoryBuilder().invoke(0, 'publish', { id: 1, topic: RED }).info(0)
    const result = checkFanout(builder.take(copy('red', 1)).drained(1).history, options)
    expect(found(result)).toEqual(bad('partial'))
    expect(result.anomalies[0]).toMatchObject({ events: [0, 1, 2], message: expect.stringContaining('not in all') })
  })

  it('when a queue lacks a message though it was certainly bound', () => {
    const builder = new HistoryBuilder().did(1, 'bind', { pattern: RED }).did(0, 'publish', { id: 1, topic: RED })
    expect(verdict(builder.take(copy('all', 1)).take(copy('red', 1)).drained())).toEqual(bad('partial'))
  })

  it('when a queue has a message though it is not bound to the topic', () => {
    const builder = published(BLUE)
      .take(copy('all', 1, BLUE))
      .take(copy('red', 1, BLUE))
    expect(verdict(builder.drained())).toEqual(bad('misrouted'))
  })

  it('when a queue has a message though it was certainly unbound before', () => {
    const builder = new HistoryBuilder().did(1, 'bind', { pattern: RED }).did(1, 'unbind', { pattern: RED })
    builder.did(0, 'publish', { id: 1, topic: RED }).take(copy('all', 1)).take(copy('red', 1)).take(copy('own.1', 1))
    expect(verdict(builder.drained())).toEqual(bad('misrouted'))
  })

  it('when a queue has a message though it was never bound to anything', () => {
    const builder = published().take(copy('all', 1)).take(copy('red', 1)).take(copy('own.7', 1))
    expect(verdict(builder.drained())).toEqual(bad('misrouted'))
  })

  it('when the topic of a message has changed', () => {
    const builder = published()
      .take(copy('all', 1, BLUE))
      .take(copy('red', 1))
    expect(verdict(builder.drained())).toEqual(bad('misrouted'))
  })

  it('when the message was never published', () => {
    expect(verdict(new HistoryBuilder().take(copy('all', 9)).drained())).toEqual(bad('unexpected'))
  })

  it('when the message was refused', () => {
    const builder = new HistoryBuilder().invoke(0, 'publish', { id: 1, topic: RED }).fail(0)
    expect(verdict(builder.take(copy('all', 1)).take(copy('red', 1)).drained())).toEqual(bad('unexpected'))
  })

  it('when a queue has the message twice, as two messages or as one', () => {
    const builder = () => published().take(copy('all', 1)).take(copy('red', 1))
    const other = { ...copy('red', 1), message: 'other' }
    expect(verdict(builder().take(other).drained())).toEqual(bad('duplicated'))
    const same = { ...copy('red', 1), consumer: '5 red#1' }
    expect(verdict(builder().deliver(same).drained())).toEqual(bad('repeated'))
  })

  it('when the message is redelivered after a confirmed ack', () => {
    const builder = published()
      .take(copy('all', 1))
      .take(copy('red', 1))
      .take({ ...copy('red', 1), attempt: 2 })
    expect(verdict(builder.drained())).toEqual(bad('resurrected'))
  })

  it('when a copy is gone after it was requeued, or after its consumer closed', () => {
    const builder = () => published().take(copy('all', 1))
    expect(verdict(builder().take(copy('red', 1), 'nack').drained())).toEqual(bad('dropped'))
    expect(verdict(builder().deliver(copy('red', 1)).drained())).toEqual(bad('dropped'))
    const again = { ...copy('red', 1), attempt: 2 }
    expect(verdict(builder().take(copy('red', 1), 'nack').take(again).drained())).toEqual(good)
  })
})

describe('any run of a correct cluster', () => {
  const step = fc.record({
    what: fc.constantFrom('publish', 'publish', 'publish', 'bind', 'unbind'),
    topic: fc.constantFrom(RED, BLUE),
    stored: fc.boolean(),
    known: fc.integer({ min: 0, max: 3 }),
  })
  type Step = typeof step extends fc.Arbitrary<infer T> ? T : never

  /**
   * A correct cluster: process 0 publishes, process 1 binds and unbinds. Publishes with an unknown result have their
   * own processes.
   */
  function run(steps: readonly Step[]): HistoryBuilder {
    const builder = new HistoryBuilder()
    const bound = new Set<string>()
    let unknowns = 100
    const copies: { queue: string; id: number; topic: string }[] = []
    for (const [id, { what, topic, stored, known }] of steps.entries()) {
      if (what !== 'publish') {
        builder.did(1, what, { pattern: topic })
        if (what === 'bind') bound.add(topic)
        else bound.delete(topic)
        continue
      }
      const isKnown = known > 0
      const process = isKnown ? 0 : unknowns++
      builder.invoke(process, 'publish', { id, topic })
      if (isKnown && stored) builder.ok(process)
      else if (isKnown) builder.fail(process)
      else builder.info(process)
      if (!stored) continue
      copies.push({ queue: 'all', id, topic })
      if (topic === RED) copies.push({ queue: 'red', id, topic })
      if (bound.has(topic)) copies.push({ queue: 'own.1', id, topic })
    }
    for (const each of copies) builder.take(copy(each.queue, each.id, each.topic))
    return builder.drained()
  }

  const idOf = (value: Json) => (value as { id: number }).id

  /** Removes the three events of the n-th copy. The indexes stay, since the checker uses them and not the positions. */
  function without(history: readonly Event[], n: number): { history: Event[]; queue: string; id: number } {
    const delivered = history.filter(({ f }) => f === 'deliver')
    const { process, value } = delivered[n % delivered.length]!
    const { queue, message } = value as { queue: string; message: string }
    const isIt = (event: Event) =>
      event.process === process && (event.value as { message?: string }).message === message
    return { history: history.filter((event) => !isIt(event)), queue, id: idOf(value) }
  }

  it('is valid', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        expect(found(checkFanout(run(steps).history, options))).toEqual(good)
      }),
    )
  })

  it('is invalid without one copy if the message was acknowledged or is in another queue', async () => {
    await fc.assert(
      fc.property(fc.array(step, { minLength: 1, maxLength: 40 }), fc.nat(), (steps, n) => {
        const { history } = run(steps)
        fc.pre(history.some(({ f }) => f === 'deliver'))
        const less = without(history, n)
        const end = history.findLast(({ f, value }) => f === 'publish' && idOf(value) === less.id)
        const isElsewhere = less.history.some(({ f, value }) => f === 'deliver' && idOf(value) === less.id)
        // The time at which an unknown publish took effect is unknown too, so its queue may have been unbound then.
        fc.pre(end!.type === 'ok' || less.queue !== 'own.1')
        const expected = isElsewhere ? bad('partial') : end!.type === 'ok' ? bad('lost') : good
        expect(found(checkFanout(less.history, options))).toEqual(expected)
      }),
    )
  })
})
