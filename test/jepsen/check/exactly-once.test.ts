import { describe, expect, it } from 'vitest'
import { checkExactlyOnce } from '../../../jepsen-lite/check/exactly-once.ts'
import type { Json } from '../../../jepsen-lite/history.ts'
import { fc } from '../../support/property.ts'
import { bad, found, good, HistoryBuilder } from './history-builder.ts'

const verdict = (builder: HistoryBuilder) => found(checkExactlyOnce(builder.history, { concurrency: 1 }))

const stored = (id: number, message = `m${id}`) => ({ consumer: '0 consumer#1', queue: 'q', id, message })
const acked = (id: number): Json => ({ id, type: 'ok', message: `m${id}` })
const unknown = (id: number): Json => ({ id, type: 'info', error: 'SessionLost: gone' })
const refused = (id: number): Json => ({ id, type: 'fail', error: 'Connection: not sent' })
/** Process 0 has published 1 and 2 in one operation, and 3 in the next. */
const published = () =>
  new HistoryBuilder()
    .did(0, 'publish', { ids: [1, 2] }, { messages: [acked(1), acked(2)] })
    .did(0, 'publish', { ids: [3] }, { messages: [acked(3)] })

describe('publishes are right', () => {
  it('when each acknowledged one is stored once, in the order of the calls', () => {
    const builder = published().take(stored(1), 'nack').take(stored(2)).take(stored(3))
    expect(verdict(builder.take({ ...stored(1), attempt: 2 }).drained())).toEqual(good)
  })

  it('when a message with an unknown result is stored or not', () => {
    const builder = new HistoryBuilder().invoke(0, 'publish', { ids: [1, 2, 3] })
    builder.info(0, { messages: [acked(1), unknown(2), unknown(3)] })
    expect(verdict(builder.take(stored(1)).take(stored(3)).drained(1))).toEqual(good)
  })

  it('when the worker of the publisher was killed', () => {
    const builder = new HistoryBuilder().invoke(0, 'publish', { ids: [1, 2] }).info(0)
    expect(verdict(builder.take(stored(1)).drained(1))).toEqual(good)
  })

  it('when one message of an operation was refused and is not stored', () => {
    const builder = new HistoryBuilder().did(0, 'publish', { ids: [1, 2] }, { messages: [acked(1), refused(2)] })
    expect(verdict(builder.take(stored(1)).drained())).toEqual(good)
  })

  it('is not decided before the queue is drained', () => {
    expect(verdict(published())).toEqual({ valid: 'unknown', types: [] })
  })
})

describe('publishes are wrong', () => {
  const all = () => published().take(stored(1)).take(stored(2)).take(stored(3))

  it('when an acknowledged message is not stored', () => {
    expect(verdict(published().take(stored(1)).take(stored(2)).drained())).toEqual(bad('lost'))
  })

  it('when a message is stored twice', () => {
    expect(verdict(all().take(stored(3, 'm4')).drained())).toEqual(bad('duplicated', 'misnamed'))
  })

  it('when a message with an unknown result is stored twice', () => {
    const builder = new HistoryBuilder().invoke(0, 'publish', { ids: [1] }).info(0, { messages: [unknown(1)] })
    expect(verdict(builder.take(stored(1)).take(stored(1, 'm2')).drained(1))).toEqual(bad('duplicated'))
  })

  it('when a message is in the queue twice with the same id', () => {
    expect(
      verdict(
        all()
          .deliver({ ...stored(3), consumer: '1 consumer#1' })
          .drained(),
      ),
    ).toEqual(bad('repeated'))
  })

  it('when a message is stored with another id than its publisher got', () => {
    const builder = published().take(stored(1)).take(stored(2)).take(stored(3, 'other'))
    expect(verdict(builder.drained())).toEqual(bad('misnamed'))
  })

  it('when a message is stored although it was refused', () => {
    const builder = new HistoryBuilder().did(0, 'publish', { ids: [1, 2] }, { messages: [acked(1), refused(2)] })
    expect(verdict(builder.take(stored(1)).take(stored(2)).drained())).toEqual(bad('unexpected'))
  })

  it('when a message is stored that was never published', () => {
    expect(verdict(all().take(stored(9)).drained())).toEqual(bad('unexpected'))
  })

  it('when messages of one operation are stored in the wrong order', () => {
    expect(verdict(published().take(stored(2)).take(stored(1)).take(stored(3)).drained())).toEqual(bad('reordered'))
  })

  it('when messages of two operations are stored in the wrong order', () => {
    expect(verdict(published().take(stored(1)).take(stored(3)).take(stored(2)).drained())).toEqual(bad('reordered'))
  })

  it('when a message is redelivered after its ack was confirmed', () => {
    expect(
      verdict(
        all()
          .take({ ...stored(3), attempt: 2 })
          .drained(),
      ),
    ).toEqual(bad('resurrected'))
  })

  it('when a message is delivered with another body', () => {
    const { consumer, queue, id, message } = stored(3)
    const built = { queue, id, message, attempt: 1, topic: 't' }
    const builder = (more: { readonly [key: string]: Json }) =>
      published()
        .take(stored(1))
        .take(stored(2))
        .emit(consumer, 'deliver', { ...built, ...more })
        .settle(stored(3))
    expect(verdict(builder({ corrupt: true }).drained())).toEqual(bad('corrupt'))
    expect(verdict(builder({}).drained())).toEqual(good)
  })

  it('when a message is gone after it was requeued, or while its consumer held it', () => {
    const builder = () => published().take(stored(1)).take(stored(2))
    expect(verdict(builder().take(stored(3), 'nack').drained())).toEqual(bad('dropped'))
    expect(verdict(builder().deliver(stored(3)).drained())).toEqual(bad('dropped'))
    const again = { ...stored(3), consumer: '1 consumer#1', attempt: 2 }
    expect(verdict(builder().deliver(stored(3)).take(again).drained())).toEqual(good)
  })
})

describe('any run of a correct cluster', () => {
  const batches = fc.array(
    fc.array(fc.constantFrom('ok', 'ok', 'stored', 'gone', 'fail'), { minLength: 1, maxLength: 5 }),
    { minLength: 1, maxLength: 10 },
  )

  /** Makes one batch after another, each by its own process. `there` lists the stored messages in order. */
  function built(all: readonly (readonly string[])[]): { builder: HistoryBuilder; there: number[] } {
    const builder = new HistoryBuilder()
    const there: number[] = []
    let next = 0
    for (const [process, kinds] of all.entries()) {
      const ids = kinds.map(() => next++)
      builder.invoke(process, 'publish', { ids })
      const messages = ids.map((id, i) => {
        if (kinds[i] === 'ok' || kinds[i] === 'stored') there.push(id)
        if (kinds[i] === 'fail') return refused(id)
        return kinds[i] === 'ok' ? acked(id) : unknown(id)
      })
      if (kinds.some((kind) => kind === 'stored' || kind === 'gone')) builder.info(process, { messages })
      else builder.ok(process, { messages })
    }
    return { builder, there }
  }

  it('is valid', async () => {
    await fc.assert(
      fc.property(batches, (all) => {
        const { builder, there } = built(all)
        for (const id of there) builder.take(stored(id))
        expect(verdict(builder.drained(1_000))).toEqual(good)
      }),
    )
  })

  it('is invalid when any message is stored twice', async () => {
    await fc.assert(
      fc.property(batches, fc.nat(), (all, n) => {
        const { builder, there } = built(all)
        fc.pre(there.length > 0)
        for (const id of there) builder.take(stored(id))
        builder.take(stored(there[n % there.length]!, 'again'))
        expect(verdict(builder.drained(1_000)).types).toContain('duplicated')
      }),
    )
  })
})
