import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { measureFloor } from '../../bench/floor/measure.ts'
import { SECTOR_BYTES } from '../../node/storage/log/segment.ts'

/** The number of sectors that were written. */
function writesIn(file: string): number {
  const bytes = readFileSync(file)
  let writes = 0
  for (let at = 0; at < bytes.length; at += SECTOR_BYTES) writes += bytes[at]!
  return writes
}

describe('the floor', () => {
  it('confirms a message only when two of three processes have written it', async () => {
    const directory = mkdtempSync(path.join(os.tmpdir(), 'meshmq-floor-'))
    onTestFinished(() => rmSync(directory, { recursive: true }))
    const { messages } = await measureFloor({ directory, size: 128, warmUpSeconds: 0, seconds: 0.2 })
    const writes = readdirSync(directory).map((name) => writesIn(path.join(directory, name)))
    expect(writes).toHaveLength(3)
    expect(messages).toBeGreaterThan(0)
    expect(writes.reduce((sum, count) => sum + count)).toBeGreaterThanOrEqual(2 * messages)
  })
})
