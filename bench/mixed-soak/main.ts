/**
 * Runs all protocols, requests and pages against three nodes for hours: `npm run bench -- mixed-soak`. Two nodes are
 * restarted in turn, and the first one never, so that its leaks add up. Exits with 1 if a figure grows.
 */
import { randomUUID } from 'node:crypto'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { BenchCluster, nodeId } from '../brokers/cluster.ts'
import { loadSdk } from '../clients/meshmq.ts'
import { startProvider } from '../customers/provider.ts'
import { integer } from '../option-values.ts'
import { formatFigure, sleep, tableLine } from '../stats/figures.ts'
import { bytesIn, describeMachine, requireRealDisk } from '../stats/system.ts'
import { trendOf } from '../stats/trend.ts'
import { fillKeyHistory, type Protocol, prepare, type Site, type Visit, visits } from './visits.ts'

const MIB = 1024 * 1024
/** At this load, the default limits of the log and the journal would take longer than the run to fill. */
const SMALL_FILES = { segmentBytes: 2 * MIB, checkpointBytes: 8 * MIB, journalBytesMax: 4 * MIB }
const PROTOCOLS: readonly Protocol[] = ['main', 'amqp', 'kafka', 'sqs', 'redis']
const NODES = 3
const VISIT_MS_MAX = 60_000
const RESTART_MINUTES = 10
/** Visits fail when their node is restarted. */
const FAILED_SHARE_MAX = 0.02

const text = (byDefault: string) => ({ type: 'string', default: byDefault }) as const
const { values: flags } = parseArgs({ options: { minutes: text('120'), port: text('7400'), dir: text('data') } })
const [minutes, port] = [integer('minutes', flags.minutes), integer('port', flags.port)]
const portOf = (protocol: Protocol, node: number) => port + NODES * PROTOCOLS.indexOf(protocol) + node

requireRealDisk(flags.dir)
const directory = mkdtempSync(path.resolve(flags.dir, 'bench-mixed-soak-'))
const [provider, token, config] = [await startProvider(), randomUUID(), path.join(directory, 'config.json')]
const secrets = { tokens: [token], secret: randomUUID(), accessKeySecret: randomUUID() }
const options = { ...SMALL_FILES, ...secrets, issuers: provider.issuers }
writeFileSync(config, JSON.stringify(options))
const cluster = await BenchCluster.start({
  directory,
  port,
  build: undefined,
  on: 'leader',
  profile: [],
  reportsHeap: true,
  flags: ['--config', config],
  flagsOf: (node) => PROTOCOLS.slice(2).map((protocol) => `--${protocol}=127.0.0.1:${portOf(protocol, node)}`),
})
const counts = Object.fromEntries(Object.keys(visits).map((name) => [name, { done: 0, failed: 0 }]))
const series: Record<string, number[]> = { 'live heap, MB': [], 'buffers, MB': [], descriptors: [], 'disk, MB': [] }

try {
  console.log(describeMachine())
  const service = await (await loadSdk()).connect({ servers: [...cluster.urls], token, logger: false })
  const credentials = await prepare(service)
  const anyPortOf = (protocol: Protocol) => portOf(protocol, Math.floor(NODES * Math.random()))
  const site = { service, provider, token, credentials, portOf: anyPortOf }
  await fillKeyHistory(site)
  for (const [name, [visit, pauseMs]] of Object.entries(visits)) void repeat(name, visit, site, pauseMs)
  await watch()
  judge()
} finally {
  await cluster.stop()
}
if (!process.exitCode) rmSync(directory, { recursive: true, force: true })
else console.log(`The nodes' data and logs are in ${directory}`)
// The clients would try to reconnect forever.
process.exit()

async function repeat(name: string, visit: Visit, site: Site, pauseMs: number): Promise<void> {
  for (; ; await sleep(pauseMs)) {
    const opened = new AsyncDisposableStack()
    try {
      await inTime(visit(site, opened))
      counts[name]!.done++
    } catch (error) {
      counts[name]!.failed++
      console.error(`${new Date().toISOString()} ${name}: ${error}`)
    }
    await inTime(opened.disposeAsync()).catch(() => {})
  }
}

function inTime<T>(work: Promise<T>): Promise<T> {
  const { promise, reject } = Promise.withResolvers<never>()
  const timer = setTimeout(() => reject(new Error(`no result in ${VISIT_MS_MAX} ms`)), VISIT_MS_MAX)
  return Promise.race([work, promise]).finally(() => clearTimeout(timer))
}

/** Prints the figures of the first node each minute, and restarts the others. */
async function watch(): Promise<void> {
  const header = ['minute', ...Object.keys(series), ...Object.keys(visits)]
  process.stdout.write([header, header.map(() => '---')].map(tableLine).join(''))
  const startMs = performance.now()
  for (let minute = 1; minute <= minutes; minute++) {
    await sleep(startMs + 60_000 * minute - performance.now())
    if (cluster.pids.length < NODES) throw new Error(`a node has ended: see ${cluster.directory}`)
    const { heapUsed, arrayBuffers } = await inTime(cluster.liveMemory(0))
    const figures = [
      heapUsed / 1e6,
      arrayBuffers / 1e6,
      readdirSync(`/proc/${cluster.pid(0)}/fd`).length,
      (await bytesIn(path.join(cluster.directory, nodeId(0)))) / 1e6,
    ]
    for (const [i, values] of Object.values(series).entries()) values.push(figures[i]!)
    const visited = Object.values(counts).map(({ done }) => `${done}`)
    process.stdout.write(tableLine([`${minute}`, ...figures.map((each) => formatFigure(each)), ...visited]))
    if (minute % RESTART_MINUTES === 0 && minute < minutes) await restart(minute / RESTART_MINUTES)
  }
}

/** Each of the two nodes is killed and stopped gracefully in turn. */
async function restart(number: number): Promise<void> {
  const node = 1 + (number % 2)
  await inTime(cluster.kill(node, number % 4 < 2 ? 'SIGKILL' : 'SIGTERM'))
  cluster.startNode(node)
  await cluster.ready()
}

function judge(): void {
  for (const [name, values] of Object.entries(series)) {
    const trend = trendOf(values)
    if (trend?.grows) process.exitCode = 1
    const verdict = trend && `${trend.grows ? 'GROWS' : 'flat'}, by ${formatFigure(trend.growth)} in the second half`
    console.log(`${name}: ${verdict ?? 'too few samples'}`)
  }
  for (const [name, { done, failed }] of Object.entries(counts)) {
    if (done === 0 || failed > FAILED_SHARE_MAX * done) process.exitCode = 1
    console.log(`${name}: ${done} visits, and ${failed} that failed`)
  }
}
