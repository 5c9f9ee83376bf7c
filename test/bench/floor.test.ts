import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { crc32 } from 'node:zlib'
import { describe, expect, it, onTestFinished } from 'vitest'
import { startFloor } from '../../bench/brokers/floor.ts'
import { openFloor } from '../../bench/clients/floor.ts'
import { measureFloor } from '../../bench/floor/measure.ts'
import { bodyMaker } from '../../bench/roles/role.ts'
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

describe('the floor for bytes', () => {
  it('confirms messages only when two of three processes have written them with their checksums', async () => {
    const directory = mkdtempSync(path.join(os.tmpdir(), 'meshmq-floor-'))
    onTestFinished(() => rmSync(directory, { recursive: true }))
    const floor = await startFloor({ directory })
    onTestFinished(() => floor.stop())
    const client = await openFloor(await floor.clientUrl('any'))
    const bodies = [16, 2 ** 20, 65_536].map((size, id) => bodyMaker(size)(id))
    await Promise.all(bodies.map((body) => client.publish('any', body)))
    const logs = ['n1', 'n2', 'n3'].map((node) => path.join(floor.directory, node, '0.log'))
    const contents = logs.filter((log) => existsSync(log)).map((log) => readFileSync(log))
    const expected = Buffer.concat(
      bodies.flatMap((body) => [Buffer.from(Uint32Array.of(body.length, crc32(body)).buffer), body]),
    )
    expect(contents.filter((log) => log.equals(expected)).length).toBeGreaterThanOrEqual(2)
    expect(await floor.messagesIn('any')).toBe(3)
    await client.close()
  })
})
