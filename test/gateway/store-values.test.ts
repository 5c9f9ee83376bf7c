/** What `store.get` reads from the log. */
import { expect, it } from 'vitest'
import { systemClock } from '../../node/base/clock.ts'
import { PartitionReader } from '../../node/gateway/reads/partition-reader.ts'
import { StreamReads } from '../../node/gateway/reads/stream-reads.ts'
import { compactEntry } from '../../node/machine/entry/compact-entry.ts'
import { BodyReader, type EntryPart } from '../../node/replica/body-reader.ts'
import { EntryType } from '../../raft/index.ts'
import { storeDestination } from '../../wire/model/stream.ts'
import { scene } from '../machine/support/scene.ts'
import { World } from '../machine/support/world.ts'

const KEYS = Array.from({ length: 200 }, (_, i) => `k${i}`)

/** All keys are in one entry, which is only on disk. Each value has its own size. */
function withStore() {
  const { world, client } = scene(new World())
  client.control({ type: 'declareStream', stream: 's', retention: {}, latest: true, maxKeys: 1_000, maxBytes: 2 ** 20 })
  const frame = client.publishFrame(...KEYS.map(() => storeDestination('s')))
  world.apply({ ...frame, attributes: KEYS.map((key) => ({ key })), sizes: KEYS.map((_, i) => 100 + i) })
  const reads: ('entry' | number)[] = []
  const dataOf = (index: number) => world.entries[index - 1]!
  const log = {
    entry: () => undefined,
    appliedIndex: () => world.entries.length,
    async readEntries(index: number) {
      reads.push('entry')
      return [{ index, term: 1, type: EntryType.command, data: dataOf(index) }]
    },
    async readPart(index: number, { entryBytes, start, bytes }: EntryPart) {
      if (dataOf(index).length !== entryBytes) return undefined
      reads.push(bytes)
      return Buffer.from(dataOf(index).subarray(start, start + bytes))
    },
    recover: () => {},
  }
  const bodies = new BodyReader(log, (error) => expect.fail(String(error)))
  const replica = { machine: world.machine, isAlone: true }
  const options = { replica, bodies, segments: () => expect.unreachable(), clock: systemClock }
  const streams = new StreamReads(options, new PartitionReader(options))
  /** Reads a value after the cache of entries was emptied. */
  const get = async (key: string) => {
    for (let i = 0; i < 2; i++) bodies.dropUnused()
    return Buffer.from((await streams.storedValue('s', key))!.message)
  }
  return { world, reads, get }
}

it('reads an entry once, then only the bytes of each value, and a recent value not at all', async () => {
  const { reads, get } = withStore()
  for (const key of ['k100', 'k0', 'k199', 'k0']) expect(await get(key)).toEqual(await withStore().get(key))
  expect(reads).toEqual(['entry', 100, 299])
})

it('finds the values again after compaction has moved them within their entry', async () => {
  const { world, reads, get } = withStore()
  await get('k0')
  world.entries.push(compactEntry(world.entries.pop()!, [[50, 100]]))
  for (const key of ['k60', 'k70']) expect(await get(key)).toEqual(await withStore().get(key))
  expect(reads).toEqual(['entry', 'entry', 170])
})
