import { expect, it } from 'vitest'
import { checkRequestReply } from '../../../jepsen-lite/check/request-reply.ts'
import type { Json } from '../../../jepsen-lite/history.ts'
import { bad, found, good, HistoryBuilder } from './history-builder.ts'

const verdict = (builder: HistoryBuilder) => found(checkRequestReply(builder.history, { concurrency: 1 }))

/** A call with the id 1, which these processes have run. */
function called(call: Record<string, Json>, processes: readonly number[], running = 1): HistoryBuilder {
  const builder = new HistoryBuilder().invoke(0, 'call', { id: 1, ...call })
  for (const process of processes) builder.emit(`${process} responder`, 'run', { id: 1, running })
  return builder
}

it.each<[string, Record<string, Json>, Record<string, Json>, string?]>([
  ['is whole', {}, { read: 3, end: 'complete' }],
  ['is left', {}, { read: 1, end: 'left' }],
  ['breaks', {}, { read: 1, end: 'Connection' }],
  ['throws after its chunks', { throws: true }, { read: 3, end: 'Remote', data: 1 }],
  ['ends early', {}, { read: 2, end: 'complete' }, 'truncated'],
  ['loses its error', { throws: true }, { read: 3, end: 'complete' }, 'truncated'],
  ['throws early', { throws: true }, { read: 2, end: 'Remote', data: 1 }, 'truncated'],
  ['loses the data of its error', { throws: true }, { read: 3, end: 'Remote', data: null }, 'corrupt'],
  ['has a gap', {}, { read: 2, end: 'Connection', misplaced: { id: 1, index: 2, at: 1 } }, 'misplaced'],
  ['has a changed chunk', {}, { read: 3, end: 'complete', corrupt: true }, 'corrupt'],
])('judges a stream that %s', (_, call, seen, anomaly) => {
  const builder = called({ kind: 'stream', chunks: 3, ...call }, [1]).ok(0, seen)
  expect(verdict(builder.drained())).toEqual(anomaly === undefined ? good : bad(anomaly))
})

it.each<[string, number[], Json[], string?]>([
  ['runs once at each responder', [1, 2], [{ reply: 1 }, { type: 'info' }, { type: 'fail' }]],
  ['runs twice at one', [1, 1], [{ reply: 1 }, { reply: 1 }], 'served twice'],
  ['runs at one that has refused', [1, 2], [{ reply: 1 }, { type: 'fail' }], 'denied'],
  ['gets the reply to another call', [1], [{ reply: 2 }], 'crossed'],
])('judges a requestAll that %s', (_, processes, results, anomaly) => {
  const builder = called({ kind: 'all' }, processes).ok(0, { results })
  expect(verdict(builder.drained())).toEqual(anomaly === undefined ? good : bad(anomaly))
})

it('lets a cancelled request run once, and not at all if it was not sent', () => {
  const cancelled = (...processes: number[]) => called({ kind: 'cancel' }, processes)
  expect(verdict(cancelled(1).ok(0, { end: 'Aborted' }).drained())).toEqual(good)
  expect(verdict(cancelled(1, 2).ok(0, { end: 'Aborted' }).drained())).toEqual(bad('served twice'))
  expect(verdict(cancelled(1).fail(0, { end: 'Aborted' }).drained())).toEqual(bad('denied'))
})

it('finds too many handlers at once, and one that never ends', () => {
  expect(verdict(called({ kind: 'cancel' }, [1], 3).ok(0, {}).drained())).toEqual(bad('crowded'))
  expect(verdict(new HistoryBuilder().invoke(0, 'drain', null).ok(0, { running: 1 }))).toEqual(bad('leaked'))
})
