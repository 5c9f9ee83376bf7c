/** Short reads run on the event loop only while they are quick. */
import { rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { CachedReads, PAUSE_READS } from '../../node/storage/files/cached-reads.ts'
import { nodeFiles } from '../../node/storage/files/node-files.ts'
import { retryingFiles } from '../../node/storage/files/retrying-files.ts'
import type { ShortageRetry } from '../../node/storage/files/shortage-retry.ts'
import { LogReader } from '../../node/storage/log/log-reader.ts'
import { segmentName } from '../../node/storage/log/segment.ts'
import { realDiskFolder } from '../support/place.ts'

function withClock() {
  let nowMs = 0
  const reads = new CachedReads(() => nowMs)
  /** Returns how many of the reads were made. Every `slowEvery`th read takes 5 ms. */
  const attempt = (count: number, slowEvery: number) =>
    Array.from({ length: count }, (_, i) => reads.attempt(() => (nowMs += i % slowEvery === 0 ? 5 : 0.005))).filter(
      (result) => result !== undefined,
    ).length
  return { reads, attempt }
}

it('keeps reading although a few reads are preempted', () => {
  expect(withClock().attempt(10_000, 500)).toBe(10_000)
})

it('stops after a few slow reads, and tries one more only when the pool has finished many', () => {
  const { reads, attempt } = withClock()
  expect(attempt(10 * PAUSE_READS, 1)).toBeLessThan(10)
  for (let i = 0; i < PAUSE_READS; i++) reads.finished()
  expect(attempt(100, 1)).toBe(1)
})

it('leaves an error to the read in the pool', () => {
  expect(withClock().reads.attempt(() => expect.fail('EIO'))).toBeUndefined()
})

it('reads a part of an open segment without the pool', async () => {
  const folder = realDiskFolder()
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(path.join(folder, segmentName(1)), 'abcdef')
  let pooled = 0
  const countingRetry = {
    run<T>(work: (isRetry: boolean) => Promise<T>) {
      pooled++
      return work(false)
    },
  }
  const files = retryingFiles(nodeFiles, countingRetry as ShortageRetry)
  const reader = new LogReader(files, folder, { nodeId: 'n1', incarnation: 'a' })
  const read = async () => String(await reader.readPart({ sequence: 1, offset: 2, bytes: 3 }))
  // Other tests of this process may have caused a pause.
  for (let i = 0; i < PAUSE_READS + 100 && i <= pooled; i++) expect(await read()).toBe('cde')
  expect(pooled).toBeLessThan(PAUSE_READS + 100)
  await reader.close()
})
