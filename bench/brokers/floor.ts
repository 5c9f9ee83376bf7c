/** The floor for bytes as a broker: three processes that only replicate and sync messages. Nothing can consume them. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'
import type { WsReplicaOptions } from '../floor/ws-replica.ts'
import { type Broker, whenReady } from './broker.ts'

const source = fileURLToPath(new URL('../floor/ws-replica.ts', import.meta.url))
const require = createRequire(import.meta.url)

export function startFloor(options: { readonly directory: string }): Promise<Broker> {
  return whenReady(new FloorBroker(path.join(options.directory, 'floor')))
}

class FloorBroker implements Broker {
  readonly version = `on ws ${require('ws/package.json').version}`
  readonly confirms = 'a majority has synced the message'
  readonly urls: string[] = []
  readonly directory: string
  readonly #replicas: ChildProcess[] = []

  constructor(directory: string) {
    this.directory = directory
  }

  get pids(): number[] {
    return this.#replicas.map(({ pid }) => pid!)
  }

  async ready(): Promise<void> {
    rmSync(this.directory, { recursive: true, force: true })
    // Compiled beforehand, as meshmq is: Node's type stripper would add its memory to each process.
    const program = path.join(this.directory, 'replica.cjs')
    const ws = require.resolve('ws')
    buildSync({
      entryPoints: [source],
      outfile: program,
      bundle: true,
      platform: 'node',
      alias: { ws },
      external: [ws],
    })
    const port = await this.#start(program, undefined)
    await Promise.all([this.#start(program, port), this.#start(program, port)])
    this.urls.push(`floor://127.0.0.1:${port}`)
  }

  /** The log is the only queue. */
  async declare(): Promise<void> {}

  async clientUrl(): Promise<string> {
    return this.urls[0]!
  }

  /** The messages that a majority has synced since the start. */
  async messagesIn(): Promise<number> {
    for (const replica of this.#replicas) replica.send('synced')
    const counts = await Promise.all(this.#replicas.map(numberFrom))
    return counts.sort((a, b) => b - a)[1]!
  }

  async delete(): Promise<void> {}

  async stop(): Promise<void> {
    await Promise.all(this.#replicas.map((replica) => replica.kill() && once(replica, 'exit')))
  }

  /** Resolves with the leader's port when the replica is ready. */
  #start(program: string, leader: number | undefined): Promise<number> {
    const directory = path.join(this.directory, `n${this.#replicas.length + 1}`)
    mkdirSync(directory)
    const replica = fork(program, [JSON.stringify({ directory, leader } satisfies WsReplicaOptions)], { execArgv: [] })
    this.#replicas.push(replica)
    return numberFrom(replica)
  }
}

function numberFrom(replica: ChildProcess): Promise<number> {
  return new Promise((resolve, reject) => {
    const fail = () => reject(new Error('a process of the floor has exited'))
    replica.once('message', resolve).once('exit', fail).once('error', fail)
  })
}
