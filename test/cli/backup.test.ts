/** `meshmq backup` and `meshmq restore` as scripts use them: with pipes, volumes, overlapping runs and damaged disks. */
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { afterEach, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { nodeFiles } from '../../node/storage/files/node-files.ts'
import { openStore } from '../../node/storage/open-storage.ts'
import { Checkpoints } from '../../node/storage/store/checkpoints.ts'
import { LevelStore } from '../../node/storage/store/level-store.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { realDiskFolder } from '../support/place.ts'
import { CliProcess, program, runCli } from './run-cli.ts'

const BODIES = ['the first', 'the second', 'the third']
const SMALL = { segmentBytes: 2 * 1024 * 1024 }

let folder: string
let mesh: LoopbackMesh

const at = (...names: string[]) => path.join(folder, ...names)
const backup = (...args: string[]) => runCli(['backup', ...args], { environment: { MESHMQ_SERVERS: mesh.url('n1') } })
const member = (dataDir: string) => ['--id', 'n1', '--cluster', 'n1=ws://127.0.0.1:7101', '--data', dataDir]
const restore = (file: string, dataDir: string) => runCli(['restore', file, ...member(dataDir), '--json'])

/** Runs a script in which `meshmq` is the command line, and `$MEMBER` the options of a restore into `restored`. */
async function shell(script: string): Promise<{ stdout: string; stderr: string }> {
  const env = { PATH: process.env.PATH, MESHMQ_SERVERS: mesh.url('n1'), MEMBER: member('restored').join(' ') }
  const meshmq = `set -eo pipefail; meshmq() { "${process.execPath}" "${program}" "$@"; }`
  return promisify(execFile)('bash', ['-c', `${meshmq}; ${script}`], { cwd: folder, env })
}

async function messagesIn(file: string): Promise<number> {
  const { stdout, stderr } = await restore(file, at('check'))
  expect(stderr).toBe('')
  rmSync(at('check'), { recursive: true })
  return JSON.parse(stdout).messages
}

/** More than a pipe holds. */
async function sendLarge(client: Client, count: number): Promise<void> {
  for (let i = 0; i < count; i++) await client.queue('jobs').send(new Uint8Array(500_000).fill(i))
}

/**
 * Starts a node whose queue holds `BODIES`, followed by this number of large messages. Returns a function that stops the
 * node, which vitest calls if a hook returns it.
 */
async function startWithMessages(largeCount = 0): Promise<() => Promise<void>> {
  const started = await LoopbackMesh.start(SMALL, 1)
  mesh = started
  const client = await connect({ servers: mesh.urls })
  await client.queue('jobs').declare()
  for (const body of BODIES) await client.queue('jobs').send(body)
  await sendLarge(client, largeCount)
  await client.close()
  return () => started.close()
}

/** Flips a bit in the body of the second message. */
function damageLog(): void {
  const wal = path.join(mesh.dataDir('n1'), 'wal')
  const file = path.join(wal, readdirSync(wal).sort()[0]!)
  const bytes = readFileSync(file)
  bytes[bytes.indexOf(BODIES[1]!)]! ^= 1
  writeFileSync(file, bytes, { flag: 'r+' })
}

function filesIn(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' }).map((name) => path.join(directory, name))
}

beforeEach(() => {
  folder = realDiskFolder()
})

afterEach(() => rmSync(folder, { recursive: true, force: true }))

describe('a backup', () => {
  beforeEach(() => startWithMessages())

  it('fails if the node has lost a message, and leaves the former file', async () => {
    await backup(at('nightly'))
    const former = readFileSync(at('nightly'))
    damageLog()
    const failed = await backup(at('nightly'), '--force')
    expect([failed.code, failed.stderr]).toEqual([1, expect.stringContaining('lacks the messages of 1 log entry')])
    expect(readdirSync(folder)).toEqual(['nightly'])
    expect(readFileSync(at('nightly')).equals(former)).toBe(true)
  })

  it('gives a pipe no end record if it fails', async () => {
    await backup(at('first'))
    damageLog()
    await expect(shell('meshmq backup - > piped')).rejects.toMatchObject({ code: 1 })
    expect((await restore(at('piped'), at('restored'))).stderr).toContain('the file is truncated')
  })

  it('leaves a whole file when runs overlap, and removes what killed runs have left', async () => {
    await sendLarge(await mesh.client('n1'), 20)
    const [old, young] = ['nightly.0123456789ab.unfinished', 'nightly.ba9876543210.unfinished']
    for (const name of [old, young]) writeFileSync(at(name), '')
    utimesSync(at(old), 0, 0)
    const forced = await Promise.all([0, 1, 2].map(() => backup(at('nightly'), '--force')))
    expect(forced.map(({ code, stderr }) => [code, stderr])).toEqual(Array(3).fill([0, '']))
    const plain = await Promise.all([0, 1].map(() => backup(at('once'))))
    expect(plain.map(({ code }) => code).sort()).toEqual([0, 1])
    expect(readdirSync(folder)).toEqual(['nightly', young, 'once'])
    for (const name of ['nightly', 'once']) expect(await messagesIn(at(name))).toBe(23)
  })
})

describe('a backup that is larger than a pipe', () => {
  beforeAll(() => startWithMessages(4))

  it.each([
    'meshmq backup - | gzip > b.gz; gunzip < b.gz | meshmq restore - $MEMBER',
    'meshmq backup /dev/stdout --json > b; meshmq restore /dev/stdin $MEMBER < b',
    'mkfifo p; meshmq backup p > /dev/null & meshmq restore p $MEMBER; wait $!; test -p p',
  ])('goes through %s', async (script) => {
    expect((await shell(script)).stdout).toContain('restored: 7 messages')
    expect(existsSync(at('-'))).toBe(false)
    expect(readdirSync(at('restored'))).toEqual(['boot', 'store', 'wal'])
  })

  it.each([
    ['meshmq backup - | head -c 100 > /dev/null', 'the backup is incomplete'],
    ['meshmq backup /dev/full', 'ENOSPC'],
  ])('fails with %s', async (script, message) => {
    await expect(shell(script)).rejects.toMatchObject({ code: 1, stderr: expect.stringContaining(message) })
  })
})

describe('a restore', () => {
  beforeAll(() => startWithMessages())
  beforeEach(() => backup(at('backup')))

  it('fills a volume behind a link, and leaves its owner, mode and other files', async () => {
    for (const name of ['lost+found', '.snapshot', 'lost-old'])
      mkdirSync(at('disk', name), { recursive: true, mode: 0o700 })
    symlinkSync('disk', at('link'))
    if (process.getuid!() === 0) chownSync(at('disk'), 4321, 4322)
    const { ino, mode, uid, gid } = statSync(at('disk'))
    expect((await restore(at('backup'), at('link'))).stderr).toBe('')
    expect(lstatSync(at('link')).isSymbolicLink()).toBe(true)
    expect(statSync(at('disk'))).toMatchObject({ ino, mode, uid, gid })
    expect(readdirSync(at('disk'))).toEqual(['.snapshot', 'boot', 'lost+found', 'lost-old', 'store', 'wal'])
    for (const file of [at('disk/boot'), at('disk/wal'), ...filesIn(at('disk/wal')), ...filesIn(at('disk/store'))]) {
      expect(statSync(file), file).toMatchObject({ uid, gid })
    }
    expect((await restore(at('backup'), at('link'))).stderr).toContain('is not empty: it has boot, store, wal')
  })

  it('keeps nodes and other restores out until it is complete, and can be repeated after a kill', async () => {
    const dataDir = at('volume')
    // This one waits for its input.
    const first = new CliProcess(['restore', '-', ...member(dataDir)])
    await eventually(() => existsSync(path.join(dataDir, 'restoring/backup')))
    expect((await restore(at('backup'), dataDir)).stderr).toContain('DirectoryInUse')
    first.child.kill('SIGKILL')
    await first.ended()
    mkdirSync(path.join(dataDir, 'wal'))
    writeFileSync(path.join(dataDir, 'wal/0000000000000001.wal'), 'half a segment')
    const other = closeAfterTest(await LoopbackMesh.prepare({}, 1))
    await expect(other.startNode('n1', { dataDir })).rejects.toMatchObject({ code: 'RestoreUnfinished' })
    expect((await restore(at('backup'), dataDir)).stderr).toBe('')
    await other.startNode('n1', { dataDir })
    const messages = await (await other.client('n1')).queue('jobs').peek({ max: 9 })
    expect(messages.map(({ body }) => body)).toEqual(BODIES)
    await other.stopNode('n1')
  })

  it('leaves the directory empty if its input is cut', async () => {
    mkdirSync(at('volume'))
    const input = readFileSync(at('backup')).subarray(0, -1)
    const { code, stderr } = await runCli(['restore', '-', ...member(at('volume'))], { input })
    expect([code, stderr]).toEqual([1, expect.stringContaining('the input: the file is truncated')])
    expect(readdirSync(at('volume'))).toEqual([])
  })
})

describe('a backup of a running node with a damaged log', () => {
  beforeEach(async () => {
    onTestFinished(await startWithMessages())
    await backup(at('first'))
    damageLog()
  })

  it('takes the rest with --accept-loss', async () => {
    const { code, stderr } = await backup(at('second'), '--accept-loss')
    expect([code, stderr]).toEqual([0, expect.stringContaining('lacks the messages of 1 log entry')])
  })

  it('otherwise fails with advice that works', async () => {
    const { stderr } = await backup(at('second'))
    expect(stderr).toContain('stop the node and back up the rest with --data and --accept-loss')
    await mesh.stopNode('n1')
    expect((await runCli(['backup', at('second'), '--data', mesh.dataDir('n1'), '--accept-loss'])).code).toBe(0)
  })
})

describe('a backup with --data', () => {
  const rescue = (...args: string[]) => runCli(['backup', at('rescued'), '--data', mesh.dataDir('n1'), ...args])

  beforeEach(() => startWithMessages())

  it('needs a node that is stopped, changes none of its files, and warns', async () => {
    expect((await rescue()).stderr).toContain('stop the node first')
    await mesh.stopNode('n1')
    const hashes = () =>
      filesIn(mesh.dataDir('n1'))
        .filter((file) => statSync(file).isFile())
        .map((file) => `${file} ${createHash('sha1').update(readFileSync(file)).digest('hex')}`)
    const before = hashes()
    const { code, stderr } = await rescue()
    expect([code, stderr]).toEqual([0, expect.stringContaining('the newest confirmed messages may be missing')])
    expect(hashes()).toEqual(before)
    expect(await messagesIn(at('rescued'))).toBe(3)
  })

  it('takes the rest of a damaged log only with --accept-loss', async () => {
    await mesh.stopNode('n1')
    damageLog()
    const refused = await rescue()
    expect([refused.code, refused.stderr]).toEqual([1, expect.stringContaining(`${mesh.dataDir('n1')}/wal/`)])
    expect(readdirSync(folder)).toEqual([])
    const accepted = await rescue('--accept-loss')
    expect([accepted.code, accepted.stderr]).toEqual([0, expect.stringContaining('lacks the messages of 1 log entry')])
    const restored = await restore(at('rescued'), at('restored'))
    expect(JSON.parse(restored.stdout)).toMatchObject({ missingEntries: 1 })
  })

  it('refuses the directory of a node that never joined, and a folder that is no data directory', async () => {
    mesh = closeAfterTest(await LoopbackMesh.prepare(SMALL))
    await mesh.startNode('n1')
    await mesh.stopNode('n1')
    expect((await rescue()).stderr).toContain('has nothing to back up')
    expect((await runCli(['backup', at('rescued'), '--data', folder])).stderr).toContain('not the data directory')
    expect(readdirSync(folder)).toEqual([])
  })
})

it('meshmq repair reports a checkpoint that is stored whole, but that no node can read', async () => {
  onTestFinished(await startWithMessages())
  await backup(at('first'))
  await mesh.stopNode('n1')
  const dataDir = mesh.dataDir('n1')
  const store = await openStore({ dataDir, openStore: (directory) => LevelStore.open({ files: nodeFiles, directory }) })
  const checkpoints = await Checkpoints.open(store)
  const { mark } = checkpoints.current!
  const writer = checkpoints.begin({ ...mark, index: mark.index + 1 }, 'installed')
  await writer.put(Buffer.from('no chunk of a checkpoint'))
  await writer.commit()
  await store.close()
  const { stdout } = await runCli(['repair', '--data', dataDir])
  expect(stdout).toMatch(/the state in the checkpoint cannot be read: .*The node cannot start/s)
  expect((await runCli(['backup', at('rescued'), '--data', dataDir])).code).toBe(1)
})
