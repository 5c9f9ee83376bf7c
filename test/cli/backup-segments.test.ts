/** Backups and restores of a stream whose older messages are in segment files. */

import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import type { Stream } from '../../client/index.ts'
import { backupNode, verifyBackup } from '../../node/index.ts'
import { PAGE_BYTES } from '../../node/machine/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { realDiskFolder } from '../support/place.ts'
import { runCli } from './run-cli.ts'

const SMALL = { segmentBytes: 2 * 1024 * 1024 }
const quiet = { logger: false } as const

let mesh: LoopbackMesh
let stream: Stream
let file: string
let bodies: string[]

const backup = (...args: string[]) =>
  runCli(['backup', file, ...args], { environment: { MESHMQ_SERVERS: mesh.url('n1') } })

/** Each message has a page of its own. */
async function append(to: Stream, count: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    bodies.push(`message ${bodies.length} `.padEnd(3_000, `${bodies.length}.`))
    await to.append('t', bodies.at(-1)!)
  }
}

/** The bodies, with undefined for each offset of a gap. */
async function readAll(from: Stream): Promise<unknown[]> {
  const all: unknown[] = []
  const onGap = ({ count }: { count: number }) => void all.push(...Array(count).fill(undefined))
  for await (const { body } of from.read({ from: 'first', follow: false, onGap })) all.push(body)
  return all
}

function segmentsIn(dataDir: string): string[] {
  const folder = path.join(dataDir, 'streams')
  return readdirSync(folder).map((name) => path.join(folder, name))
}

/** Restores the backup into a new cluster, and starts that. */
async function restored(members = 1) {
  const other = closeAfterTest(await LoopbackMesh.prepare(SMALL, members))
  const cluster = other.ids.map((id) => `${id}=${other.url(id)}`).join(',')
  let report: unknown
  for (const id of other.ids) {
    const member = ['--id', id, '--cluster', cluster, '--data', other.dataDir(id)]
    report = JSON.parse((await runCli(['restore', file, ...member, '--json'])).stdout)
  }
  await Promise.all(other.ids.map((id) => other.startNode(id)))
  await other.ready()
  return { report, other, stream: (await other.clientOf(undefined, quiet)).stream('log') }
}

beforeEach(async () => {
  mesh = closeAfterTest(await LoopbackMesh.start(SMALL, 1))
  file = path.join(realDiskFolder(), 'backup')
  bodies = []
  stream = (await mesh.client('n1', quiet)).stream('log')
  await stream.declare({ retention: 'forever', segmentBytes: 16_384 })
  await append(stream, 7)
})

it('A backup of a running node has the segments, and the restored cluster continues the stream in new files', async () => {
  expect((await backup()).code).toBe(0)
  const copy = await restored(3)
  expect(copy.report).toMatchObject({ streams: 1, streamMessages: 7 })
  expect(copy.report).not.toHaveProperty('missingPages')
  await append(copy.stream, 3)
  expect(await readAll(copy.stream)).toEqual(bodies)
  for (const original of segmentsIn(mesh.dataDir('n1'))) {
    const restoredFile = path.join(copy.other.dataDir('n3'), 'streams', path.basename(original))
    expect(readFileSync(restoredFile).equals(readFileSync(original))).toBe(true)
  }
})

it('The positions of a restored cluster fail in another restore of the same backup', async () => {
  await backup()
  const positionsIn = async () => {
    const { other } = await restored()
    const client = await other.clientOf(undefined, quiet)
    await client.stream('new').declare({ retention: 'forever' })
    const positions = []
    for (const each of [client.stream('log'), client.stream('new')]) {
      await each.append('t', 'after the restore')
      for await (const { position } of each.read({ from: 'first', follow: false })) positions.push({ each, position })
    }
    return positions.slice(-2)
  }
  const [first, second] = [await positionsIn(), await positionsIn()]
  for (const [i, { each }] of second.entries()) {
    const read = async (after: string) => {
      for await (const _ of each.read({ from: { after }, follow: false }));
    }
    await read(second[i]!.position)
    await expect(read(first[i]!.position)).rejects.toMatchObject({ code: 'Precondition' })
  }
})

it('A backup of a node that has crashed takes the seals after its last checkpoint from its log', async () => {
  // This makes a checkpoint, whose last segment is half full.
  await backup()
  const crashed = realDiskFolder()
  cpSync(path.join(mesh.dataDir('n1'), 'streams'), path.join(crashed, 'streams'), { recursive: true })
  await append(stream, 5)
  // The copy has the new entries, and none of their pages.
  for (const name of ['boot', 'store', 'wal']) {
    cpSync(path.join(mesh.dataDir('n1'), name), path.join(crashed, name), { recursive: true })
  }
  rmSync(file)
  expect((await backup('--data', crashed)).code).toBe(0)
  expect(segmentsIn(crashed)).toHaveLength(2)
  expect(await readAll((await restored()).stream)).toEqual(bodies)
})

it('A backup of a node that has crashed takes the intact pages from the file, if the log lacks a part of them', async () => {
  const client = await mesh.client('n1', quiet)
  const other = client.stream('other')
  await other.declare({ retention: 'forever', segmentBytes: 65_536 })
  const written = ['first', 'second'.padEnd(9_000, '.'), 'third'.padEnd(8_000, '.')]
  for (const body of written.slice(0, 2)) await other.append('t', body)
  await backup()
  await other.append('t', written[2]!)
  await readAll(other)
  const crashed = realDiskFolder()
  cpSync(mesh.dataDir('n1'), crashed, { recursive: true })
  // The second message has lost its entry, and one of its three pages.
  const log = path.join(crashed, 'wal', '0000000000000001.wal')
  const segment = segmentsIn(crashed).find((each) => readFileSync(each).includes('second'))!
  writeFileSync(
    log,
    readFileSync(log).fill(0, readFileSync(log).indexOf('second..'), readFileSync(log).indexOf('second..') + 1),
  )
  writeFileSync(segment, readFileSync(segment).fill(0, PAGE_BYTES + 100, PAGE_BYTES + 101))
  expect(await verifyBackup(backupNode(crashed, { acceptLoss: true }))).toMatchObject({ missingPages: 1 })
})

it.each(['running', 'stopped'])('A backup of a %s node with a lost page needs --accept-loss', async (state) => {
  await mesh.stopNode('n1')
  const segment = segmentsIn(mesh.dataDir('n1')).find((each) => path.basename(each).includes('-0-0-'))!
  writeFileSync(segment, readFileSync(segment).fill(0, PAGE_BYTES + 100, PAGE_BYTES + 101))
  if (state === 'running') await mesh.startNode('n1').then(() => mesh.ready())
  const source = state === 'running' ? [] : ['--data', mesh.dataDir('n1')]
  const refused = await backup(...source)
  expect([refused.code, refused.stderr]).toEqual([1, expect.stringMatching(/1 page of streams.*--accept-loss/s)])
  expect(readdirSync(path.dirname(file))).toEqual([])
  const accepted = await backup(...source, '--accept-loss')
  expect([accepted.code, accepted.stderr]).toEqual([0, expect.stringContaining('lacks the messages in 1 page of')])
  const copy = await restored()
  expect(copy.report).toMatchObject({ missingPages: 1 })
  expect(await readAll(copy.stream)).toEqual(bodies.map((body, offset) => (offset === 1 ? undefined : body)))
})
