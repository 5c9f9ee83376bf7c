/**
 * Measures `meshmq migrate` between a Redis and three nodes, in both directions: `npm run bench -- migrate`. It needs a
 * build, and the Redis of `node scripts/install-programs.js redis`. An argument chooses the loads whose names contain it.
 */
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { parseArgs, promisify } from 'node:util'
import { Queue } from 'bullmq'
import { Redis } from 'ioredis'
import { BenchCluster } from '../brokers/cluster.ts'
import { ServerProcess } from '../brokers/server-process.ts'
import { readBuild } from '../build.ts'
import { cpuSeconds } from '../stats/system.ts'

const REDIS = path.resolve(import.meta.dirname, '../../node_modules/.cache/redis-8.8.0/bin/redis-server')
const PRINT_USAGE = 'data:text/javascript,process.on("exit",()=>console.error(JSON.stringify(process.resourceUsage())))'
const BATCH = 1_000

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { jobs: { type: 'string', default: '500000' }, port: { type: 'string', default: '7600' } },
})
const [jobs, port] = [Number(values.jobs), Number(values.port)]
const redisPort = port + 9

const loads: Readonly<Record<string, (redis: Redis) => Promise<void>>> = {
  async [`${jobs} jobs of BullMQ`]() {
    const queue = new Queue('mails', { connection: { host: '127.0.0.1', port: redisPort } })
    for (let first = 0; first < jobs; first += BATCH) {
      const ids = Array.from({ length: Math.min(BATCH, jobs - first) }, (_, i) => first + i)
      const delayOf = (id: number) => (id % 5 === 0 ? 86_400_000 : 0)
      await queue.addBulk(ids.map((id) => ({ name: 'send', data: { to: `user-${id}` }, opts: { delay: delayOf(id) } })))
    }
    await queue.close()
  },
  // The large elements come last, when the copier's pages have grown to their full count.
  async 'one list of 500 MB'(redis) {
    for (let i = 0; i < 100; i++) await redis.rpush('large', ...Array(BATCH).fill(Buffer.alloc(1_000, i)))
    for (let i = 0; i < 400; i++) await redis.rpush('large', Buffer.alloc(1_000_000, i))
  },
}

/** Runs the command, and returns its figures as cells of the table. */
async function migrate({ pids }: BenchCluster, ...args: string[]): Promise<string> {
  const [startMs, nodesBefore] = [performance.now(), cpuSeconds(pids)]
  const command = ['--import', PRINT_USAGE, readBuild().program, 'migrate', ...args]
  const { stderr } = await promisify(execFile)(process.execPath, command)
  const { maxRSS, userCPUTime, systemCPUTime }: NodeJS.ResourceUsage = JSON.parse(stderr.trimEnd().split('\n').at(-1)!)
  const seconds = [
    (performance.now() - startMs) / 1e3,
    (userCPUTime + systemCPUTime) / 1e6,
    cpuSeconds(pids) - nodesBefore,
  ]
  return [...seconds.map((each) => each.toFixed(1)), Math.round((1024 * maxRSS) / 1e6)].join(' | ')
}

async function measure(name: string, fill: (redis: Redis) => Promise<void>): Promise<void> {
  const directory = mkdtempSync(path.join(tmpdir(), 'meshmq-migrate-'))
  const settings = ['--bind', '127.0.0.1', '--port', `${redisPort}`, '--dir', directory, '--save', '']
  const server = new ServerProcess('Redis', [REDIS, ...settings], path.join(directory, 'redis.log'))
  const old = `redis://127.0.0.1:${redisPort}`
  const redis = new Redis(old).on('error', () => {})
  let cluster: BenchCluster | undefined
  try {
    await server.ready(() => redis.ping())
    await fill(redis)
    cluster = await BenchCluster.start({
      build: undefined,
      directory,
      on: 'leader',
      port,
      profile: [],
      protocol: 'redis',
    })
    const mesh = `redis://${cluster.protocolServers[await cluster.leader()]}`
    console.log(`| ${name} | into meshmq | ${await migrate(cluster, old, mesh)} |`)
    await redis.flushall()
    console.log(`| ${name} | back | ${await migrate(cluster, mesh, old)} |`)
  } finally {
    redis.disconnect()
    await Promise.all([server.stop(), cluster?.stop()])
    rmSync(directory, { recursive: true, force: true })
  }
}

console.log(
  "| Data | Direction | Seconds | CPU, copier | CPU, nodes | Copier's memory, MB |\n|---|---|--:|--:|--:|--:|",
)
for (const [name, fill] of Object.entries(loads)) if (name.includes(positionals[0] ?? '')) await measure(name, fill)
