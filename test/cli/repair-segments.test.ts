/** A repair of the only voter keeps the segment files that the node forgets. */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { repairNode } from '../../node/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { realDiskFolder } from '../support/place.ts'

/** Each message gets a segment of its own. */
async function withSegments(count: number, size: number, options = {}) {
  const mesh = closeAfterTest(await LoopbackMesh.start({ segmentBytes: 2 * 1024 * 1024, ...options }, 1))
  const client = await mesh.client('n1', { logger: false })
  await client.stream('log').declare({ retention: 'forever', segmentBytes: 16_384 })
  for (let i = 0; i < count; i++) await client.stream('log').append('t', `message ${i} `.padEnd(size, '.'))
  await client.close()
  await eventually(() => segmentsIn(mesh.dataDir('n1'), 'streams').length === count)
  return { mesh, dataDir: mesh.dataDir('n1') }
}

function segmentsIn(dataDir: string, prefix: string): string[] {
  const paths = readdirSync(dataDir, { recursive: true }) as string[]
  return paths.filter((each) => each.startsWith(prefix) && each.endsWith('.seg')).map((each) => path.basename(each))
}

it('One repair lets a node start that has lost its store and its membership, and quarantines its segments', async () => {
  const { mesh, dataDir } = await withSegments(5, 1_000_000, { trailingLogBytesMax: 0 })
  await mesh.stopNode('n1')
  rmSync(path.join(dataDir, 'wal', '0000000000000001.wal'), { force: true })
  writeFileSync(path.join(dataDir, 'store', 'CURRENT'), 'nonsense')
  expect((await repairNode(dataDir, { acceptLoss: true })).losses).toEqual([
    expect.stringMatching(/^at least \d+ log entries \(1 to /),
    expect.stringMatching(/^5 segment files of streams, with 5\d{6} bytes/),
    expect.stringContaining('it starts empty'),
  ])
  await mesh.startNode('n1')
  await mesh.ready()
  expect([segmentsIn(dataDir, 'streams').length, segmentsIn(dataDir, 'lost-').length]).toEqual([0, 5])
})

it('A repair that cuts the log quarantines the segments that were sealed after the cut', async () => {
  const { dataDir } = await withSegments(5, 20_000)
  // The copy of a running node has no checkpoint.
  const crashed = realDiskFolder()
  cpSync(dataDir, crashed, { recursive: true })
  const log = path.join(crashed, 'wal', '0000000000000001.wal')
  const bytes = readFileSync(log)
  bytes[bytes.indexOf('message 2 ')]! ^= 1
  writeFileSync(log, bytes)
  expect((await repairNode(crashed, { acceptLoss: true })).losses).toEqual([
    expect.stringContaining('have 2 published messages'),
    expect.stringContaining('3 segment files of streams'),
  ])
  const offsetsIn = (prefix: string) =>
    segmentsIn(crashed, prefix)
      .map((name) => Number(name.split('-')[2]))
      .sort()
  expect([offsetsIn('streams'), offsetsIn('lost-')]).toEqual([
    [0, 1],
    [2, 3, 4],
  ])
})
