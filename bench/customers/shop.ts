/** Three nodes, a service that publishes, and customers who are the holders of one trust rule. */
import { type ChildProcess, fork } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { Client } from '../../client/index.ts'
import { BenchCluster, type ClusterOptions } from '../brokers/cluster.ts'
import { readBuild } from '../build.ts'
import { sleep } from '../stats/figures.ts'
import type { Activity, PagesCall } from './pages.ts'
import type { Provider } from './provider.ts'

const CUSTOMERS_PER_PROCESS = 5_000
const NOTICES_IN_FLIGHT = 1_000
const POLL_MS = 20
const PRICE = new Uint8Array(128)
const DELIVERY_MS_MAX = 120_000

const { connect } = (await import(readBuild().sdk)) as typeof import('../../client/index.ts')

export class Shop {
  readonly cluster: BenchCluster
  readonly #service: Client
  readonly #token: string
  readonly #pages: ChildProcess[] = []
  readonly #subjects: string[] = []
  /** The keys of the stream of notices that no customer has got yet. Undefined without that stream. */
  #freeKeys: string[] | undefined
  #sent = 0

  static async start(
    provider: Provider,
    options: Pick<ClusterOptions, 'directory' | 'port' | 'profile'>,
  ): Promise<Shop> {
    const [config, token] = [path.join(options.directory, 'config.json'), randomUUID()]
    mkdirSync(options.directory, { recursive: true })
    writeFileSync(config, JSON.stringify({ issuers: provider.issuers, tokens: [token], secret: randomUUID() }))
    const cluster = await BenchCluster.start({
      ...options,
      on: 'leader',
      reportsHeap: true,
      flags: ['--config', config],
    } as ClusterOptions)
    const shop = new Shop(
      cluster,
      await connect({ servers: [...cluster.urls], token, logger: false, publishTimeoutMs: DELIVERY_MS_MAX }),
      token,
    )
    await shop.#service.admin.setUser('customer', {
      trust: { 'shop:aud=web': true },
      rights: { subscribe: ['inbox.{{sub}}.#'], read: ['#key:notices/{{sub}}.#', 'prices'] },
      quotas: {
        messagesPerSecond: 20,
        bytesPerSecond: 65_536,
        connectionsPerIdentity: 10,
        privateQueuesPerIdentity: 20,
      },
    })
    return shop
  }

  private constructor(cluster: BenchCluster, service: Client, token: string) {
    this.cluster = cluster
    this.#service = service
    this.#token = token
  }

  /** Creates the stream of notices, with one notice for each key. Customers who are added later get one of these keys. */
  async addKeys(count: number): Promise<void> {
    const stream = this.#service.stream('notices')
    await stream.declare({ bind: ['inbox.#'], retention: 'forever', keys: true, maxKeys: count })
    this.#freeKeys = Array.from({ length: count }, () => randomUUID())
    for (let at = 0; at < count; at += NOTICES_IN_FLIGHT) {
      const keys = this.#freeKeys.slice(at, at + NOTICES_IN_FLIGHT)
      await Promise.all(keys.map((key) => stream.append('welcome', 'old', { key })))
    }
  }

  /** Creates a stream that all customers may read. */
  async addPrices(): Promise<void> {
    await this.#service.stream('prices').declare({ retention: 'forever' })
  }

  async removeRateQuotas(): Promise<void> {
    await this.#service.admin.setUser('customer', { quotas: { messagesPerSecond: null, bytesPerSecond: null } })
  }

  /** Appends one message that all customers read. */
  announce(): Promise<unknown> {
    this.#sent += this.#subjects.length
    return this.#service.stream('prices').append('price', PRICE)
  }

  /** Resolves when all these customers have logged in and begun their activity. */
  async addCustomers(provider: Provider, count: number, activity: Activity = 'subscribe'): Promise<void> {
    for (let left = count; left > 0; left -= CUSTOMERS_PER_PROCESS) {
      const subjects = Array.from(
        { length: Math.min(left, CUSTOMERS_PER_PROCESS) },
        () => this.#freeKeys?.pop() ?? randomUUID(),
      )
      const customers = await Promise.all(
        subjects.map(async (subject) => ({ subject, token: await provider.tokenOf(subject) })),
      )
      const pages = fork(new URL('pages.ts', import.meta.url))
      this.#pages.push(pages)
      this.#subjects.push(...subjects)
      await once(pages, 'message')
      await ask(pages, { servers: this.cluster.urls, customers, activity })
    }
  }

  /** Sends a message to the customer with this number, or else to the customers in turn. */
  notify(customer = this.#sent): Promise<unknown> {
    const subject = this.#subjects[customer % this.#subjects.length]
    return this.#service.publish(`inbox.${subject}.news`, this.#sent++, this.#freeKeys && { key: subject })
  }

  /** Resolves when every message so far has reached its customer. */
  async delivered(): Promise<void> {
    for (const untilMs = performance.now() + DELIVERY_MS_MAX; ; await sleep(POLL_MS)) {
      const counts = await Promise.all(this.#pages.map((pages) => ask(pages, {})))
      const missing = counts.reduce((left, count) => left - count, this.#sent)
      if (missing === 0) return
      if (performance.now() > untilMs) throw new Error(`${missing} messages have not reached their customers`)
    }
  }

  /** The live heap of the three nodes together, after a garbage collection. */
  async heapBytes(): Promise<number> {
    let bytes = 0
    for (const i of this.cluster.urls.keys()) bytes += (await this.cluster.liveMemory(i)).heapUsed
    return bytes
  }

  async killLeader(): Promise<void> {
    const headers = { authorization: `Bearer ${this.#token}` }
    for (const [i, url] of this.cluster.urls.entries()) {
      const response = await fetch(new URL('/status?stateHash=0', url.replace(/^ws/, 'http')), { headers })
      if (((await response.json()) as { role: string }).role === 'leader') return await this.cluster.kill(i)
    }
    throw new Error('the cluster has no leader')
  }

  async stop(): Promise<void> {
    for (const pages of this.#pages) pages.kill('SIGKILL')
    await this.#service.close({ timeoutMs: 1 }).catch(() => {})
    await this.cluster.stop()
  }
}

function ask(pages: ChildProcess, call: PagesCall): Promise<number> {
  return new Promise((resolve, reject) => {
    const ended = (code: number | null) => reject(new Error(`a process of customers has ended with ${code}`))
    pages.once('exit', ended).once('message', (count: number) => {
      pages.off('exit', ended)
      resolve(count)
    })
    pages.send(call)
  })
}
