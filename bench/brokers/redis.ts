/** An installed Redis: a master with two replicas. A queue is a consumer group of a stream. */
import { mkdirSync, rmSync } from 'node:fs'
import path from 'node:path'
import { Redis } from 'ioredis'
import type { BenchOptions } from '../options.ts'
import { type Broker, topicOf, whenReady } from './broker.ts'
import { ServerProcess } from './server-process.ts'

const NODES = [0, 1, 2]
const POLL_MS = 50

const meanings = {
  always: 'the master has synced the message, and two replicas have received it',
  everysec: 'the master has the message in its memory; it syncs every second, and does not wait for the replicas',
}
type Sync = keyof typeof meanings

export async function startRedis(options: BenchOptions, program: string, sync: Sync): Promise<Broker> {
  const directory = path.join(options.directory, 'redis')
  rmSync(directory, { recursive: true, force: true })
  const nodes = NODES.map((i) => {
    const data = path.join(directory, `n${i}`)
    mkdirSync(data, { recursive: true })
    const settings: Record<string, string> = {
      port: `${options.port + i}`,
      bind: '127.0.0.1',
      dir: data,
      appendonly: 'yes',
      appendfsync: sync,
      save: '',
      'auto-aof-rewrite-percentage': '0',
      'repl-diskless-sync-delay': '0',
      // By default, the master disconnects a replica that is 256 MB behind.
      'client-output-buffer-limit': 'replica 0 0 0',
    }
    const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value])
    if (i > 0) args.push('--replicaof', '127.0.0.1', `${options.port}`)
    return new ServerProcess(`Redis node ${i + 1}`, [program, ...args], `${data}.log`)
  })
  return whenReady(new RedisBroker(options, directory, nodes, meanings[sync]))
}

class RedisBroker implements Broker {
  version = ''
  readonly reorders = true
  readonly confirms: string
  readonly urls: readonly string[]
  readonly directory: string
  readonly #nodes: readonly ServerProcess[]
  readonly #master: Redis

  constructor(options: BenchOptions, directory: string, nodes: readonly ServerProcess[], confirms: string) {
    this.confirms = confirms
    this.directory = directory
    this.#nodes = nodes
    this.urls = NODES.map((i) => `redis://127.0.0.1:${options.port + i}`)
    this.#master = new Redis(this.urls[0]!, { lazyConnect: true, retryStrategy: () => POLL_MS })
    // Before the server listens, each attempt to connect is reported here as well.
    this.#master.on('error', () => {})
  }

  get pids(): number[] {
    return this.#nodes.map(({ pid }) => pid)
  }

  async ready(): Promise<void> {
    const [master] = this.#nodes
    await master!.ready(() => this.#master.ping())
    await master!.ready(async () => {
      const replication = await this.#master.info('replication')
      if (replication.match(/state=online/g)?.length !== NODES.length - 1) throw new Error(replication)
    })
    this.version = /redis_version:(\S+)/.exec(await this.#master.info('server'))?.[1] ?? ''
  }

  /** The first message creates the stream, and the first consumer its group. */
  async declare(): Promise<void> {}

  /** Only the master accepts writes. */
  async clientUrl(): Promise<string> {
    return this.urls[0]!
  }

  async messagesIn(queue: string): Promise<number> {
    const stream = topicOf(queue)
    const groups = (await this.#master.xinfo('GROUPS', stream)) as unknown[][]
    const group = groups.map(fieldsOf).find(({ name }) => name === queue)
    return group === undefined ? this.#master.xlen(stream) : Number(group.pending) + Number(group.lag)
  }

  async delete([queue]: readonly string[]): Promise<void> {
    await this.#master.del(topicOf(queue!))
  }

  async stop(): Promise<void> {
    this.#master.disconnect()
    await Promise.all(this.#nodes.map((node) => node.stop()))
  }
}

/** Redis replies with a flat list of alternating names and values. */
function fieldsOf(list: readonly unknown[]): Record<string, unknown> {
  return Object.fromEntries(list.flatMap((name, i) => (i % 2 === 0 ? [[name, list[i + 1]]] : [])))
}
