import { expect, test } from 'vitest'
import type { Files } from '../../node/storage/files/files.ts'
import { nodeFiles } from '../../node/storage/files/node-files.ts'
import { windowsFiles } from '../../node/storage/files/windows-files.ts'

/** A file system whose calls fail with these codes, one for each call, and then succeed. */
function failingWith(codes: string[]) {
  const call = async () => {
    const code = codes.shift()
    if (code !== undefined) throw Object.assign(new Error(code), { code })
  }
  const files = { ...nodeFiles, open: call, rename: call, remove: call } as unknown as Files
  return windowsFiles(files, async () => {})
}

test.each([
  ['open', (files: Files) => files.open('a')],
  ['rename', (files: Files) => files.rename('a', 'b')],
  ['remove', (files: Files) => files.remove('a')],
])('%s waits while another program has the file open', async (_, call) => {
  const codes = ['EBUSY', 'EPERM', 'EACCES']
  await call(failingWith(codes))
  expect(codes).toEqual([])
})

test('a missing permission is reported in the end', async () => {
  await expect(failingWith(Array(1_000).fill('EPERM')).open('a')).rejects.toMatchObject({ code: 'EPERM' })
})

test('other errors are not retried', async () => {
  await expect(failingWith(['EIO']).remove('a')).rejects.toMatchObject({ code: 'EIO' })
})
