/** Backups whose records are all whole, but whose contents a restore cannot use. */
import { Readable } from 'node:stream'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type BackupRecord, encodeHead, RecordType } from '../../node/backup/format.ts'
import { Part } from '../../node/backup/part.ts'
import { readBackup } from '../../node/backup/read-backup.ts'
import { restoreNode, verifyBackup } from '../../node/index.ts'
import { decodeMembership, encodeMembership } from '../../raft/index.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { LoopbackMesh } from './mesh.ts'

let mesh: LoopbackMesh
const records: BackupRecord[] = []

beforeAll(async () => {
  mesh = await LoopbackMesh.start({}, 1)
  const client = await mesh.node('n1').connect()
  await client.queue('jobs').declare()
  for (const body of ['a', 'b']) await client.queue('jobs').send(body)
  for await (const record of readBackup({ name: 'backup', parts: client.admin.backup() })) records.push(record)
  await client.close()
})

afterAll(() => mesh.close())

/** The bytes come one by one, so that every record is split. */
function streamOf(some: readonly BackupRecord[]): AsyncIterable<Uint8Array> {
  const part = new Part(0)
  for (const { type, body } of some) part.add(type, [body])
  part.add(RecordType.end, [])
  return Readable.from([...encodeHead(false), ...part.bytes].map((byte) => Uint8Array.of(byte)))
}

it('A complete backup passes, and a missing entry is detected', async () => {
  expect(await verifyBackup(streamOf(records))).toEqual({ isStateVerified: true, missingEntries: 0 })
  expect(await verifyBackup(streamOf(records.slice(0, -1)))).toEqual({ isStateVerified: true, missingEntries: 1 })
})

it('A backup whose checkpoint cannot be read is refused', async () => {
  const garbled = records.map((each) =>
    each.type === RecordType.chunk ? { ...each, body: each.body.toReversed() } : each,
  )
  for (const some of [garbled, records.filter(({ type }) => type !== RecordType.chunk)]) {
    await expect(verifyBackup(streamOf(some))).rejects.toThrow('the state in the backup cannot be read')
  }
})

it('A backup of a later release can be made, but not restored', async () => {
  const facts = JSON.parse(Buffer.from(records[0]!.body).toString())
  const later = { ...decodeMembership(Buffer.from(facts.membership, 'base64')), machineVersion: MACHINE_VERSION + 1 }
  const body = Buffer.from(
    JSON.stringify({ ...facts, membership: Buffer.from(encodeMembership(later)).toString('base64') }),
  )
  const some = records.with(0, { type: RecordType.facts, body })
  expect(await verifyBackup(streamOf(some))).toMatchObject({ isStateVerified: false })
  const member = { id: 'n1', cluster: { n1: mesh.url('n1') }, dataDir: mesh.dataDir('restored') }
  await expect(restoreNode({ file: streamOf(some), ...member })).rejects.toMatchObject({ code: 'UnknownFormat' })
})
