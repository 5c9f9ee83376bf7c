/**
 * Workers of every kind share a queue with keys, while their processes pause or block, and their connections stall. The
 * cluster delivers a key's next message only after the previous one is acknowledged. So a start that follows the start of
 * a later message of its key is that of a delivery which the client no longer held.
 *
 * The cluster is sound at first. Then each pause meets a fault of a node. The nemesis is not used, since it also ends
 * connections silently, which no client can know at once.
 */
import { sleep } from '../../../client/base/timeouts.ts'
import type { Client, Message, StandardSchema } from '../../../client/index.ts'
import { Violation } from '../../simulation/violation.ts'
import { Actor } from '../actors.ts'
import { type CheckContext, cutOff, type FinalCheck } from '../final-checks/context.ts'
import type { SimulatedNode } from '../node.ts'

const QUEUE = 'keyed'
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']
const WAYS = ['handler', 'batch', 'loop', 'receive'] as const
const WORKERS = 3
const DONE_WITHIN_MS = 60_000

interface Scene {
  readonly leaseMs: number
  /** Returns the simulated time. */
  readonly now: () => number
  readonly workers: Worker[]
  readonly starts: { readonly atMs: number; readonly key: string; readonly n: number; readonly worker: string }[]
  isSending: boolean
  confirmed: number[]
}

class Sender extends Actor {
  declare readonly scene: Scene

  protected work(client: Client): void {
    const { scene } = this
    const queue = client.queue<number>(QUEUE)
    const send = (n: number) => {
      if (!scene.isSending) return
      this.follow(queue.send(n, { key: this.random.pick(KEYS) }), () => scene.confirmed.push(n))
      this.after(this.random.exponential(scene.leaseMs / 20), () => send(n + 1))
    }
    this.follow(
      queue.declare({ visibilityTimeoutMs: scene.leaseMs }),
      () => send(1),
      () => this.work(client),
    )
  }
}

class Worker extends Actor {
  declare readonly scene: Scene
  readonly way = this.random.pick(WAYS)
  /** The next handler blocks the event loop for this long. */
  blockMs = 0
  #blockedUntilMs = 0

  protected work(client: Client): void {
    this.scene.workers.push(this)
    const consume = (): void =>
      this.follow(
        this.#consume(client),
        () => {},
        () => this.after(100, consume),
      )
    consume()
  }

  async #consume(client: Client): Promise<void> {
    const validate = (value: unknown) => this.#wait().then(() => ({ value }))
    const schema: StandardSchema = { '~standard': { version: 1, vendor: 'test', validate } }
    const queue = this.random.chance(0.3) ? client.queue(QUEUE, schema) : client.queue(QUEUE)
    const ack = (message: Message) => message.ack().catch(() => {})
    if (this.way === 'handler') {
      await queue.consume((message) => this.#handle([message]), { concurrency: this.random.pick([1, 4]) })
    } else if (this.way === 'batch') {
      await queue.consume((messages) => this.#handle(messages), { batch: { max: 4, waitMs: this.scene.leaseMs / 5 } })
    } else if (this.way === 'loop') {
      for await (const message of queue.consume()) await this.#handle([message]).then(() => ack(message))
    } else {
      for (;;) {
        const messages = await queue.receive({ max: 3, waitMs: this.scene.leaseMs })
        await this.#handle(messages)
        await Promise.all(messages.map(ack))
      }
    }
  }

  async #handle(messages: readonly Message[]): Promise<void> {
    // The code that follows a block runs at once, but belongs to the time at which the block ends.
    const atMs = Math.max(this.scene.now(), this.#blockedUntilMs)
    const worker = `${this.process.name} (${this.way})`
    for (const { key, body } of messages) this.scene.starts.push({ atMs, key: key!, n: body as number, worker })
    if (this.blockMs > 0) {
      this.#blockedUntilMs = atMs + this.blockMs
      this.process.host.clock.block(this.blockMs)
      this.blockMs = 0
    } else if (this.random.chance(0.7)) await this.#wait()
  }

  #wait(): Promise<void> {
    return sleep(this.process.clock, this.random.below(this.scene.leaseMs / 15))
  }
}

export const pausesWorkers: FinalCheck = async (context) => {
  const { leader, network, random, run, trace, workload } = context
  const leaseMs = random.pick([1_000, 1_000, 3_000, 3_000, 30_000])
  const now = () => network.scheduler.now()
  const scene: Scene = { leaseMs, now, workers: [], starts: [], isSending: true, confirmed: [] }
  trace.note('pausedWorkers', '', leaseMs)
  class OwnSender extends Sender {
    override readonly scene = scene
  }
  class OwnWorker extends Worker {
    override readonly scene = scene
  }
  workload.startGuest('sender', OwnSender)
  await run(DONE_WITHIN_MS, () => scene.confirmed.length > 0)
  for (let i = 1; i <= WORKERS; i++) workload.startGuest(`worker${i}`, OwnWorker)
  await run(DONE_WITHIN_MS, () => scene.workers.length === WORKERS)
  for (let left = leaseMs > 3_000 ? 1 : 4; left > 0; left--) {
    await run(random.between(0.3, 0.6) * leaseMs)
    await disturb(context, random.pick(scene.workers), random.between(0.5, 2) * leaseMs)
  }
  for (let left = leaseMs > 3_000 ? 0 : 3; left > 0; left--) await disturbDuringFault(context, scene)
  await run(leaseMs / 5)
  scene.isSending = false
  const isEmpty = () => {
    const stats = leader()?.replica.machine.queues.stats(QUEUE)
    return stats !== undefined && stats.ready + stats.unsettled + stats.delayed === 0
  }
  await run(DONE_WITHIN_MS, isEmpty)
  checkOrder(scene)
  const started = new Set(scene.starts.map(({ n }) => n))
  if (!isEmpty() || started.size === 0 || scene.confirmed.some((n) => !started.has(n))) {
    const stats = JSON.stringify(leader()?.replica.machine.queues.stats(QUEUE))
    throw new Violation('workers go on after a pause', `${started.size} of ${scene.confirmed.length} started, ${stats}`)
  }
}

async function disturb({ network, nodes, random, run, trace }: CheckContext, worker: Worker, ms: number) {
  const { name, host } = worker.process
  // A connection that is lost for so long could end without the client's knowledge.
  const how = random.pick(ms < 10_000 ? ['pause', 'pause', 'block', 'stall'] : ['pause', 'block'])
  trace.note(how, name, Math.round(ms))
  const heals = how === 'stall' ? nodes.map(({ id }) => network.cut(id, name)) : []
  if (how === 'pause') host.clock.pause()
  if (how === 'block') worker.blockMs = ms
  await run(ms)
  host.clock.resume()
  for (const heal of heals) heal()
}

/** Each returns the function that ends the fault. */
const nodeFaults = {
  crash(_, node) {
    node.crash()
    return () => node.start()
  },
  stop(_, node) {
    const stopped = node.stop()
    return () => void stopped.then(() => node.start())
  },
  pause(_, node) {
    node.pause()
    return () => node.resume()
  },
  isolate: (context, node) => cutOff(context, node, 'both'),
} satisfies Record<string, (context: CheckContext, node: SimulatedNode) => () => void>

/** The fault begins before or during the worker's pause, and ends during or after it. */
async function disturbDuringFault(context: CheckContext, { leaseMs, workers }: Scene): Promise<void> {
  const { leader, network, nodes, random, run, trace } = context
  const kind = random.pick(Object.keys(nodeFaults) as (keyof typeof nodeFaults)[])
  const node = (random.chance(0.5) && nodes.find(({ claimsToLead }) => claimsToLead)) || random.pick(nodes)
  let isOver = false
  network.scheduler.after(random.between(0, 1) * leaseMs, () => {
    trace.note('nodeFault', node.id, kind)
    const end = nodeFaults[kind](context, node)
    network.scheduler.after(random.between(0.2, 1.5) * leaseMs, () => {
      end()
      isOver = true
    })
  })
  await run(leaseMs / 2)
  await disturb(context, random.pick(workers), random.between(0.5, 2) * leaseMs)
  const isSound = () => isOver && leader() !== undefined && nodes.every(({ core }) => core?.replica.ready)
  await run(DONE_WITHIN_MS, isSound)
}

function checkOrder({ starts }: Scene): void {
  const latest = new Map<string, Scene['starts'][number]>()
  for (const start of starts.toSorted((a, b) => a.atMs - b.atMs)) {
    const before = latest.get(start.key)
    if (before !== undefined && before.n > start.n) {
      const what = `${start.worker} starts ${start.key}:${start.n} at ${Math.round(start.atMs)} ms`
      throw new Violation(
        'handlers start in the order of each key',
        `${what}, after ${before.worker} has started ${before.n}`,
      )
    }
    latest.set(start.key, start)
  }
}
