// @needs processes
import { spawnSync } from 'node:child_process'
import { mkdtemp, open as openFile, rm, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { nodeFiles } from '../../node/storage/files/node-files.ts'
import { LevelStore } from '../../node/storage/store/level-store.ts'
import { importFreshCopy } from '../support/fresh-copy.ts'

let folder: string
let directory: string
let store: LevelStore | undefined

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'meshmq-lock-'))
  directory = join(folder, 'data', 'store')
})

afterEach(async () => {
  await store?.close()
  await rm(folder, { recursive: true })
})

describe('a store stays locked against other processes after refusing a second opener in this one', () => {
  const open = (path = directory, Store = LevelStore) => Store.open({ files: nodeFiles, directory: path })
  const program = `new (require('level').Level)(process.argv[1]).open().then(() => 'opened', (error) => error.cause.code).then(console.log)`
  const otherProcess = () => `${spawnSync(process.execPath, ['-e', program, directory]).stdout}`.trim()
  const attempts: Record<string, () => Promise<unknown>> = {
    'under the same path': () => open(),
    'under another path': async () => {
      await symlink(join(folder, 'data'), join(folder, 'link'), 'junction')
      return open(join(folder, 'link', 'store'))
    },
    'in a reloaded module': async () => {
      return open(
        directory,
        (await importFreshCopy<{ LevelStore: typeof LevelStore }>('node/storage/store/level-store.ts')).LevelStore,
      )
    },
    ...(process.platform === 'linux' && {
      'with another global object, as in a worker thread': () => {
        Reflect.deleteProperty(globalThis, Symbol.for('meshmq.claimedLockFiles'))
        return open()
      },
    }),
  }

  test.each(Object.keys(attempts))('%s', async (name) => {
    store = await open()
    await expect(attempts[name]!()).rejects.toMatchObject({ code: 'DirectoryInUse' })
    expect(otherProcess()).toBe('LEVEL_LOCKED')
    await store!.close()
    expect(otherProcess()).toBe('opened')
  })

  test('but a descriptor without its lock, as a child process inherits it, is no opener', async () => {
    await (await open()).close()
    const inherited = await openFile(join(directory, 'LOCK'))
    store = await open().finally(() => inherited.close())
    await expect(open()).rejects.toMatchObject({ code: 'DirectoryInUse' })
  })

  test('at the same moment', async () => {
    const opened = await Promise.allSettled([open(), open()])
    store = opened.find((each) => each.status === 'fulfilled')!.value
    expect(opened.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected'])
    expect(otherProcess()).toBe('LEVEL_LOCKED')
  })
})
