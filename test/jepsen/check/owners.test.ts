import { expect, it } from 'vitest'
import { checkOwners } from '../../../jepsen-lite/check/owners.ts'
import { HistoryBuilder } from './history-builder.ts'

const Q = { queue: 'q' }
const check = (builder: HistoryBuilder) => checkOwners(builder.history).map(({ type, events }) => [type, ...events])

it('lets one owner follow another', () => {
  const builder = new HistoryBuilder()
    .emit('a', 'owned', Q)
    .emit('a', 'proving', Q)
    .emit('b', 'owned', Q)
    .emit('a', 'proved', Q)
  expect(check(builder.emit('b', 'proving', Q).emit('b', 'proved', Q))).toEqual([])
})

it('reports two owners at once', () => {
  const builder = new HistoryBuilder()
    .emit('a', 'owned', Q)
    .emit('b', 'owned', Q)
    .emit('a', 'proving', Q)
    .emit('a', 'proved', Q)
  expect(check(builder.emit('b', 'proving', Q).emit('b', 'proved', Q))).toEqual([['shared', 0, 1, 2, 4]])
})

it('reports a short ownership within a long one', () => {
  const builder = new HistoryBuilder().emit('a', 'owned', Q)
  builder.emit('b', 'owned', Q).emit('b', 'proving', Q).emit('b', 'proved', Q)
  builder.emit('c', 'owned', Q).emit('c', 'proving', Q).emit('c', 'proved', Q)
  expect(check(builder.emit('a', 'proving', Q).emit('a', 'proved', Q))).toHaveLength(2)
})

it('ignores owners without a proof, since a session may expire unnoticed', () => {
  const builder = new HistoryBuilder().emit('a', 'owned', Q).emit('b', 'owned', Q).emit('a', 'proving', Q)
  expect(check(builder.emit('b', 'proving', Q).emit('b', 'proved', Q))).toEqual([])
})

it('compares the times at which owners reported, not those of the recording', () => {
  const builder = () => new HistoryBuilder().emit('a', 'owned', Q).wait(10)
  const after = builder()
    .emit('b', 'owned', Q)
    .emit('a', 'proving', Q)
    .recordedLate(5)
    .emit('a', 'proved', Q)
    .recordedLate(5)
  expect(check(after.emit('b', 'proving', Q).emit('b', 'proved', Q))).toEqual([])
  const first = new HistoryBuilder().wait(10).emit('a', 'owned', Q).emit('a', 'proving', Q).emit('a', 'proved', Q)
  for (const f of ['owned', 'proving', 'proved']) first.emit('b', f, Q).recordedLate(8)
  expect(check(first)).toEqual([])
  const before = builder().emit('a', 'proving', Q).emit('a', 'proved', Q).emit('b', 'owned', Q).recordedLate(5)
  expect(check(before.emit('b', 'proving', Q).emit('b', 'proved', Q))).toEqual([['shared', 0, 3, 1, 4]])
})

it('checks each queue separately', () => {
  const R = { queue: 'r' }
  const builder = new HistoryBuilder()
    .emit('a', 'owned', Q)
    .emit('b', 'owned', R)
    .emit('a', 'proving', Q)
    .emit('a', 'proved', Q)
  expect(check(builder.emit('b', 'proving', R).emit('b', 'proved', R))).toEqual([])
})

it('reports a queue that its owner lost while its session was alive', () => {
  const builder = new HistoryBuilder().emit('a', 'owned', Q).emit('a', 'proving', Q)
  expect(check(builder.emit('a', 'vanished', { ...Q, error: 'NotFound' }))).toEqual([['vanished', 0, 2]])
})
