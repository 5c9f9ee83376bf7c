/**
 * Whole nodes and a client in the system simulator, with a stream `s` of tiny segments. There are no random faults: a test
 * injects its own, at the step that it chooses.
 */
import { expect } from 'vitest'
import type { Client, ConnectOptions, StreamOptions } from '../../../client/index.ts'
import type { NodeCore } from '../../../node/core/core.ts'
import { PAGE_BYTES, type StreamSegment } from '../../../node/machine/index.ts'
import type { MembershipOperation } from '../../../node/members/operation.ts'
import { Scheduler } from '../../simulation/scheduler.ts'
import { Trace } from '../../simulation/trace.ts'
import { Random } from '../../support/random.ts'
import { SimulatedClient } from '../../system/client.ts'
import type { SimulatedNode } from '../../system/node.ts'
import { NodeGroup, type NodeGroupSetup } from '../../system/node-group.ts'

/** No wait takes this long, in simulated milliseconds. */
const WAIT_MS_MAX = 40_000
const STEPS_MAX = 200_000

export interface ClusterSetup extends NodeGroupSetup {
  readonly retention?: StreamOptions['retention']
  /** Called for each node before its first start. */
  readonly prepare?: (node: SimulatedNode) => void
}

export class Cluster extends NodeGroup {
  /** The body of each confirmed append, by its offset. */
  readonly confirmed: string[] = []
  client!: Client
  #clients = 0
  #appends = 0

  /** The nodes are not started. */
  constructor(setup: ClusterSetup, scheduler = new Scheduler(3), random = new Random(1)) {
    super(scheduler, random, new Trace(() => scheduler.now(), undefined), setup)
  }

  static async start(setup: ClusterSetup = {}): Promise<Cluster> {
    const cluster = new Cluster(setup)
    for (const node of cluster.nodes) setup.prepare?.(node)
    await cluster.restart()
    cluster.client = await cluster.connect()
    const { retention = 'forever' } = setup
    await cluster.run(cluster.client.stream('s').declare({ retention, segmentBytes: 16_384 }))
    return cluster
  }

  /** Cuts the power of all nodes, and returns a cluster with copies of their directories. Neither is started. */
  copy({ keepsRunning = false } = {}): Cluster {
    const copy = new Cluster({ nodes: this.nodes.length }, this.scheduler, this.random.fork())
    if (!keepsRunning) for (const node of this.nodes) node.crash()
    for (const [i, node] of copy.nodes.entries()) {
      node.disk.load(this.nodes[i]!.disk.image())
      node.bucket = this.nodes[i]!.bucket
    }
    copy.confirmed.push(...this.confirmed)
    return copy
  }

  get segments(): readonly StreamSegment[] {
    return this.leader.core!.replica.machine.streams.segments()
  }

  /** Lets simulated time pass. */
  async pass(ms: number, until = () => false): Promise<void> {
    const stepsMax = this.scheduler.steps + STEPS_MAX
    const stop = () => this.failures.length > 0 || this.scheduler.steps > stepsMax || until()
    // This event lets the promises run that the test has just made.
    this.scheduler.after(0, () => {})
    await this.scheduler.runUntil(this.scheduler.now() + ms, () => {}, stop)
    if (this.failures.length > 0) throw this.failures[0]
    if (this.scheduler.steps > stepsMax) throw new Error('events follow each other without end')
  }

  async until(holds: () => boolean): Promise<void> {
    await this.pass(WAIT_MS_MAX, holds)
    if (!holds()) throw new Error(`never true: ${holds}`)
  }

  /** Runs so many events of the simulator. */
  steps(count: number): Promise<void> {
    const end = this.scheduler.steps + count
    return this.until(() => this.scheduler.steps >= end)
  }

  async run<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false
    const settle = () => {
      isSettled = true
    }
    promise.then(settle, settle)
    await this.until(() => isSettled)
    return promise
  }

  /** Starts those of the nodes that are down. Resolves when all of them are voters, and have applied the same entries. */
  async restart(nodes: readonly SimulatedNode[] = this.nodes): Promise<void> {
    for (const node of nodes) node.start()
    await this.until(() => this.areCaughtUp(nodes))
  }

  /** Restarts the node of a cluster of one with `join`, without which it takes no other member. */
  async allowGrowth(): Promise<void> {
    const node = this.nodes[0]!
    await this.run(node.stop())
    node.membership = { join: [node.url] }
    await this.restart([node])
  }

  operate(operation: MembershipOperation): Promise<unknown> {
    return this.run(this.leader.core!.operations.run(operation))
  }

  /** Resolves when each running node has a durable checkpoint of its present state, and has dropped the log before it. */
  async checkpoint(nodes: readonly SimulatedNode[] = this.nodes): Promise<void> {
    const { appliedIndex } = this.leader.core!.replica.machine
    const cores = nodes.flatMap(({ core }): NodeCore[] => (core === undefined ? [] : [core]))
    await this.until(() => cores.every(({ replica }) => replica.machine.appliedIndex >= appliedIndex))
    await this.run(Promise.all(cores.map(({ checkpointing }) => checkpointing.checkpointer.reach(appliedIndex))))
    await this.pass(100)
  }

  connect(nodes: readonly SimulatedNode[] = this.nodes, more: Pick<ConnectOptions, 'logger'> = {}): Promise<Client> {
    const process = new SimulatedClient(`c${++this.#clients}`, this.network, this.random.fork(), 0)
    const options = { servers: nodes.map(({ id }) => id), reconnect: { initialMs: 20, maxMs: 100 } }
    return this.run(process.connect({ ...options, ...more }))
  }

  /** Begins an append of a message of this size. */
  async send(size: number): Promise<void> {
    const body = `message ${this.#appends++} `.padEnd(size, `${this.#appends}.`)
    const { offset } = await this.client.stream('s').append('t', body)
    this.confirmed[offset!] = body
  }

  /** Appends so many messages, each in an entry of its own. */
  async append(count: number, size = 3_000): Promise<void> {
    for (let i = 0; i < count; i++) await this.run(this.send(size))
  }

  /** Reads the whole stream from this node. Returns the offsets that were reported as gone. All others must be right. */
  async gapsAt(node: SimulatedNode): Promise<number[]> {
    const client = await this.connect([node])
    const [gaps, read]: [number[], number[]] = [[], []]
    const onGap = ({ offset, count }: { offset: number; count: number }) => {
      gaps.push(...Array.from({ length: count }, (_, i) => offset + i))
    }
    const readAll = async () => {
      for await (const { offset, body } of client.stream('s').read({ from: { offset: 0 }, follow: false, onGap })) {
        if (body !== this.confirmed[offset]) throw new Error(`${node.id} has another message at offset ${offset}`)
        read.push(offset)
      }
      await client.close()
    }
    await this.run(readAll())
    expect([...read, ...gaps].sort((a, b) => a - b)).toEqual([...this.confirmed.keys()])
    return gaps
  }
}

export function namesOn({ disk }: SimulatedNode): string[] {
  return disk.files.paths('/streams').map((path) => path.slice('/streams/'.length))
}

export function corruptPage({ disk }: SimulatedNode, { name }: StreamSegment, page: number): void {
  disk.files.contents(`/streams/${name}`)[page * PAGE_BYTES + 100]! ^= 1
}

/** Damages every copy of the message in the node's log. */
export function corruptInLog({ disk }: SimulatedNode, body: string): void {
  let copies = 0
  for (const path of disk.files.paths('/wal')) {
    const { buffer, byteOffset, length } = disk.files.contents(path)
    const bytes = Buffer.from(buffer, byteOffset, length)
    for (let at = bytes.indexOf(body); at >= 0; at = bytes.indexOf(body), copies++) bytes[at]! ^= 1
  }
  if (copies === 0) throw new Error('the log does not have the message')
}
