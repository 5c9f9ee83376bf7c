import { describe, expect, it } from 'vitest'
import { checkAccounting } from '../../../jepsen-lite/check/accounting.ts'
import type { Event, Json } from '../../../jepsen-lite/history.ts'
import { fc } from '../../support/property.ts'

/** Writes histories of publishes, receives, deliveries and the drain. */
class HistoryBuilder {
  readonly events: Event[] = []

  publish(id: number, type: 'ok' | 'fail' | 'info' = 'ok', message = `m${id}`): this {
    this.#add(0, 'invoke', 'publish', { id })
    return this.#add(0, type, 'publish', type === 'ok' ? { id, message } : { id })
  }

  receive(max: number, ...messages: string[]): this {
    this.#add(1, 'invoke', 'receive', { max, waitMs: 0 })
    return this.#add(1, 'ok', 'receive', { messages })
  }

  deliver(id: number, attempt = 1, message = `m${id}`, consumer = 'c'): this {
    return this.#add(consumer, 'ok', 'deliver', { queue: 'q', message, attempt, id, topic: 't' })
  }

  acked(id: number, attempt = 1, message = `m${id}`, consumer = 'c'): this {
    const which = { queue: 'q', message, attempt }
    this.#add(consumer, 'ok', 'settle', { ...which, as: 'ack' })
    return this.#add(consumer, 'ok', 'settled', which)
  }

  emit(consumer: string, f: string, value: Json): this {
    return this.#add(consumer, 'ok', f, value)
  }

  drained(): this {
    this.#add(0, 'invoke', 'drain', null)
    return this.#add(0, 'ok', 'drain', null)
  }

  #add(process: number | string, type: Event['type'], f: string, value: Json): this {
    const index = this.events.length
    this.events.push({ index, time: index * 1000, process, type, f, value })
    return this
  }
}

const check = (builder: HistoryBuilder) => checkAccounting(builder.events, { concurrency: 1 })
const typesOf = (builder: HistoryBuilder) => check(builder).anomalies.map(({ type }) => type)

describe('the accounting of a queue', () => {
  it('finds no anomaly if acknowledged messages are delivered, in one attempt or several', () => {
    const builder = new HistoryBuilder().publish(1).publish(2, 'info').publish(3, 'fail').publish(4, 'info')
    builder.deliver(1).deliver(1, 2, 'm1', 'd').acked(1, 2, 'm1', 'd').deliver(2).acked(2).drained()
    const { valid, anomalies, counts } = check(builder)
    expect({ valid, anomalies }).toEqual({ valid: true, anomalies: [] })
    expect(counts).toMatchObject({ publishOk: 1, publishInfo: 2, publishFail: 1, delivered: 2, deliveries: 3 })
    expect(counts).toMatchObject({ redeliveries: 1, recovered: 1, lost: 0, duplicated: 0 })
  })

  it('reports a message as lost if it was acknowledged and never delivered, with its events', () => {
    const { valid, anomalies } = check(new HistoryBuilder().publish(1).publish(2).deliver(1).acked(1).drained())
    expect(valid).toBe(false)
    expect(anomalies).toEqual([{ type: 'lost', message: '2 was acknowledged and never delivered', events: [2, 3] }])
  })

  it('cannot report a message as lost before the queue was seen empty', () => {
    const { valid, reason } = check(new HistoryBuilder().publish(1))
    expect(valid).toBe('unknown')
    expect(reason).toContain('not drained')
  })

  it.each([
    ['it was never published', new HistoryBuilder().deliver(9).acked(9).drained()],
    ['its publish had failed', new HistoryBuilder().publish(1, 'fail').deliver(1).acked(1).drained()],
  ])('reports a delivered message as unexpected if %s', (_, builder) => {
    expect(typesOf(builder)).toEqual(['unexpected'])
  })

  it('reports a message as duplicated if it is stored twice, even if the result of its publish is unknown', () => {
    const builder = new HistoryBuilder()
      .publish(1, 'info')
      .deliver(1, 1, 'a')
      .acked(1, 1, 'a')
      .deliver(1, 1, 'b')
      .acked(1, 1, 'b')
    expect(typesOf(builder.drained())).toEqual(['duplicated'])
  })

  it('reports a message as misnamed if it was acknowledged with another id than it is delivered with', () => {
    const builder = new HistoryBuilder().publish(1, 'ok', 'a').deliver(1, 1, 'b').acked(1, 1, 'b')
    expect(typesOf(builder.drained())).toEqual(['misnamed'])
  })

  it('reports an attempt that was made twice as repeated, and a message that is delivered after its ack as resurrected', () => {
    const taken = () => new HistoryBuilder().publish(1).deliver(1).acked(1)
    expect(typesOf(taken().deliver(1, 1, 'm1', 'd').drained())).toEqual(['repeated'])
    expect(typesOf(taken().deliver(1, 2).acked(1, 2).drained())).toEqual(['resurrected'])
  })

  it('reports a message as dropped if it is gone although its last attempt was neither acked nor rejected', () => {
    const built = () => new HistoryBuilder().publish(1).deliver(1)
    expect(check(built().drained()).anomalies).toMatchObject([{ type: 'dropped', events: [2] }])
    expect(typesOf(built().deliver(1, 2, 'm1', 'd').acked(1, 2, 'm1', 'd').drained())).toEqual([])
  })

  it('reports prefetch if a receive gets more messages than its max', () => {
    expect(typesOf(new HistoryBuilder().receive(2, 'm1', 'm2').receive(1).drained())).toEqual([])
    expect(check(new HistoryBuilder().receive(2, 'm1', 'm2', 'm3').drained()).anomalies).toMatchObject([
      { type: 'prefetch', events: [0, 1] },
    ])
  })

  it.each([
    ['deliver', ': its padding is missing'],
    ['settle', ': it changed while the consumer held it, and then its padding is missing'],
  ])('says how a body differs that was wrong at its %s', (f, text) => {
    const which = { queue: 'q', message: 'm1', attempt: 1 }
    const wrong = { corrupt: true, difference: 'its padding is missing' }
    const builder = new HistoryBuilder()
      .emit('c', 'deliver', { ...which, id: 1, topic: 'q', ...(f === 'deliver' && wrong) })
      .emit('c', 'settle', { ...which, as: 'ack', ...wrong })
    const { valid, anomalies } = check(builder)
    expect(valid).toBe(false)
    expect(anomalies.filter(({ type }) => type === 'corrupt').map(({ message }) => message)).toEqual([
      `1 was delivered from q with a different body than it was published with${text}`,
    ])
  })

  it('reports a message as corrupt if it is delivered with another body', () => {
    const builder = new HistoryBuilder().publish(1).deliver(1).acked(1).drained()
    expect(typesOf(builder)).toEqual([])
    const { index, value } = builder.events[2]!
    builder.events[2] = {
      ...builder.events[2]!,
      value: { ...(value as { readonly [key: string]: Json }), corrupt: true },
    }
    expect(check(builder).anomalies).toMatchObject([{ type: 'corrupt', events: [index] }])
  })

  it('finds exactly the fault that was put into a random good history', async () => {
    const builder = fc.array(fc.constantFrom('ok', 'info', 'fail'), { minLength: 1, maxLength: 30 })
    const fault = fc.constantFrom('none', 'lost', 'unexpected', 'duplicated')
    await fc.assert(
      fc.property(builder, fault, fc.nat(), (types, kind, pick) => {
        const builder = new HistoryBuilder()
        types.forEach((type, id) => {
          builder.publish(id, type as 'ok')
        })
        const present = types.flatMap((type, id) => (type === 'ok' || (type === 'info' && id % 2 === 0) ? [id] : []))
        const victims = kind === 'lost' ? present.filter((id) => types[id] === 'ok') : present
        const victim = victims[pick % Math.max(1, victims.length)]
        for (const id of present) if (kind !== 'lost' || id !== victim) builder.deliver(id).acked(id)
        const refused = types.indexOf('fail')
        if (kind === 'unexpected' && refused >= 0) builder.deliver(refused).acked(refused)
        if (kind === 'duplicated' && victim !== undefined) {
          builder.deliver(victim, 1, 'another').acked(victim, 1, 'another')
        }
        builder.drained()
        const isDone = kind === 'unexpected' ? refused >= 0 : kind !== 'none' && victim !== undefined
        // The copy of an acknowledged message also has another id than the acknowledged one.
        expect(typesOf(builder).filter((type) => type !== 'misnamed')).toEqual(isDone ? [kind] : [])
      }),
    )
  })
})
