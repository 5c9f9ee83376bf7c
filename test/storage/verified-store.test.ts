import { beforeEach, describe, expect, test } from 'vitest'
import { DamagedValueError, type Store } from '../../node/storage/store/store.ts'
import { VerifiedStore } from '../../node/storage/store/verified-store.ts'
import type { SimulatedStore } from '../simulation/simulated-store.ts'
import { simulatedStore, withStore } from './support/store.ts'

let disk: SimulatedStore

beforeEach(() => {
  disk = simulatedStore()
})

const bytes = (...values: number[]): Uint8Array => Uint8Array.from(values)

function listed<T>(use: (store: Store) => Promise<T>): Promise<T> {
  return withStore(disk, async (store) => use(await VerifiedStore.open(store)))
}

async function read(store: Store, key: string): Promise<number[] | 'damaged' | undefined> {
  try {
    const value = await store.get(key)
    return value && [...value]
  } catch (error) {
    expect(error).toBeInstanceOf(DamagedValueError)
    return 'damaged'
  }
}

const readAll = (...keys: string[]) =>
  listed(async (store) => Object.fromEntries(await Promise.all(keys.map(async (key) => [key, await read(store, key)]))))

/** Changes the disk without the knowledge of the store. */
function behindItsBack(change: (values: Map<string, Uint8Array>) => void): void {
  const values = new Map(disk.image())
  change(values)
  disk.restore(values)
}

describe('a verified store', () => {
  test('returns what was written, and nothing for keys that were deleted or never written', async () => {
    await listed(async (store) => {
      await store.write({ puts: [['a', bytes(1)], ['b', bytes(2)]] }) // biome-ignore format: one line
      await store.write({ puts: [['a', bytes(3)]], deletes: ['b', 'never'] })
      expect([await read(store, 'a'), await read(store, 'b'), await read(store, 'c')]).toEqual([[3], undefined, undefined]) // biome-ignore format: one line
    })
    expect(await readAll('a', 'b', 'c')).toEqual({ a: [3], b: undefined, c: undefined })
  })

  test('reads the result of all writes before the call, even while they are in progress', async () => {
    await listed(async (store) => {
      const seen = [1, 2, 3].flatMap((n) => {
        void store.write({ puts: [['a', bytes(n)]] })
        return read(store, 'a')
      })
      expect(await Promise.all(seen)).toEqual([[1], [2], [3]])
    })
  })

  test('notices values that vanished, were replaced by older ones, or came back', async () => {
    await listed((store) => store.write({ puts: [['a', bytes(1)], ['b', bytes(2)], ['c', bytes(3)]] })) // biome-ignore format: one line
    const older = new Map(disk.image())
    await listed((store) => store.write({ puts: [['b', bytes(4)]], deletes: ['c'] }))
    behindItsBack((values) => {
      values.delete('a')
      for (const key of ['b', 'c']) values.set(key, older.get(key) as Uint8Array)
    })
    expect(await readAll('a', 'b', 'c')).toEqual({ a: 'damaged', b: 'damaged', c: 'damaged' })
    // This lasts until the value is written anew or deleted.
    await listed((store) => store.write({ puts: [['a', bytes(5)]], deletes: ['b'] }))
    expect(await readAll('a', 'b', 'c')).toEqual({ a: [5], b: undefined, c: 'damaged' })
  })

  test.each([
    ['is gone', () => behindItsBack((values) => values.delete('contents'))],
    ['is corrupt', () => disk.corrupt('contents')],
  ])(
    'whose table of contents %s trusts the values that are there, and counts the missing ones as lost',
    async (_, damage) => {
      await listed((store) => store.write({ puts: [['a', bytes(1)]] }))
      damage()
      expect(await readAll('a', 'b')).toEqual({ a: [1], b: 'damaged' })
      await listed((store) => store.write({ puts: [['c', bytes(2)]] }))
      expect(await readAll('a', 'b', 'c')).toEqual({ a: [1], b: undefined, c: [2] })
    },
  )

  test('that never held anything reports no loss', async () => {
    expect(await readAll('a')).toEqual({ a: undefined })
  })

  test('that holds nothing but chunks has lost the record that they belong to', async () => {
    await withStore(disk, (store) => store.write({ puts: [['chunk/1', bytes(1)]] }))
    expect(await readAll('a', 'chunk/1', 'chunk/2')).toEqual({ a: 'damaged', 'chunk/1': [1], 'chunk/2': undefined })
  })

  test('has the old values or the new ones after a crash, and a table of contents that fits', async () => {
    await listed((store) => store.write({ puts: [['a', bytes(1)]] }))
    const outcomes = new Set<string>()
    for (let round = 0; round < 20; round++) {
      const store = await VerifiedStore.open(await disk.open())
      void store.write({ puts: [['a', bytes(round)], ['b', bytes(round)]] }) // biome-ignore format: one line
      await new Promise((resolve) => setImmediate(resolve))
      disk.crash()
      const { a, b } = await readAll('a', 'b')
      expect([a, b]).not.toContain('damaged')
      outcomes.add(String(a?.[0] === round))
    }
    expect(outcomes.size).toBe(2)
  })
})
