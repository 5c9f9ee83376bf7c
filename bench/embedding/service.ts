/** A service of the benchmark on embedding (main.ts). It uses the built package, and does what its parent asks. */
import { execFileSync } from 'node:child_process'
import { closeSync, open, openSync, rmSync } from 'node:fs'
import type { NatsConnection } from '@nats-io/transport-node'
import type { Client } from 'meshmq'
import type { MeshNode, NodeOptions } from 'meshmq/node'
import { median, sleep } from '../stats/figures.ts'

const BLOCK_MS = 10
const POOL_MS = 1_000
const small = Buffer.alloc(128, 1)
const items = Array.from({ length: 16 }, (_, i) => ({
  article: `A-${i}`,
  name: 'A box of screws',
  amount: i,
  cents: 499,
}))
const bodies = { '128 B': small, 'JSON of 1 KiB': { order: 1, items } }
export type BodyName = keyof typeof bodies

let node: MeshNode
let client: Client
let nats: NatsConnection | undefined
let busyTimer: NodeJS.Timeout | undefined

/** Keeps `window` calls in flight for `ms`, and returns the calls per second. */
async function rateOf(call: () => Promise<unknown>, window: number, ms: number): Promise<number> {
  const fromMs = performance.now()
  let count = 0
  const loop = async () => {
    for (; performance.now() < fromMs + ms; count++) await call()
  }
  await Promise.all(Array.from({ length: window }, loop))
  return (1_000 * count) / (performance.now() - fromMs)
}

async function confirmMs(): Promise<number> {
  const fromMs = performance.now()
  await client.queue('q').send(small)
  return performance.now() - fromMs
}

const actions = {
  async embed(options: NodeOptions): Promise<void> {
    node = await (await import('meshmq/node')).startNode(options)
    await node.ready()
    client = await node.connect({ logger: false })
    await client.queue('q').declare()
  },
  async connectToNats(servers: string): Promise<void> {
    nats = await (await import('@nats-io/transport-node')).connect({ servers })
  },
  isLeader: (): boolean => node.status({ stateHash: true }).role === 'leader',
  residentMib: (): number => process.memoryUsage.rss() / 2 ** 20,
  async respond(): Promise<void> {
    if (nats === undefined) return void (await client.respond('echo', ({ body }) => body))
    nats.subscribe('echo', { callback: (_, message) => void message.respond(message.data) })
    await nats.flush()
  },
  requestRate(window: number, ms: number): Promise<number> {
    return rateOf(() => (nats ?? client).request('echo', small), window, ms)
  },
  async publishRate(body: BodyName, ms: number): Promise<number> {
    const queue = client.queue('q')
    const rate = await rateOf(() => queue.send(bodies[body]), 1_000, ms)
    await queue.purge()
    return rate
  },
  /** Publishes about every 3 ms, whether or not earlier messages are confirmed, so that a stall delays many. */
  async medianConfirmMs(ms: number): Promise<number> {
    const confirms: Promise<number>[] = []
    for (const untilMs = performance.now() + ms; performance.now() < untilMs; await sleep(1 + 4 * Math.random())) {
      confirms.push(confirmMs())
    }
    return median(await Promise.all(confirms))
  },
  /** Computes for half of the time. */
  setBusy(isBusy: boolean): void {
    const block = () => {
      for (const untilMs = performance.now() + BLOCK_MS; performance.now() < untilMs;);
      busyTimer = setTimeout(block, BLOCK_MS)
    }
    clearTimeout(busyTimer)
    if (isBusy) busyTimer = setTimeout(block)
  },
  /** Each thread of libuv's pool waits to open a named pipe, which takes no CPU time. */
  async confirmMsWithFullPool(pipe: string): Promise<number> {
    execFileSync('mkfifo', [pipe])
    const occupy = () => new Promise<number>((resolve) => open(pipe, 'r', (_, descriptor) => resolve(descriptor)))
    const occupants = Array.from({ length: Number(process.env.UV_THREADPOOL_SIZE ?? 4) }, occupy)
    const writer = sleep(POOL_MS).then(() => openSync(pipe, 'r+'))
    const ms = await confirmMs()
    for (const descriptor of await Promise.all([writer, ...occupants])) closeSync(descriptor)
    rmSync(pipe)
    return ms
  },
}
export type Actions = typeof actions

process.on('message', async ([name, values]: [keyof Actions, unknown[]]) => {
  process.send!([await (actions[name] as (...values: unknown[]) => unknown)(...values)])
})
process.on('disconnect', () => process.exit())
