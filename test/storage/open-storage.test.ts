import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { systemClock } from '../../node/base/clock.ts'
import { StorageFailedError } from '../../node/storage/errors.ts'
import type { Files } from '../../node/storage/files/files.ts'
import { nodeFiles } from '../../node/storage/files/node-files.ts'
import { type NodeStorage, openStorage } from '../../node/storage/open-storage.ts'
import { LevelStore } from '../../node/storage/store/level-store.ts'
import { entries, plain } from '../conformance/log-storage.ts'
import { group } from './support/world.ts'

let folder: string
let opened: NodeStorage | undefined

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'meshmq-storage-'))
})

afterEach(async () => {
  await opened?.close()
  await rm(folder, { recursive: true })
})

async function open(nodeId = 'n1', files = nodeFiles): Promise<NodeStorage> {
  let generated = 0
  opened = await openStorage({
    files,
    dataDir: join(folder, 'deep', 'data'),
    nodeId,
    openStore: (directory) => LevelStore.open({ files, directory }),
    group,
    alone: true,
    clock: systemClock,
    segmentBytes: 256 * 1024,
    generateIncarnation: () => `life-${++generated}`,
    wallNow: () => 77,
  })
  return opened
}

async function close(): Promise<void> {
  await opened?.close()
  opened = undefined
}

test('a new directory becomes a node that finds itself again', async () => {
  const first = await open()
  expect(first.bootId).toBe(77)
  await first.wal.group(group).append({ entries: entries(1, 3, 1) })
  await close()
  const second = await open()
  expect(second.bootId).toBe(78)
  expect(second.identity.incarnation).toBe('life-1')
  expect(plain(await second.wal.group(group).read(1, 1_000))).toEqual(plain(entries(1, 3, 1)))
})

test('numbers that are raised at once are all written, and the next start is above them', async () => {
  const storage = await open()
  const [first, second, doubt] = await Promise.all([
    storage.raiseBootId(900),
    storage.raiseBootId(900),
    storage.raiseDoubt('a test'),
  ])
  expect([first, second, doubt]).toEqual([901, 902, 903])
  await close()
  expect((await open()).bootId).toBe(904)
})

/** A disk that fails at one call. `number` counts the calls from 0. */
function failingAt(number: number): { readonly files: Files; readonly failed: () => string | undefined } {
  let calls = 0
  let failed: string | undefined
  const files = new Proxy(nodeFiles, {
    get: (target, name: keyof Files) => {
      return async (...given: never[]) => {
        if (calls++ !== number) return (target[name] as (...values: never[]) => unknown)(...given)
        failed = name
        throw Object.assign(new Error(`EIO: i/o error, ${name}`), { code: 'EIO' })
      }
    },
  })
  return { files, failed: () => failed }
}

test('whatever the disk refuses during an opening is reported as a failure of the storage, and the directory is released', async () => {
  const refused: string[] = []
  for (let number = 0; ; number++) {
    const { files, failed } = failingAt(number)
    try {
      await open('n1', files)
      await close()
      if (failed() === undefined) break
    } catch (error) {
      expect(error, `call ${number}, ${failed()}`).toBeInstanceOf(StorageFailedError)
      expect(error).toMatchObject({ code: 'StorageFailed' })
      refused.push(failed()!)
      opened = undefined
    }
  }
  expect([...new Set(refused)].sort()).toEqual(['list', 'open', 'rename', 'syncDirectory'])
  await open()
})

test('a second node cannot open the directory of a running one', async () => {
  await open()
  const running = opened
  await expect(open()).rejects.toMatchObject({ code: 'DirectoryInUse' })
  opened = running
})

test('a directory without its log is refused, even if its lone node has done nothing but start', async () => {
  await open()
  await close()
  const dataDir = join(folder, 'deep', 'data')
  expect((await readdir(dataDir)).sort()).toEqual(['boot', 'store', 'wal'])
  await rm(join(dataDir, 'wal'), { recursive: true })
  await expect(open()).rejects.toMatchObject({ code: 'DamagedLog' })
})

test('a log that lost a file is refused as damaged, and the directory is released', async () => {
  await open()
  await close()
  await rm(join(folder, 'deep', 'data', 'wal', '0000000000000001.wal'))
  await expect(open()).rejects.toMatchObject({ code: 'DamagedLog' })
  // The lock was released.
  await expect(open()).rejects.toMatchObject({ code: 'DamagedLog' })
})
