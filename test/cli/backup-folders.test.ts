/** `meshmq backup` to a folder and to a bucket, `--keep`, the recorded time, and `meshmq restore` from a bucket. */
import { mkdirSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { MACHINE_VERSION, MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'
import { fails, hangs, startMultipartStore, works } from '../bucket/multipart-store.ts'
import { testFolder } from '../bucket/real-nodes.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { requestUpgrade } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { CliProcess, runCli } from './run-cli.ts'

/** Starts a node with this number of messages of 500 kB, and a store that has one old backup of it. */
async function setUp(messages = 1, options = {}) {
  const store = await startMultipartStore()
  const mesh = closeAfterTest(await LoopbackMesh.start(options, 1))
  const client = await mesh.client('n1')
  await client.queue('jobs').declare()
  for (let i = 0; i < messages; i++) await client.queue('jobs').send(Buffer.alloc(500_000, `body ${i}`))
  const environment = { ...store.env, MESHMQ_SERVERS: mesh.url('n1') }
  const { clusterId } = await client.admin.cluster()
  const nameOf = (year: number, end = '.backup', id = clusterId) => `meshmq-${id}-${year}0101T000000Z${end}`
  store.objects.set(`b/${nameOf(2001)}`, { bytes: Buffer.from('old') })
  return {
    ...store,
    mesh,
    environment,
    nameOf,
    cli: (...args: string[]) => runCli(args, { environment }),
    lastBackupMs: async () => (await client.admin.cluster()).lastBackupMs,
    expectUntouched: () => expect([[...store.objects.keys()], store.uploads.size]).toEqual([[`b/${nameOf(2001)}`], 0]),
  }
}

it.each(['bucket', 'folder'])('--keep deletes only older backups of this cluster and kind in the %s', async (kind) => {
  const { cli, nameOf, objects } = await setUp()
  const folder = testFolder()
  const to = kind === 'bucket' ? 's3://acme/b/' : `${folder}${path.sep}`
  const names = () => (kind === 'bucket' ? [...objects.keys()].map((key) => key.slice(2)) : readdirSync(folder)).sort()
  const others = [
    nameOf(2000, '.backup', 'other.cluster'),
    nameOf(2000, '.referring.backup'),
    nameOf(2000, '.backup.gz'),
    nameOf(2999),
    'notes',
  ]
  for (const name of [...others, ...[2001, 2002, 2003, 2004].map((year) => nameOf(year))]) {
    objects.set(`b/${name}`, { bytes: Buffer.from('old') })
    writeFileSync(path.join(folder, name), 'old')
  }
  const backup = async (...flags: string[]) => {
    const { stdout, code } = await cli('backup', to, '--json', ...flags)
    expect(code).toBe(0)
    const { file } = JSON.parse(stdout)
    expect(file.slice(0, to.length)).toBe(to)
    return file.slice(to.length)
  }
  const first = await backup('--keep', '3')
  expect(first.replace(/\d{8}T\d{6}Z/, '20010101T000000Z')).toBe(nameOf(2001))
  expect(names()).toEqual([...others, nameOf(2003), nameOf(2004), first].sort())
  const second = await backup('--keep', '1')
  expect(names()).toEqual([...others, second].sort())
  const referring = await backup('--keep', '1', '--refer')
  expect(names()).toEqual([...others.toSpliced(1, 1), second, referring].sort())
})

it('--keep reports a backup that it cannot delete, deletes the others, and succeeds', async () => {
  const { cli, faults, nameOf, objects } = await setUp()
  for (const year of [2002, 2003]) objects.set(`b/${nameOf(year)}`, { bytes: Buffer.from('old') })
  faults.delete = [fails(403, 'AccessDenied')]
  const { code, stdout, stderr } = await cli('backup', 's3://acme/b/', '--keep', '1', '--json')
  const { file, notDeleted } = JSON.parse(stdout)
  expect([code, notDeleted]).toEqual([0, [`s3://acme/b/${nameOf(2001)}`]])
  expect(stderr).toContain('AccessDenied')
  expect([...objects.keys()].map((key) => `s3://acme/${key}`)).toEqual([...notDeleted, file])
})

it.each([MACHINE_VERSION_MIN, MACHINE_VERSION])(
  '--keep spares a cluster that was restored from the same backup of version %d',
  async (version) => {
    const { cli } = await setUp(1, { machineVersionMax: version })
    const [original, folder] = [path.join(testFolder(), 'original'), path.join(testFolder(), 'all', path.sep)]
    await cli('backup', original)
    const copy = closeAfterTest(await LoopbackMesh.prepare({}, 1))
    const backup = async (...from: string[]) =>
      path.basename(JSON.parse((await cli('backup', folder, '--keep', '1', '--json', ...from)).stdout).file)
    const restoreAndBackUp = async () => {
      rmSync(copy.dataDir('n1'), { recursive: true, force: true })
      await cli('restore', original, '--id', 'n1', '--cluster', `n1=${copy.url('n1')}`, '--data', copy.dataDir('n1'))
      await (await copy.startNode('n1')).ready()
      await eventually(async () => (await requestUpgrade(copy.url('n1'))).ok)
      await backup('--server', copy.url('n1'))
      await copy.stopNode('n1')
      // The stopped node continues the series of its cluster.
      return backup('--data', copy.dataDir('n1'))
    }
    const kept = [await restoreAndBackUp(), await restoreAndBackUp()]
    expect(readdirSync(folder).sort()).toEqual(kept)
  },
)

it('a folder is created, and loses the temporary files of killed backups', async () => {
  const { cli, nameOf } = await setUp()
  const folder = path.join(testFolder(), 'new', path.sep)
  expect(await cli('backup', folder)).toMatchObject({ code: 0, stderr: '' })
  const killed = path.join(folder, nameOf(2001, '.backup.0123456789ab.unfinished'))
  writeFileSync(killed, '')
  utimesSync(killed, 0, 0)
  await cli('backup', folder)
  expect(readdirSync(folder)).toEqual(Array(2).fill(expect.stringMatching(/Z\.backup$/)))
})

it('a backup in a bucket is verified and restored, and both clusters show its time', async () => {
  const { cli, mesh, objects, lastBackupMs } = await setUp(20)
  expect(await lastBackupMs()).toBeUndefined()
  const [url, beforeMs] = ['s3://acme/b/2027-01-04T10:00+01:00', Date.now()]
  expect(await cli('backup', url)).toMatchObject({ code: 0, stderr: '' })
  const atMs = (await lastBackupMs())!
  expect(atMs).toBeGreaterThanOrEqual(beforeMs)
  expect((await cli('cluster', 'status')).stdout).toContain(`last backup: ${new Date(atMs).toISOString()}`)
  const metrics = await (await fetch(`${mesh.url('n1').replace('ws', 'http')}/metrics`)).text()
  expect(metrics).toContain(`meshmq_last_backup_timestamp_seconds ${atMs / 1_000}\n`)
  expect((await cli('backup', url)).stderr).toContain('exists already')
  expect(await cli('restore', url, '--dry-run')).toMatchObject({ code: 0, stdout: `${url} can be restored\n` })

  const copy = closeAfterTest(await LoopbackMesh.prepare({}, 1))
  const member = ['--id', 'n1', '--cluster', `n1=${copy.url('n1')}`, '--data', copy.dataDir('n1')]
  expect((await cli('restore', `${url}x`, ...member)).stderr).toContain('404 NoSuchKey')
  expect((await cli('restore', url, ...member)).stdout).toContain('20 messages in')
  await (await copy.startNode('n1')).ready()
  const restoredMs = copy.node('n1').status().lastBackupMs
  expect(restoredMs).toBeGreaterThanOrEqual(beforeMs)
  expect(restoredMs).toBeLessThanOrEqual(atMs)

  objects.get(url.slice('s3://acme/'.length))!.bytes[9_000_000]! ^= 1
  expect(await cli('restore', url, '--dry-run')).toMatchObject({ code: 1, stderr: expect.stringContaining('damaged') })
})

it.each(['SIGINT', 'SIGTERM'] as const)('%s aborts the upload, and no older backup is deleted', async (signal) => {
  const { environment, faults, calls, expectUntouched, lastBackupMs } = await setUp(20)
  faults.part = [works, hangs]
  const backup = new CliProcess(['backup', 's3://acme/b/', '--keep', '1'], environment)
  await eventually(() => calls.filter((call) => call === 'part').length === 2)
  backup.child.kill(signal)
  await backup.ended()
  expect(backup.child.signalCode).toBe(signal)
  expectUntouched()
  expect(await lastBackupMs()).toBeUndefined()
})

it.each(['create', 'part', 'complete'] as const)('a refused %s leaves nothing, and deletes nothing', async (call) => {
  const { cli, faults, expectUntouched, lastBackupMs } = await setUp()
  faults[call] = [fails(call === 'complete' ? 200 : 403, 'AccessDenied')]
  const result = await cli('backup', 's3://acme/b/', '--keep', '1')
  expect(result).toMatchObject({ code: 1, stdout: '', stderr: expect.stringContaining('AccessDenied') })
  expectUntouched()
  expect(await lastBackupMs()).toBeUndefined()
})

it.each(['bucket', 'folder'])('a failed verification leaves nothing in the %s, and deletes nothing', async (kind) => {
  const { cli, mesh, calls, nameOf, expectUntouched } = await setUp(40, { segmentBytes: 2 ** 21 })
  // After a checkpoint, the node finds the damage only when it reads the message, so the upload has begun.
  await cli('backup', path.join(testFolder(), 'first'))
  const wal = path.join(mesh.dataDir('n1'), 'wal')
  const file = path.join(wal, readdirSync(wal).sort()[0]!)
  const bytes = readFileSync(file)
  bytes[bytes.indexOf('body 1')]! ^= 1
  writeFileSync(file, bytes, { flag: 'r+' })
  const folder = path.join(testFolder(), 'kept', path.sep)
  mkdirSync(folder)
  writeFileSync(path.join(folder, nameOf(2001)), 'old')
  const to = kind === 'bucket' ? 's3://acme/b/' : folder
  expect(await cli('backup', to, '--keep', '1')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('lacks the messages'),
  })
  expect(calls.includes('abort')).toBe(kind === 'bucket')
  expectUntouched()
  expect(readdirSync(folder)).toEqual([nameOf(2001)])
})

it('credentials that cannot list make a backup, and --keep reports the folder', async () => {
  const { cli, faults, objects } = await setUp()
  faults.list = Array(9).fill(fails(403, 'AccessDenied'))
  expect(await cli('backup', 's3://acme/b/', '--keep', '1', '--json')).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/"notDeleted": ?\[\s*"s3:\/\/acme\/b\/"/),
    stderr: expect.stringMatching(/the backup is complete, but older ones were not deleted.*AccessDenied/),
  })
  expect(objects.size).toBe(2)
})

it('the backup of a stopped node goes to a folder too', async () => {
  const { cli, mesh, objects, nameOf } = await setUp(1)
  expect(await cli('backup', 's3://acme/b/')).toMatchObject({ code: 0 })
  await mesh.stopNode('n1')
  expect(await cli('backup', 's3://acme/b/', '--data', mesh.dataDir('n1'), '--keep', '2')).toMatchObject({ code: 0 })
  expect([objects.size, objects.has(`b/${nameOf(2001)}`)]).toEqual([2, false])
})

it.each([
  ['backup s3://acme/b --keep 7', '--keep needs a folder'],
  ['backup s3://acme/b/ --keep 0', '--keep'],
  ['backup s3://acme/a/../b/', 'the URL must be'],
  ['backup s3://key:secret@acme/', 'the URL must be'],
  ['backup s3://acme/ --bucket-endpoint 127.0.0.1', '--bucket-endpoint must be'],
  ['restore s3://acme/b/ --dry-run', 'is a folder'],
  ['restore s3://acme/b/c', "required option '--id"],
])('%s is a usage error', async (line, text) => {
  const { cli, calls } = await setUp(0)
  const { code, stderr } = await cli(...line.split(' '))
  expect([code, stderr, calls]).toEqual([2, expect.stringContaining(text), []])
  expect(stderr).not.toContain('secret')
})
