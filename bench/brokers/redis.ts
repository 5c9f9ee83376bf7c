/** An installed Redis: a master, with the other nodes as its replicas. */
import { mkdirSync, rmSync } from 'node:fs'
import path from 'node:path'
import type { BenchOptions } from '../options.ts'
import { type Broker, nodeNumbers, whenReady } from './broker.ts'
import { RedisProtocolBroker } from './redis-protocol.ts'
import { ServerProcess } from './server-process.ts'

const meanings = {
  always: 'the master has synced the message, and two replicas have received it',
  everysec: 'the master has the message in its memory; it syncs every second, and does not wait for the replicas',
}
type Sync = keyof typeof meanings

export async function startRedis(options: BenchOptions, program: string, sync: Sync): Promise<Broker> {
  const directory = path.join(options.directory, 'redis')
  rmSync(directory, { recursive: true, force: true })
  const nodes = nodeNumbers(options).map((i) => {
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

class RedisBroker extends RedisProtocolBroker {
  version = ''
  readonly confirms: string
  readonly urls: readonly string[]
  readonly directory: string
  readonly #nodes: readonly ServerProcess[]

  constructor(options: BenchOptions, directory: string, nodes: readonly ServerProcess[], confirms: string) {
    super(`redis://127.0.0.1:${options.port}`)
    this.confirms = confirms
    this.directory = directory
    this.#nodes = nodes
    this.urls = nodes.map((_, i) => `redis://127.0.0.1:${options.port + i}`)
  }

  get pids(): number[] {
    return this.#nodes.map(({ pid }) => pid)
  }

  async ready(): Promise<void> {
    const [master] = this.#nodes
    await master!.ready(() => this.client.ping())
    await master!.ready(async () => {
      const replication = await this.client.info('replication')
      if ((replication.match(/state=online/g) ?? []).length !== this.urls.length - 1) throw new Error(replication)
    })
    this.version = /redis_version:(\S+)/.exec(await this.client.info('server'))?.[1] ?? ''
  }

  protected stopNodes(): Promise<unknown> {
    return Promise.all(this.#nodes.map((node) => node.stop()))
  }
}
