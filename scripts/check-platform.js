/**
 * Checks the parts of the built package that depend on the operating system: files, locks, child processes and paths.
 * It runs on any system, in a checkout or in a project that has installed meshmq. check-wine.js runs it with Node for
 * Windows.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, mkdtempSync, openSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { get } from 'node:http'
import os from 'node:os'
import path from 'node:path'
import process from 'node:process'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { connect } from 'meshmq'
import { startNode } from 'meshmq/node'
import { TestMesh } from 'meshmq/testing'
import { expect, run, runChecks, succeed } from './run.js'

const PORT = 8310
const WAIT_SECONDS_MAX = 400
const MIB = 1024 * 1024
/** libuv's flag that opens a file without sharing it, as a virus scanner may. Node does not export it. */
const UV_FS_O_EXLOCK = 0x1000_0000

const isWindows = process.platform === 'win32'
const cli = fileURLToPath(new URL('dist/bin/meshmq.js', import.meta.resolve('meshmq/package.json')))
const folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq für Jürgen '))
const ids = ['n1', 'n2', 'n3']
const servers = ids.map((_, i) => `ws://127.0.0.1:${PORT + i}`)
const cluster = Object.fromEntries(ids.map((id, i) => [id, servers[i]]))
const options = { cwd: folder, env: { MESHMQ_SERVERS: servers.join(',') }, timeoutMs: WAIT_SECONDS_MAX * 1000 }
const children = new Set()

const checks = [
  ['meshmq dev, and the commands that it prints', checkDev],
  ['checkpoints, compaction, stream segments, a kill of all nodes, backups and restores', checkStorage],
  ['an embedded node on its thread, with all adapters', checkEmbedded],
  ...(isWindows ? [['a node confirms nothing without a sync', checkSync]] : []),
  ['TestMesh', checkTestMesh],
  ['meshmq chaos', checkChaos],
]
const wanted = checks.filter(([name]) => name.includes(process.argv[2] ?? ''))
await runChecks(wanted.map(([name, check]) => [name, () => check().finally(killAll)]))
if (process.exitCode) console.error(`The nodes' data is in ${folder}`)
else rmSync(folder, { recursive: true, maxRetries: 10 })
// A failed check may have left a client or a node open.
process.exit()

async function checkDev() {
  const startDev = async () => {
    const dev = start('dev', '--port', `${PORT}`, '--data', path.join(folder, 'dev data'), '--log-level', 'info')
    await until('dev is ready', () => dev.printed.includes('Ctrl-C stops it'))
    return dev
  }
  const dev = await startDev()
  assert.match(dev.printed, isWindows ? / sub "orders\.\*" / : / sub 'orders\.\*' /)
  assert.match(await download(servers[0], '/'), /<script/)
  await withClient(async (client) => {
    await client.queue('billing').declare()
    await client.queue('billing').bind('orders.*')
  })
  await meshmq('pub', 'orders.created', 'hello')

  await killDev(dev)
  await meshmq('repair', '--data', path.join('dev data', 'n1'))
  const restarted = await startDev()
  assert.match(await meshmq('sub', 'orders.*', '--queue', 'billing', '--count', '1'), /hello/)
  await killDev(restarted)
}

async function killDev(dev) {
  const pids = Array.from(dev.printed.matchAll(/^ {2}n\d .* pid (\d+)/gm), ([, pid]) => Number(pid))
  assert.equal(pids.filter(isRunning).length, ids.length)
  dev.kill('SIGKILL')
  await until('the nodes of a killed dev have stopped', () => !pids.some(isRunning))
}

function isRunning(pid) {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

async function checkStorage() {
  let nodes = await startCluster('first')
  await withClient(fillAndCompact)
  await killAll()
  nodes = await startCluster('first')
  await withClient(expectMessages)

  const dataDir = path.join(folder, 'first', 'n1')
  await meshmq('backup', 'live.backup')
  assert.match(await refusal('backup', 'live.backup'), /exists already/)
  await meshmq('backup', path.join(folder, 'live.backup'), '--force')
  assert.match(await refusal('backup', 'offline.backup', '--data', dataDir), /DirectoryInUse.*stop the node first/)
  await assert.rejects(startNode({ id: 'n1', listen: '127.0.0.1:0', dataDir, cluster, logger: false }), {
    code: 'DirectoryInUse',
  })
  await stopGracefully(nodes)
  await meshmq('backup', 'offline.backup', '--data', dataDir)

  const members = ids.map((id) => `${id}=${cluster[id]}`).join(',')
  for (const name of ['live', 'offline']) {
    for (const id of ids) {
      await meshmq('restore', `${name}.backup`, '--id', id, '--cluster', members, '--data', path.join(name, id))
    }
    nodes = await startCluster(name)
    await withClient(expectMessages)
    await stopGracefully(nodes)
  }
}

/** Leaves a few messages in the oldest part of the log, and writes until each node has moved them and removed it. */
async function fillAndCompact(client) {
  const [kept, passing, events] = [client.queue('kept'), client.queue('passing'), client.stream('events')]
  await Promise.all([kept.declare(), passing.declare()])
  await events.declare({ retention: 'forever', segmentBytes: 16_384 })
  await client.stream('recent').declare({ retention: { count: 10 }, segmentBytes: 16_384 })
  for (const body of bodies()) await Promise.all([kept.send(body), events.append('event', body)])

  const filesOf = (id, part) => (namesIn(id).includes(part) ? namesIn(id, part) : [])
  const namesIn = (...parts) => readdirSync(path.join(folder, 'first', ...parts))
  const seen = new Map(ids.map((id) => [id, new Set()]))
  await until('each node has recycled log files, and removed a stream segment', async () => {
    // The log recycles its files only while its batches are small.
    for (let i = 0; i < 5; i++) await passing.send(new Uint8Array(100_000))
    await client.stream('recent').append('event', bodies())
    for (const message of await passing.receive({ max: 10 })) await message.ack()
    for (const id of ids) for (const name of filesOf(id, 'streams')) seen.get(id).add(name)
    return ids.every((id) => {
      const oldest = Math.min(...filesOf(id, 'wal').map((name) => Number.parseInt(name, 10)))
      const segments = filesOf(id, 'streams')
      return oldest > 3 && [...seen.get(id)].some((name) => !segments.includes(name))
    })
  })
}

function bodies() {
  return Array.from({ length: 50 }, (_, i) => `message ${i} `.padEnd(1000, '.'))
}

async function expectMessages(client) {
  const queued = await client.queue('kept').peek({ max: 100 })
  const streamed = []
  for await (const { body } of client.stream('events').read({ from: 'first', follow: false })) streamed.push(body)
  assert.deepEqual({ queued: queued.map(({ body }) => body), streamed }, { queued: bodies(), streamed: bodies() })
}

async function checkEmbedded() {
  const dataDir = path.join(folder, 'embedded')
  const listen = '127.0.0.1:0'
  const adapters = { amqp: { listen }, kafka: { listen }, sqs: { listen }, redis: { listen } }
  const open = async () => {
    const node = await startNode({ id: 'n1', listen, dataDir, cluster: { n1: servers[0] }, logger: false, ...adapters })
    await node.ready()
    return [node, await node.connect()]
  }
  let [node, client] = await open()
  await client.queue('jobs').declare()
  await client.queue('jobs').send('kept')
  // Only a node on its own thread raises the memory alarm by default.
  assert(node.status({ stateHash: true }).memory.alarmBytes > 0)
  await assert.rejects(open(), { code: 'DirectoryInUse' })
  await client.close()
  await node.stop()

  // The node must wait for a file that another program has open for a moment.
  if (isWindows) setTimeout(closeSync, 2_000, openSync(path.join(dataDir, 'boot'), UV_FS_O_EXLOCK))
  ;[node, client] = await open()
  assert.equal((await client.queue('jobs').receive())[0].body, 'kept')
  await client.close()
  await node.stop()
  // On Windows this fails if the node has left a file open.
  rmSync(dataDir, { recursive: true })
}

/** On Windows a node must call `fdatasync`. Here that call fails, as on a broken disk. */
async function checkSync() {
  const preload = path.join(folder, 'failing-sync.cjs')
  writeFileSync(preload, "require('node:fs').fdatasync = (_, done) => done(new Error('the sync has failed'))")
  const place = ['--id', 'n1', '--listen', `127.0.0.1:${PORT}`, '--data', 'unsynced', '--cluster', `n1=${servers[0]}`]
  const args = ['--require', preload, cli, 'start', ...place]
  const { stderr } = await run(process.execPath, args, options)
  assert.match(stderr, /StorageFailed.*the sync has failed/s)
}

async function checkTestMesh() {
  const mesh = await TestMesh.start()
  const jobs = (await mesh.connect({ logger: false })).queue('jobs')
  await jobs.declare()
  await jobs.send('later', { delayMs: 60_000 })
  await mesh.advance(60_000)
  assert.equal((await jobs.receive())[0].body, 'later')
  await mesh.close()
}

async function checkChaos() {
  if (isWindows) assert.match(await meshmq('chaos', '--list'), /pause .*\[not here: Windows.*lost-writes .*\[not here/s)
  // The temporary folder may be in memory, which `meshmq chaos` refuses.
  const results = path.resolve('data/jepsen')
  const faults = ['--nemesis', 'kill,partition,rolling', '--seconds', '30', '--seed', '7']
  assert.match(await meshmq('chaos', ...faults, '--results', results), /^VALID.*Repeat this run: npx meshmq chaos /ms)
}

async function startCluster(name) {
  const nodes = ids.map((id, i) => {
    const file = path.join(folder, `${name} ${id}.json`)
    const place = { id, listen: `127.0.0.1:${PORT + i}`, dataDir: path.join(folder, name, id), cluster }
    const sizes = { segmentBytes: 2 * MIB, checkpointBytes: MIB, trailingLogBytesMax: 2 * MIB }
    writeFileSync(file, JSON.stringify({ ...place, ...sizes }))
    return start('start', '--config', file)
  })
  for (const server of servers) await until(`${server} is ready`, () => download(server, '/readyz'))
  return nodes
}

async function stopGracefully(nodes) {
  for (const node of nodes) node.send('shutdown')
  for (const node of nodes) assert.deepEqual(await node.ended, [0, null], node.printed)
}

function start(...args) {
  const child = spawn(process.execPath, [cli, ...args], { cwd: folder, stdio: ['ignore', 'pipe', 'pipe', 'ipc'] })
  Object.assign(child, { printed: '', ended: once(child, 'exit') })
  for (const output of [child.stdout, child.stderr]) output.on('data', (part) => (child.printed += part))
  children.add(child)
  return child
}

async function killAll() {
  for (const child of children) child.kill('SIGKILL')
  await Promise.all([...children].map(({ ended }) => ended))
  children.clear()
}

async function meshmq(...args) {
  return (await succeed(process.execPath, [cli, ...args], options)).stdout
}

async function refusal(...args) {
  const { code, stderr } = await run(process.execPath, [cli, ...args], options)
  assert.equal(code, 1, stderr)
  return stderr
}

async function withClient(use) {
  const client = await connect({ servers, logger: false })
  await use(client).finally(() => client.close())
}

/** Resolves with the body, or with undefined unless the status is 200. `fetch` cannot connect under Wine. */
function download(server, route) {
  const settings = { agent: false, headers: { accept: 'text/html' } }
  return new Promise((resolve, reject) => {
    get(`${server.replace('ws', 'http')}${route}`, settings, resolve).on('error', reject)
  })
    .then(async (response) => {
      const body = await text(response)
      return response.statusCode === 200 ? body : undefined
    })
    .catch(() => undefined)
}

async function until(what, holds) {
  const deadline = Date.now() + WAIT_SECONDS_MAX * 1000
  while (!(await holds())) {
    expect(
      Date.now() < deadline,
      `timeout: ${what}\n${[...children].map(({ printed }) => printed.slice(-2_000)).join('\n')}`,
    )
    await sleep(100)
  }
}
