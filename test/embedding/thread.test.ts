import { execFileSync } from 'node:child_process'
import { closeSync, open, openSync, readdirSync, rmSync } from 'node:fs'
import path from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { type MeshNode, type NodeOptions, startNode } from '../../node/index.ts'
import { IdentityError } from '../../node/storage/errors.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { get } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'

const HOUR_MS = 3_600_000
const MIB = 1024 * 1024

/** Blocks this thread until the node answers `route` with a text that matches. Returns the answer of `/readyz` then. */
function blockUntil(node: MeshNode, route: string, pattern: RegExp): string {
  const program = `
    const get = (route) => fetch('http://127.0.0.1:${node.port}' + route).then(async (it) => it.status + ' ' + await it.text())
    while (!${pattern}.test(await get('${route}'))) await new Promise((resolve) => setTimeout(resolve, 20))
    console.log(await get('/readyz'))`
  return execFileSync(process.execPath, ['--input-type=module', '-e', program], { encoding: 'utf8', timeout: 60_000 })
}

async function startAlone(options: Partial<NodeOptions>) {
  const lines: [message: string, fields: unknown][] = []
  const note = (message: string, fields: unknown) => void lines.push([message, fields])
  const logger = { debug() {}, info: note, warn: note, error: note }
  // An undefined option takes its default.
  const mesh = await LoopbackMesh.start({ thread: undefined, clientHeartbeatMs: 100, logger, ...options }, 1)
  return { mesh, node: mesh.node('n1'), lines }
}

describe('a node on its own thread', () => {
  let shared: Awaited<ReturnType<typeof startAlone>>
  let client: Client
  beforeAll(async () => {
    shared = await startAlone({ heapBudgetBytes: 200 * MIB })
    client = await shared.node.connect({ logger: false, publishTimeoutMs: 60_000 })
  })
  afterAll(async () => {
    await client.close()
    await shared.mesh.close()
  })

  it("logs to the host's logger, and measures only its own heap", async () => {
    expect(shared.lines).toContainEqual(['role', expect.objectContaining({ role: 'leader' })])
    const { memory, stateHash, stale } = shared.node.status({ stateHash: true })
    expect([typeof stateHash, stale]).toEqual(['string', undefined])
    expect(memory).toMatchObject({ alarm: 'none', limitBytes: 200 * MIB })
  })

  it('carries a message that is larger than the buffer of the thread that writes the log', async () => {
    const queue = client.queue<Buffer>('large')
    const body = Buffer.alloc(5 * MIB + 1, 'abc')
    await queue.declare()
    await queue.send(body)
    const [message] = await queue.receive()
    expect(message!.body.equals(body)).toBe(true)
    await message!.ack()
  })

  it('keeps the session and the lease of a blocked host, and fails /healthz meanwhile', async () => {
    const queue = client.queue('jobs')
    await queue.declare({ visibilityTimeoutMs: HOUR_MS })
    await queue.send('job')
    const [job] = await queue.receive()
    expect(blockUntil(shared.node, '/healthz', /^503 .*blocked/)).toMatch(/^200 .*blocked/s)
    await job!.ack()
    await eventually(async () => (await get(shared.node.url, '/healthz')).status === 200)
    expect(shared.lines.map(([message]) => message)).toContain("the service's event loop is blocked")
  })

  it("confirms messages, also in a new segment of the log, while the host occupies libuv's pool", async () => {
    const queue = client.queue('pool')
    await queue.declare()
    const pipe = path.join(shared.mesh.dataDir('n1'), '../pipe')
    execFileSync('mkfifo', [pipe])
    const occupy = () => new Promise<number>((resolve) => open(pipe, 'r', (_, descriptor) => resolve(descriptor)))
    const occupants = Array.from({ length: Number(process.env.UV_THREADPOOL_SIZE ?? 4) }, occupy)
    try {
      for (let i = 0; i < 8; i++) await queue.send(Buffer.alloc(MIB))
    } finally {
      const writer = openSync(pipe, 'r+')
      for (const descriptor of [...(await Promise.all(occupants)), writer]) closeSync(descriptor)
    }
    expect(await queue.stats({ consistent: true })).toMatchObject({ ready: 8 })
  })

  it('rejects a second start on its directory with the class and the code of the error', async () => {
    const place = { listen: '127.0.0.1:0', cluster: { n1: 'ws://127.0.0.1:0' }, dataDir: shared.mesh.dataDir('n1') }
    const error = await startNode({ id: 'n1', ...place, logger: false }).catch((error: unknown) => error)
    expect(error).toBeInstanceOf(IdentityError)
    expect(error).toMatchObject({ code: 'DirectoryInUse', message: expect.stringContaining('this process') })
  })
})

it("disconnects a hung host's clients, which come back, and serves nothing after the stop", async () => {
  const { mesh, node } = await startAlone({ blockedMsMax: 500, detachGraceMs: 0 })
  closeAfterTest(mesh)
  const client = closeAfterTest(await node.connect({ logger: false }))
  const queue = client.queue('jobs')
  await queue.declare({ visibilityTimeoutMs: HOUR_MS })
  const statuses = Array.fromAsync(client.status())
  await queue.send('job')
  await queue.receive()
  blockUntil(node, '/status', /"sessions": ?0/)
  const received = await queue.receive({ waitMs: 20_000 })
  expect(received).toMatchObject([{ body: 'job' }])
  await client.close()
  // This is the second attempt, unless a stall of this process has disconnected the client once more.
  const disconnects = (await statuses).filter(({ type }) => type === 'disconnected')
  expect(received[0]!.attempt).toBeOneOf(disconnects.map((_, i) => 2 + i))

  await Promise.all([node.stop(), node.stop()])
  expect(node.status()).toMatchObject({ node: 'n1', sessions: 0 })
  await expect(node.ready()).rejects.toMatchObject({ code: 'Closed' })
  await (await mesh.startNode('n1', { thread: false })).ready()
})

it.each([true, false])('closes its clients when it has stopped, with thread: %s', async (thread) => {
  const { mesh, node } = await startAlone({ thread })
  closeAfterTest(mesh)
  const client = closeAfterTest(await node.connect({ logger: false, publishTimeoutMs: 2_000 }))
  await node.stop()
  await expect(client.queue('q').send(1)).rejects.toMatchObject({ code: 'Closed' })
  await expect(node.connect({ logger: false })).rejects.toMatchObject({ code: 'Closed' })
})

it.each([true, false])('has stopped at the end of an `await using` block, with thread: %s', async (thread) => {
  const { mesh, node } = await startAlone({ thread })
  closeAfterTest(mesh)
  {
    await using held = node
    await held.ready()
  }
  // This needs the same port and directory.
  await (await mesh.startNode('n1')).ready()
})

it('raises the memory alarm by default, and rejects `failed` when its disk fails', async () => {
  const { mesh, node } = await startAlone({})
  closeAfterTest(mesh)
  const failure = node.failed.catch((error: unknown) => error)
  const client = await node.connect({ logger: false })
  await client.queue('q').declare()
  expect(node.status({ stateHash: true }).memory?.alarmBytes).toBeGreaterThan(0)
  for (const name of readdirSync(mesh.dataDir('n1'))) rmSync(path.join(mesh.dataDir('n1'), name), { recursive: true })
  for (let i = 0; i < 10; i++)
    client
      .queue('q')
      .send(Buffer.alloc(MIB))
      .catch(() => {})
  expect(await failure).toMatchObject({ name: 'StorageFailedError', cause: { code: 'ENOENT' } })
  await expect(node.ready()).rejects.toMatchObject({ code: 'StorageFailed' })
  await client.close({ timeoutMs: 1 })
})

it.each([{ thread: 'no' }, { blockedMsMax: '10m' }, { blockedMsMax: 0 }])('rejects the option %o', async (option) => {
  const message = expect.stringContaining(`${Object.keys(option)}: must be`)
  await expect(startNode(option as never)).rejects.toMatchObject({ code: 'Validation', message })
})
