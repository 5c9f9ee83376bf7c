/**
 * Real nodes that lose power: confirmed messages must survive, and the shim must show it if they were not on the disk.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, rmSync, statSync } from 'node:fs'
import path from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { beginFileFault } from '../../../jepsen-lite/files/control.ts'
import { shimLaunch } from '../../../jepsen-lite/files/launch.ts'
import { rollBack } from '../../../jepsen-lite/files/roll-back.ts'
import { type Random, seeded } from '../../../jepsen-lite/random.ts'
import { isReady } from '../../support/admin.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts, realDiskFolder } from '../../support/place.ts'
import { compileProduct, compileShim } from './compiled.ts'

const QUEUE = 'orders'
const MESSAGES = 50
/** On a busy machine, a restart can take longer than the default timeout of a publish. */
const acrossRestart = { timeoutMs: 600_000 }
const loseAll: Random = { ...seeded(1), next: () => 0, below: () => 0, chance: () => true }

let folder: string
let shim: string
let correct: string
let unsynced: string
const nodes: ChildProcess[] = []

beforeAll(() => {
  folder = realDiskFolder()
  shim = compileShim(path.join(folder, 'shim'))
  correct = compileProduct(path.join(folder, 'sound'))
  unsynced = compileProduct(path.join(folder, 'hasty'), {
    file: 'node/storage/files/node-files.ts',
    line: 'return O_RDWR | (isSynced ? (O_DSYNC ?? 0) : 0) | (create',
    instead: 'return O_RDWR | (create',
  })
}, 600_000)

afterAll(() => {
  for (const node of nodes) node.kill('SIGKILL')
  rmSync(folder, { recursive: true, force: true })
})

/** A cluster of one node that is started again and again. */
class SingleNode {
  readonly #bin: string
  readonly #root: string
  readonly #port: number
  child!: ChildProcess
  output = ''

  private constructor(bin: string, root: string, port: number) {
    this.#bin = bin
    this.#root = root
    this.#port = port
  }

  static async start(bin: string, name: string): Promise<SingleNode> {
    const root = path.join(folder, name)
    mkdirSync(root)
    const node = new SingleNode(bin, root, (await freePorts(1))[0]!)
    await node.start()
    return node
  }

  get url(): string {
    return `ws://127.0.0.1:${this.#port}`
  }

  get #place() {
    return { dataDir: path.join(this.#root, 'data'), journal: path.join(this.#root, 'journal') }
  }

  get hasUnsynced(): boolean {
    return statSync(path.join(this.#place.journal, 'undo')).size > 0
  }

  async start(): Promise<void> {
    const { args, env } = shimLaunch(this.#place, shim)
    const options = ['--id', 'n1', '--listen', `127.0.0.1:${this.#port}`, '--data', this.#place.dataDir]
    this.child = spawn(process.execPath, [...args, this.#bin, 'start', ...options, '--cluster', `n1=${this.url}`], {
      env: { ...process.env, ...env },
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    })
    nodes.push(this.child)
    for (const stream of [this.child.stdout!, this.child.stderr!]) stream.on('data', (text) => this.#onOutput(text))
    let ended = false
    this.child.once('exit', () => {
      ended = true
    })
    await eventually(async () => ended || (await isReady(this.url)), { withinMs: 600_000, what: this.output })
    if (ended) throw new Error(this.output)
  }

  #onOutput(text: Buffer): void {
    this.output += text.toString()
  }

  async losePower(random: Random) {
    if (this.child.exitCode === null) {
      const gone = once(this.child, 'exit')
      this.child.kill('SIGKILL')
      await gone
    }
    return rollBack({ ...this.#place, random })
  }
}

async function publishAll(client: Client): Promise<void> {
  await client.queue(QUEUE).declare()
  await client.queue(QUEUE).bind(QUEUE)
  await Promise.all(Array.from({ length: MESSAGES }, (_, i) => client.publish(QUEUE, i)))
}

/** Counts the stored messages with a new client, since an older one would send lost messages again. */
async function stored(node: SingleNode): Promise<number> {
  const client = await connect(node.url)
  try {
    return (await client.queue(QUEUE).stats({ consistent: true })).ready
  } finally {
    await client.close()
  }
}

it('keeps all confirmed messages through several power failures, whatever is lost', async () => {
  const node = await SingleNode.start(correct, 'sound-1')
  const client = await connect(node.url)
  await publishAll(client)
  await client.close()
  for (const random of [loseAll, seeded(1), seeded(2), loseAll]) {
    await node.losePower(random)
    await node.start()
    expect(await stored(node)).toBe(MESSAGES)
  }
}, 600_000)

it('keeps confirmed messages if the power fails during writes, and stores no extra ones', async () => {
  const node = await SingleNode.start(correct, 'sound-2')
  const client = await connect(node.url)
  await publishAll(client)
  let confirmed = MESSAGES
  let published = MESSAGES
  for (let round = 0; round < 4; round++) {
    await beginFileFault(node.child, { type: 'slow', ms: 150, jitterMs: 50 })
    let isOver = false
    const open = Array.from({ length: 3 }, async () => {
      while (!isOver) {
        published++
        await client.publish(QUEUE, round, acrossRestart)
        confirmed++
      }
    })
    const enough = confirmed + 5
    const isWriting = () => confirmed > enough && node.hasUnsynced
    await eventually(isWriting, { withinMs: 600_000, what: 'messages are confirmed, and others written' })
    const done = await node.losePower(seeded(round))
    expect(done.unsyncedWrites).toBeGreaterThan(0)
    isOver = true
    await node.start()
    await Promise.all(open)
  }
  expect(await stored(node)).toBe(confirmed)
  expect(confirmed).toBe(published)
  await client.close()
}, 600_000)

it('loses confirmed messages if its writes are not synced, and the test shows that', async () => {
  const node = await SingleNode.start(unsynced, 'hasty-1')
  const client = await connect(node.url)
  await publishAll(client)
  await client.close()
  const done = await node.losePower(loseAll)
  expect(done.rolledBackBytes).toBeGreaterThan(MESSAGES)
  // So little of the log may be left that the node does not even start.
  const left = await node.start().then(
    () => stored(node).catch((error: { code?: string }) => error.code),
    () => 'no start',
  )
  expect(left).not.toBe(MESSAGES)
}, 600_000)

it.each(['write', 'sync'] as const)(
  'stops with an error when a %s fails, and keeps all confirmed messages',
  async (on) => {
    const node = await SingleNode.start(correct, `failing-${on}`)
    const client = await connect(node.url)
    await publishAll(client)
    const exit = once(node.child, 'exit')
    await beginFileFault(node.child, { type: 'fail', on, times: 'once' })
    const published = client.publish(QUEUE, 'once more', acrossRestart)
    expect((await exit)[0]).toBe(1)
    expect(node.output).toContain('StorageFailed')
    await node.losePower(loseAll)
    await node.start()
    await published
    await client.close()
    expect(await stored(node)).toBe(MESSAGES + 1)
  },
  600_000,
)
