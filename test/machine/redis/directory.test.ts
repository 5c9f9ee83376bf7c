/** Resident values as rows of Redis's store: the index, expiry, checkpoints, and what other readers see. */

import { expect, it } from 'vitest'
import { REDIS_HISTORY_MAX } from '../../../node/machine/base/constants.ts'
import type { Machine } from '../../../node/machine/index.ts'
import { writeValue } from '../../../node/machine/redis/commands/values.ts'
import {
  hashOfName,
  isResidentName,
  putResident,
  residentBytes,
  scanValues,
  valueCount,
} from '../../../node/machine/redis/directory.ts'
import { isEmptiedList, storeOf, valueAt } from '../../../node/machine/redis/rules/key-names.ts'
import { ApplyContext } from '../../../node/machine/state/apply-context.ts'
import { nameOf } from '../../../node/redis-keyspace/base/names.ts'
import { itemsOf, ValueBuilder } from '../../../node/redis-keyspace/values/items.ts'
import { messageOfFields, messageOfValue } from '../../../node/redis-keyspace/values/message.ts'
import { emptyValue, type Value, type ValueType } from '../../../node/redis-keyspace/values/value.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { VALUE_STORE } from '../../../wire/redis/operations.ts'
import { hasAllRuns } from '../../support/property.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { bytesOf, hexOf, restoredFrom } from '../support/checkpoints.ts'
import { codeOf, World } from '../support/world.ts'
import { pipelineFrame } from './client.ts'

const stateOf = (machine: Machine) => machine.inspect((state) => state)
const series = <T>(length: number, each: (i: number) => T) => Array.from({ length }, (_, i) => each(i))

function built(type: ValueType, items: readonly (string | number)[]): Value {
  const builder = new ValueBuilder(type)
  for (const item of items) builder.add(item)
  return builder.finish()
}

function hashOf(fields: readonly (readonly [name: string, value: string, expiryMs?: number])[]) {
  const hash = emptyValue('hash')
  for (const [name, value, expiryMs] of fields) {
    hash.set(name, value)
    if (expiryMs !== undefined) hash.expire(name, expiryMs)
  }
  return hash
}

function directory(version = MACHINE_VERSION) {
  const world = new World()
  const { machine } = world
  machine.raise(version)
  const client = world.open()
  client.control({ type: 'declareStream', stream: VALUE_STORE, retention: {}, latest: true })
  const state = stateOf(machine)
  const context = new ApplyContext(state, machine.appliedIndex)
  const { identity } = machine.streams.info(VALUE_STORE)!
  return {
    ...{ world, machine, client, state },
    put: (name: string, value: Value, ttlMs = Infinity) =>
      putResident(context, name, value, state.timeMs + ttlMs, undefined),
    remove: (name: string) => writeValue(context, name, undefined),
    putLogged(name: string) {
      world.apply(pipelineFrame(client, [{ operations: [{ type: 'put', name, count: 1 }] }]))
      client.sequence++
    },
    rows: () => storeOf(state)!.compacted!.rows.size,
    read: (from: number) => machine.streams.planRead(VALUE_STORE, { identity, offsets: [from], waitMs: 0 }, 1e6, 100)!,
  }
}

it('Every order of logged, resident and hidden writes and deletions survives a restore, and a watcher follows it', () => {
  const [KINDS, WRITES] = [5, hasAllRuns ? 4 : 3]
  for (let order = 0; order < KINDS ** WRITES; order++) {
    const { machine, state, put, putLogged, remove, read } = directory()
    const writes = [
      () => putLogged('k'),
      () => put('k', 'text'),
      () => put('k', built('list', ['a'])),
      () => put('k', emptyValue('list')),
      () => remove('k'),
    ]
    // Each watcher has read up to one of the writes, and catches up at the end.
    const watchers = series(WRITES, (i) => {
      const kind = Math.floor(order / KINDS ** i) % KINDS
      writes[kind]!()
      expect([valueCount(state, 0), isEmptiedList(state, 'k')]).toEqual([Number(kind < 3), kind === 3])
      return { hasKey: kind < 2, offset: storeOf(state)!.partitions[0]!.next }
    })
    for (const { hasKey, offset } of watchers) {
      const { ranges, isIncomplete } = read(offset)
      expect(isIncomplete ?? (ranges.length === 0 ? hasKey : !ranges.at(-1)!.tombstone)).toBe(watchers.at(-1)!.hasKey)
    }
    expect(machine.inspect(brokenInvariants)).toEqual([])
    const rowsOf = (each: Machine) => [...storeOf(stateOf(each))!.compacted!.rows.from(0)]
    expect(rowsOf(restoredFrom(machine.checkpoint().chunks()))).toEqual(rowsOf(machine))
  }
})

it('A scan returns each key of its database once, and never splits names with the same hash', () => {
  const { machine, state, put, putLogged, remove } = directory()
  expect(hashOfName('liquid')).toBe(hashOfName('costarring'))
  const names = ['liquid', 'costarring', ...series(200, (i) => `key:${i}`)]
  for (const name of [...names, 'db3.other']) put(name, '')
  putLogged('logged')
  put('expired', '', 0)
  put('emptied', emptyValue('list'))
  const pagesOf = (each: Machine) => {
    const pages = [scanValues(stateOf(each), 0, 0, 1)]
    while (pages.at(-1)!.cursor > 0) pages.push(scanValues(stateOf(each), 0, pages.at(-1)!.cursor, 1))
    return pages
  }
  const pages = pagesOf(machine)
  expect(pages.flatMap((page) => page.names)).toEqual(
    [...names, 'logged'].sort().sort((a, b) => hashOfName(a) - hashOfName(b)),
  )
  expect(pages.filter(({ work }) => work !== 1)).toMatchObject([{ names: ['costarring', 'liquid'] }])
  expect(pagesOf(restoredFrom(machine.checkpoint().chunks()))).toEqual(pages)
  expect(scanValues(state, 3, 0, 10)).toEqual({ names: ['db3.other'], cursor: 0, work: 1 })
  remove('costarring')
  expect(scanValues(state, 0, hashOfName('liquid'), 1).names).toEqual(['liquid'])
})

it('A checkpoint has the values as of its snapshot, and cuts large ones into chunks', () => {
  const { machine, state, put } = directory()
  const binary = String.fromCharCode(...series(256, (i) => i))
  const stream = emptyValue('stream')
  stream.append(5n, ['field', binary])
  const values = Object.entries({
    'größe 0': '',
    long: binary.repeat(2048),
    packed: hashOf([['a', binary]]),
    table: hashOf([['a', binary.repeat(300), state.wallMs + 1000]]),
    list: built('list', series(20_000, String)),
    zset: built('zset', ['a', -Infinity, 'b', -1.5, 'c', 2 ** 60, 'd', Infinity]),
    stream,
  })
  for (const [name, value] of values) put(name, value)
  const [checkpoint, memory, row] = [machine.checkpoint(), residentBytes(state), valueAt(state, 'long')!]
  for (const [name] of values) put(name, 'replaced')
  expect(row.value).toBeUndefined()
  const chunks = bytesOf(checkpoint)
  expect(Math.max(...chunks.map(({ length }) => length))).toBeLessThan(256 * 1024)
  const restored = restoredFrom(chunks)
  for (const [name, value] of values)
    expect([...itemsOf(valueAt(stateOf(restored), name)!.value!)]).toEqual([...itemsOf(value)])
  expect(residentBytes(stateOf(restored))).toBe(memory)
  expect(hexOf(restored.checkpoint().chunks())).toBe(hexOf(chunks))
})

it('The state hash covers the content of values', () => {
  const [first, same, other] = ['a', 'a', 'b'].map((element) => {
    const { machine, put } = directory()
    put('k', built('list', [element]))
    return machine.stateHash()
  })
  expect([first === same, first === other]).toEqual([true, false])
})

it('Deleted keys leave a bounded number of tombstones, and hidden ones none', () => {
  const { state, put, remove, rows } = directory()
  put('list', built('list', ['a']))
  remove('list')
  expect([rows(), storeOf(state)!.compacted!.completeFrom]).toEqual([0, 0])
  for (let i = 0; i < REDIS_HISTORY_MAX + 100; i++) {
    put(`job:${i}`, 'data')
    remove(`job:${i}`)
  }
  expect([rows(), residentBytes(state)]).toEqual([REDIS_HISTORY_MAX, 0])
})

it('The timer removes expired fields over several entries, and the hash with its last field', () => {
  const { world, machine, state, put } = directory()
  const hash = hashOf(series(3000, (i) => [`f${i}`, '', state.wallMs + (i === 0 ? 200 : 100)] as const))
  put('h', hash)
  const size = () => (valueAt(state, 'h')?.value as typeof hash | undefined)?.size
  expect(machine.nextTimerMs()).toBe(state.timeMs + 100)
  world.advance(100)
  expect(size()).toBeGreaterThan(1)
  world.advance(1)
  expect([size(), hash.size, machine.inspect(brokenInvariants)]).toEqual([1, 3000, []])
  world.advance(100)
  expect([size(), residentBytes(state)]).toEqual([undefined, 0])
})

it.for([1, 16, 5000])('A resident hash of %i fields becomes the same message as a logged one', (size) => {
  for (const name of ['text', '\xff']) {
    const hash = hashOf(series(size, (i) => [`${name}${i}`, i % 2 ? '\xfe' : '\xc3\xa9'] as const))
    const fields = hash.entries().flatMap((field) => field.map((text) => Buffer.from(text, 'latin1')))
    expect(hexOf([messageOfValue(hash)!])).toBe(hexOf([messageOfFields(fields)]))
  }
})

it('The upgrade raises the limits that no operator has set', () => {
  const { machine, client } = directory(6)
  expect(machine.streams.info(VALUE_STORE)).toMatchObject({ maxKeys: 100_000, maxBytes: 64 * 2 ** 20 })
  expect(codeOf(client.control({ type: 'setLimit', limit: 'redisMemory', value: 1 }))).toBe('Validation')
  client.control({ type: 'setLimit', limit: 'redisBytes', value: 64 * 2 ** 20 })
  machine.raise(7)
  expect(machine.streams.info(VALUE_STORE)).toMatchObject({ maxKeys: 1_000_000, maxBytes: 64 * 2 ** 20 })
})

it('Long names do not lower the limit on keys', () => {
  const { client, state, putLogged } = directory()
  client.control({ type: 'setLimit', limit: 'redisKeys', value: 200 })
  for (let i = 0; i <= 200; i++) putLogged(String(i).padEnd(255, 'x'))
  expect(valueCount(state, 0)).toBe(200)
})

it('The resident prefixes apply to the keys of every database, also after a restore', () => {
  const { machine, client } = directory()
  const names = [
    nameOf(Buffer.from('rq:results:1'), 0),
    nameOf(Buffer.from('rq:results:1'), 12),
    nameOf(Buffer.from('# a.*'), 1),
  ]
  const residentWith = (prefixes: string[] | null) => {
    client.control({ type: 'setResidentPrefixes', prefixes })
    return names.map((name) => isResidentName(stateOf(restoredFrom(machine.checkpoint().chunks())), name))
  }
  expect(residentWith(['x', '# a'])).toEqual([false, false, true])
  expect(residentWith([])).toEqual([false, false, false])
  expect(residentWith(null)).toEqual([true, true, false])
})
