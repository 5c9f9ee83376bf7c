// @needs processes
import { execFileSync } from 'node:child_process'
import { tmpdir } from 'node:os'
import { expect, test } from 'vitest'
import { blockBytes, freeBytes } from '../../node/storage/files/volume-space.ts'

const FUSE = 0x65735546
const EXT4 = 0xef53
const MIB = 1024 * 1024

test.each([
  ['a folder that Docker Desktop shares', { type: FUSE, bsize: MIB }, 4096, 4096],
  ['a mount with small blocks', { type: FUSE, bsize: 4096 }, 512, 512],
  ['another file system with large blocks (ZFS)', { type: 0x2fc12fc1, bsize: 131_072 }, 131_072, 131_072],
  ['a version of Node that reports the unit', { type: FUSE, bsize: MIB, frsize: 16_384 }, 1, 16_384],
  ['an ordinary disk', { type: EXT4, bsize: 4096 }, 1, 4096],
  ['an answer that is no number', { type: FUSE, bsize: MIB }, Number.NaN, MIB],
])('blocks are counted in the right unit: %s', async (_, stats, asked, expected) => {
  expect(await blockBytes(stats, async () => asked)).toBe(expected)
})

test('if the unit cannot be queried, the size of a transfer is used', async () => {
  expect(await blockBytes({ type: FUSE, bsize: MIB }, () => Promise.reject(new Error('ENOENT')))).toBe(MIB)
})

test('the free space is the same as that of df', async () => {
  const free = await freeBytes(tmpdir())
  const [, row] = execFileSync('df', ['-Pk', tmpdir()], { encoding: 'utf8' }).split('\n')
  const reported = Number(row!.split(/\s+/)[3]) * 1024
  // Other processes write to the disk meanwhile.
  expect(Math.abs(free - reported)).toBeLessThan(0.1 * reported)
})
