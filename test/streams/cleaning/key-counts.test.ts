/** The number of keys in the statistics of a compacted topic, and its deletion with `ifEmpty`. */
import { expect, it } from 'vitest'
import { LiveKeys } from '../../../node/streams/cleaning/live-keys.ts'
import { Chooser } from '../../machine/random/draws.ts'
import { codeOf } from '../../machine/support/world.ts'
import { expectEqual } from '../../support/equal.ts'
import { compactedTopic, PROMPT } from '../support/compacted.ts'

it('The table of keys has the size of a Map with the same updates, deletions and trims', () => {
  const [random, keys, model] = [new Chooser(1), new LiveKeys(), new Map<string, number>()]
  for (let offset = 0; offset < 20_000; offset++) {
    const [key, isTombstone] = [`k${random.below(10 + (offset >> 5))}`, random.chance(0.3)]
    keys.update(key, offset, isTombstone)
    if (isTombstone) model.delete(key)
    else model.set(key, offset)
    if (offset % 500 === 0) {
      Array.from(keys.trim(offset - 100))
      for (const [each, at] of model) if (at < offset - 100) model.delete(each)
    }
    expectEqual(keys.size, model.size)
  }
})

it('A key does not count if its tombstone has expired between two counts', async () => {
  const { write, clean, count, fetch } = compactedTopic({ ...PROMPT, 'delete.retention.ms': '0' })
  write([{ key: 'a', value: '1' }])
  expect(await count()).toBe(1)
  write([
    { key: 'a', value: null },
    { key: 'b', value: '1' },
  ])
  for (let i = 0; i < 2; i++) await clean()
  expect([(await fetch()).length, await count()]).toEqual([1, 1])
})

it('A count that takes longer than its caller waits goes on, unless the keys exceed the memory', async () => {
  const { write, clean, count } = compactedTopic(PROMPT, { countBytesMax: 1_024 })
  const rowsOf = (length: number) => Array.from({ length }, (_, i) => ({ key: `${i}`, value: '1' }))
  write(rowsOf(40))
  await clean()
  expect([await count(0), await count()]).toEqual(['pending', 40])
  write(rowsOf(80))
  expect(await count()).toBe('unavailable')
})

it('A topic counts as empty only if nothing was written since a node found no value in it', () => {
  const { world, client, write } = compactedTopic()
  const { identity } = world.machine.streams.info('c')!
  const remove = (...emptyAt: [string, number]) =>
    codeOf(client.control({ type: 'deleteStream', stream: 'c', ifEmpty: true, emptyAt }))
  write([{ key: 'a', value: null }])
  expect([remove(identity, 0), remove('another', 1), remove(identity, 1)]).toEqual([
    'Precondition',
    'Precondition',
    'ok',
  ])
})
