// @needs processes
import { spawn } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { StorageFailedError } from '../../node/storage/errors.ts'
import type { File, Files } from '../../node/storage/files/files.ts'
import { nodeFiles } from '../../node/storage/files/node-files.ts'
import { retryingFiles } from '../../node/storage/files/retrying-files.ts'
import { isShortage, ShortageRetry } from '../../node/storage/files/shortage-retry.ts'
import { HandClock, rest } from '../checkpointing/support.ts'
import { type Result, writeStarved } from './support/starved-storage.ts'

const refusal = (code: string, syscall: string) =>
  Object.assign(new Error(`${code}: no, ${syscall}`), { code, syscall })
const levelError = (message: string) =>
  Object.assign(new Error(`IO error: /data/000012.log: ${message}`), { code: 'LEVEL_IO_ERROR' })

test.each([
  ['too many files of the process', refusal('EMFILE', 'open'), true],
  ['too many files of the system', refusal('ENFILE', 'scandir'), true],
  ['no memory for an open', refusal('ENOMEM', 'open'), true],
  ['a read that should be tried again', refusal('EAGAIN', 'read'), true],
  ['a file that LevelDB could not open', levelError('Too many open files'), true],
  [
    'the same, within the error of an opening',
    new Error('not open', { cause: levelError('Too many open files in system') }),
    true,
  ],
  ['no memory for a write', refusal('ENOMEM', 'writev'), false],
  ['no memory for a sync', refusal('ENOMEM', 'fsync'), false],
  ['no memory in LevelDB, which may have been a sync', levelError('Cannot allocate memory'), false],
  ['a failed disk', refusal('EIO', 'open'), false],
  ['a full disk', levelError('No space left on device'), false],
  ['a missing file', refusal('ENOENT', 'open'), false],
])('%s: counts as a shortage or not', (_, error, expected) => {
  expect(isShortage(error)).toBe(expected)
})

/** Files of which only `open` is used. It fails with the given errors, one a call, then works. */
function failingFiles(errors: Error[]): Files & { readonly opens: unknown[] } {
  const opens: unknown[] = []
  const open = (_: string, options?: { readonly create?: boolean }): Promise<File> => {
    opens.push(options)
    const error = errors.shift()
    return error === undefined ? Promise.resolve({} as File) : Promise.reject(error)
  }
  return { ...nodeFiles, open, opens }
}

function waiting(errors: Error[]) {
  const clock = new HandClock()
  let reported = 0
  const retry = new ShortageRetry({ clock, onShortage: () => reported++ })
  const files = failingFiles(errors)
  return { clock, retry, files, retrying: retryingFiles(files, retry), reported: () => reported }
}

test('an open is tried again for as long as the shortage lasts while the node serves', async () => {
  const { clock, retry, retrying, reported } = waiting(Array.from({ length: 150 }, () => refusal('EMFILE', 'open')))
  retry.serve()
  const opened = retrying.open('a')
  await rest()
  for (let i = 0; i < 150; i++) await clock.advance(100)
  await expect(opened).resolves.toBeDefined()
  expect(reported()).toBe(150)
})

test('before a node serves, and once it stops, an open gives up after ten seconds', async () => {
  const { clock, retry, retrying } = waiting(Array.from({ length: 1_000 }, () => refusal('ENFILE', 'open')))
  const outcomes: unknown[] = []
  const open = () => void retrying.open('a').catch((error: unknown) => outcomes.push(error))
  open()
  await rest()
  await clock.advance(9_900)
  expect(outcomes).toEqual([])
  await clock.advance(100)
  expect(outcomes).toMatchObject([{ code: 'ENFILE' }])
  retry.serve()
  open()
  await rest()
  await clock.advance(60_000)
  retry.end()
  await clock.advance(9_900)
  expect(outcomes).toHaveLength(1)
  await clock.advance(100)
  expect(outcomes).toHaveLength(2)
})

test('a file that was created before memory ran out is opened, not created again', async () => {
  const { clock, files, retrying } = waiting([refusal('ENOMEM', 'open'), refusal('EEXIST', 'open')])
  const opened = retrying.open('a', { create: true })
  await rest()
  await clock.advance(100)
  await expect(opened).resolves.toBeDefined()
  expect(files.opens).toEqual([{ create: true }, { create: true }, undefined])
})

test('a failed disk is reported at once', async () => {
  const { retrying, reported } = waiting([refusal('EIO', 'open')])
  await expect(retrying.open('a')).rejects.toMatchObject({ code: 'EIO' })
  expect(reported()).toBe(0)
})

test('the error of a shortage says that the disk may be fine', () => {
  const { message } = new StorageFailedError('the log cannot be opened', { cause: refusal('EMFILE', 'open') })
  expect(message).toBe(
    'the log cannot be opened: the system has no file descriptors or memory left; the disk itself may be fine',
  )
})

test('log and store lose nothing while the process has no descriptor left', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'meshmq-starved-'))
  try {
    const file = new URL('./support/starved-storage.ts', import.meta.url).href
    const script = `import('${file}').then((module) => module.${writeStarved.name}(process.argv[1]))`
    const command = 'ulimit -n 80; exec "$0" --eval "$1" "$2"'
    const child = spawn('sh', ['-c', command, process.execPath, script, folder], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    let output = ''
    for await (const chunk of child.stdout) output += chunk
    const reported = JSON.parse(output) as Result
    expect(reported).toMatchObject({ entries: 60, values: 60 })
    expect(reported.failedAttempts).toBeGreaterThan(5)
  } finally {
    await rm(folder, { recursive: true })
  }
})
