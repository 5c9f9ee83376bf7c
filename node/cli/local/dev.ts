/**
 * `meshmq dev`: runs a cluster on this machine for development. Each node is a separate `meshmq start` process, so it
 * can be killed, paused and inspected like a production node.
 *
 * A node that dies is reported but not restarted, so that users can observe the failover.
 */

import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { type Command, InvalidArgumentError } from 'commander'
import { counted } from '../../../wire/counted.ts'
import { MeshError } from '../../../wire/errors.ts'
import { adapters as builtInAdapters } from '../../adapters/list.ts'
import type { AdapterList } from '../../adapters/shared/adapter.ts'
import type { NodeStatus } from '../../admin/index.ts'
import { kebabCase } from '../../base/option-names.ts'
import { shellWord } from '../../base/shell-word.ts'
import { readTextFile } from '../../base/text-file.ts'
import { isOrigin } from '../../config/address.ts'
import { MEMBERS_MAX } from '../../config/cluster-size.ts'
import { type AdminCaller, fetchAdmin } from '../connect/admin-client.ts'
import { aborted, stopSignal } from '../connect/connect.ts'
import { outputFailed, printHint, printLine, printNote } from '../io/output.ts'
import { collectList, logLevelOption, parseInteger } from '../io/parse.ts'
import { type CertificateFiles, writeCertificates } from './cert.ts'
import { addDevConfigOptions, type DevConfigFlags, openDevConfig } from './dev-config.ts'
import { chooseAdapterPorts, DEFAULT_PORT, refuseUsedPorts } from './dev-ports.ts'
import { NodeProcess } from './node-process.ts'

interface DevCommandOptions extends DevConfigFlags {
  readonly tls?: boolean
  readonly logLevel: string
}

/** The validity of the development certificate, in days. Each start issues a new one. */
const CERTIFICATE_DAYS = 365
const READY_TIMEOUT_MS = 60_000
const READY_POLL_MS = 100

export function addDevCommand(program: Command, adapters: AdapterList = builtInAdapters): void {
  const parsePort = parseInteger(1, 65_536 - MEMBERS_MAX)
  const command = program
    .command('dev')
    .description('run a whole cluster on this machine, one process per node')
    .option('--nodes <n>', `how many nodes, at most ${MEMBERS_MAX}`, parseInteger(1, MEMBERS_MAX), 3)
    .option('--port <port>', 'port of the first node; the others follow', parsePort, DEFAULT_PORT)
  for (const [name, { clients, defaultPort, isDevDefault }] of Object.entries(adapters)) {
    const implied = isDevDefault ? ' (default without --port)' : ''
    command
      .option(`--${kebabCase(name)}`, `open ports for ${clients}, from ${defaultPort} up${implied}`)
      .option(`--${kebabCase(name)}-port <port>`, `like --${kebabCase(name)}, from this port up`, parsePort)
  }
  addDevConfigOptions(command)
  command
    .option('--data <dir>', 'where the nodes keep their data', path.join('data', 'dev'))
    .option(
      '--origin <origin>',
      'origin whose browser pages may connect, in addition to those of this machine; repeatable',
      collectOrigins,
    )
    .option('--tls', 'use TLS, with certificates generated in the --data directory')
    .addOption(logLevelOption('of the nodes').default('warn'))
    .addHelpText(
      'after',
      `
Examples:
  $ meshmq dev
  $ meshmq dev --nodes 5 --port 9001 --data /tmp/five
  $ meshmq dev --origin https://app.test
  $ meshmq dev --tls
  $ meshmq dev --issuer shop --config meshmq.json

Stored messages survive a restart with the same --data.`,
    )
    .action((options: DevCommandOptions) => runCluster(options, adapters))
}

function collectOrigins(text: string, previous?: readonly string[]): string[] {
  const origins = collectList(text, previous)
  const wrong = origins.find((origin) => !isOrigin(origin))
  if (wrong !== undefined) throw new InvalidArgumentError(`'${wrong}' is not an origin such as https://app.test`)
  return origins
}

async function runCluster(options: DevCommandOptions, adapters: AdapterList): Promise<void> {
  const { nodes, port, data } = options
  checkStoredSize(data, nodes)
  const stop = stopSignal()
  const urls = Array.from({ length: nodes }, (_, i) => `${options.tls ? 'wss' : 'ws'}://127.0.0.1:${port + i}`)
  await refuseUsedPorts(options)
  const adapterPorts = await chooseAdapterPorts(options, adapters)
  mkdirSync(data, { recursive: true })
  const certificate = options.tls ? await makeCertificate(data) : undefined
  using config = await openDevConfig(options, adapters, adapterPorts)
  const caller = { token: config.token, tls: certificate && { ca: readTextFile(certificate.ca) } }
  const secret = config.hasAccessKeySecret ? [] : ['--access-key-secret-file', accessKeySecretFile(data)]
  const cluster = urls.map((url, i) => `n${i + 1}=${url}`).join(',')
  const processes = urls.map((url, i) => {
    const id = `n${i + 1}`
    const location = ['--listen', new URL(url).host, '--data', path.join(data, id)]
    const origins = (options.origin ?? []).flatMap((origin) => ['--origin', origin])
    const tls = Object.entries(certificate ?? {}).flatMap(([part, file]) => [`--tls-${part}`, file])
    const listeners = [...adapterPorts].flatMap(([name, first]) => [`--${kebabCase(name)}`, `127.0.0.1:${first + i}`])
    // Programs that were written for Amazon ask for encryption, and must run unchanged in development.
    const sqs = adapterPorts.has('sqs') ? ['--sqs-encrypted-volumes'] : []
    const more = [...config.flags, ...origins, ...tls, ...secret, ...listeners, ...sqs, '--log-level', options.logLevel]
    return new NodeProcess(id, ['start', '--id', id, ...location, '--cluster', cluster, ...more])
  })
  printHint(`starting ${nodes === 1 ? 'one node' : `${nodes} nodes`}, data in ${data}`)
  try {
    await untilReady(processes, urls, data, stop, caller)
    if (stop.aborted) return
    const adapterLines = [...describeAdapters(adapters, adapterPorts, options), ...config.lines]
    await printSummary(processes, urls, { data, port, adapterLines }, certificate?.ca, caller)
    await warnOfBlockedPorts(urls)
    await untilStopped(processes, stop)
  } finally {
    const late = (await Promise.all(processes.map((node) => node.stop()))).filter((id) => id !== undefined)
    if (late.length > 0) printNote(`${late.join(', ')} did not stop in time and was killed`)
  }
}

/** Issues one certificate for all nodes, since they share this machine. Returns the file paths. */
async function makeCertificate(data: string): Promise<{ cert: string; key: string; ca: string }> {
  const folder = path.join(data, 'certs')
  const nodes = [{ name: 'dev', hosts: ['127.0.0.1', '::1', 'localhost'] }]
  const [{ cert, key }] = (await writeCertificates(folder, nodes, CERTIFICATE_DAYS)) as [CertificateFiles]
  return { cert, key, ca: path.join(folder, 'ca.pem') }
}

/** The first start creates the file, so that access keys stay valid as long as the data exists. */
function accessKeySecretFile(data: string): string {
  const file = path.join(data, 'access-key-secret')
  if (!existsSync(file)) writeFileSync(file, `${randomBytes(32).toString('hex')}\n`, { mode: 0o600, flush: true })
  return file
}

/** The membership is part of the stored state, so the number of nodes cannot change between starts. */
function checkStoredSize(data: string, nodes: number): void {
  let stored: string[]
  try {
    stored = readdirSync(data).filter((name) => /^n\d+$/.test(name))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return
    throw error
  }
  if (stored.length === 0 || stored.length === nodes) return
  const advice = `use --nodes ${stored.length} or another --data`
  throw new MeshError('Precondition', `${data} holds a cluster of ${counted(stored.length, 'node')}: ${advice}`)
}

/** Resolves when all nodes are ready. Rejects if a node exits first. */
async function untilReady(
  processes: readonly NodeProcess[],
  urls: readonly string[],
  data: string,
  stop: AbortSignal,
  caller: AdminCaller | undefined,
): Promise<void> {
  const deadline = AbortSignal.timeout(READY_TIMEOUT_MS)
  for (const url of urls) {
    for (;;) {
      if (stop.aborted) return
      const ended = processes.find((node) => node.exitReason !== undefined)
      if (ended !== undefined) throw new MeshError('Connection', `${ended.id} ${ended.exitReason} before it was ready`)
      const response = await fetchAdmin(url, '/readyz', caller)
      if (response?.ok) break
      await checkSameCluster(processes, urls, data, caller)
      if (deadline.aborted) {
        throw new MeshError('Timeout', `the node at ${url} was not ready after ${READY_TIMEOUT_MS / 1000} s`)
      }
      await new Promise((resolve) => setTimeout(resolve, READY_POLL_MS))
    }
  }
  // Also check that the nodes belong to one cluster. Nodes that each form their own cluster would all be ready too.
  await checkSameCluster(processes, urls, data, caller)
}

/** After a data directory was copied or moved, the nodes may belong to different clusters, which would never merge. */
async function checkSameCluster(
  processes: readonly NodeProcess[],
  urls: readonly string[],
  data: string,
  caller: AdminCaller | undefined,
): Promise<void> {
  const responses = await Promise.all(urls.map((url) => fetchAdmin(url, '/status?stateHash=0', caller)))
  // Compare the cluster ids only once all nodes respond, so that the error can name the cluster of each node.
  if (responses.some((response) => !response?.ok)) return
  const nodesOf = new Map<string, string[]>()
  responses.forEach((response, i) => {
    const { clusterId } = response!.value as NodeStatus
    if (clusterId !== undefined) nodesOf.getOrInsert(clusterId, []).push(processes[i]!.id)
  })
  if (nodesOf.size < 2) return
  const groups = [...nodesOf].map(([clusterId, ids]) => `${ids.join(' and ')} to ${clusterId}`).join(', ')
  const advice = 'move away the folders that do not belong there, or use another --data'
  throw new MeshError('Precondition', `${data} holds nodes of different clusters (${groups}): ${advice}`)
}

/** Browsers and `fetch` block the ports of some other protocols. Other clients can use them. */
async function warnOfBlockedPorts(urls: readonly string[]): Promise<void> {
  const isBlocked = await Promise.all(
    urls.map(async (url) => {
      try {
        await (await fetch(new URL('/livez', url.replace(/^ws/, 'http')))).arrayBuffer()
        return false
      } catch (error) {
        return ((error as Error).cause as Error | undefined)?.message === 'bad port'
      }
    }),
  )
  const ports = urls.filter((_, i) => isBlocked[i]).map((url) => new URL(url).port)
  if (ports.length === 0) return
  const which = ports.length === 1 ? `port ${ports[0]}` : `the ports ${ports.join(', ')}`
  printNote(`browsers and fetch() refuse ${which}: pages cannot connect there; choose another --port for them`)
}

/** Returns one line for each adapter: its addresses if it is open, and otherwise the flags that open it. */
function describeAdapters(
  adapters: AdapterList,
  firstPorts: ReadonlyMap<string, number>,
  { nodes, tls }: DevCommandOptions,
): string[] {
  return Object.entries(adapters).flatMap(([name, { clients, schemes, needs }]) => {
    const first = firstPorts.get(name)
    // A protocol's second port is of interest only beside its first.
    if (needs !== undefined && !firstPorts.has(needs)) return []
    if (first === undefined)
      return `${clients}: off; enable with --${kebabCase(name)} or --${kebabCase(name)}-port <port>`
    const ports = Array.from({ length: nodes }, (_, i) => first + i)
    return `${clients}: ${tls ? schemes.tls : schemes.plain}://127.0.0.1:${ports.join(', ')}`
  })
}

async function printSummary(
  processes: readonly NodeProcess[],
  urls: readonly string[],
  { adapterLines, data, port }: Pick<DevCommandOptions, 'data' | 'port'> & { readonly adapterLines: readonly string[] },
  ca: string | undefined,
  caller: AdminCaller | undefined,
): Promise<void> {
  const status = (await fetchAdmin(urls[0]!, '/status?stateHash=0', caller))?.value as NodeStatus | undefined
  // If npm started this process, `meshmq` is only on npm's PATH, and another terminal needs npx.
  const meshmq = process.env.npm_execpath === undefined ? 'meshmq' : 'npx meshmq'
  const trust = ca === undefined ? '' : ` --tls-ca ${shellWord(ca)}`
  const server = port === DEFAULT_PORT && ca === undefined ? '' : ` --server ${urls[0]}${trust}`
  const body = process.platform === 'win32' ? '"hello"' : "'hello'"
  const lines = processes.map(({ id, pid }, i) => {
    return `  ${id}  ${urls[i]}  pid ${pid}${status?.leader === id ? '  leader' : ''}`
  })
  await printLine(`
meshmq dev: ${urls.length === 1 ? 'one node is' : `${urls.length} nodes are`} ready, data in ${data}

${lines.join('\n')}

Dashboard: ${urls[0]!.replace(/^ws/, 'http')}
${adapterLines.join('\n')}

Try in another terminal:
  ${meshmq} sub ${shellWord('orders.*')} --queue billing${server}
  ${meshmq} pub orders.created ${body}${server}
  ${meshmq} cluster status${server}

Ctrl-C stops it.
`)
}

/** Resolves after Ctrl-C, or when standard output is closed. Rejects when no node is left. */
async function untilStopped(processes: readonly NodeProcess[], stop: AbortSignal): Promise<void> {
  let running = processes.length
  const reports = processes.map(async (node) => {
    const ending = await node.ended
    running -= 1
    if (stop.aborted) return
    await printLine(`meshmq dev: ${node.id} ${ending}; it is not restarted, ${running} of ${processes.length} go on`)
  })
  const allGone = Promise.all(reports).then(() => 'gone' as const)
  const outcome = await Promise.race([allGone, aborted(stop), aborted(outputFailed)])
  if (outcome === 'gone' && !stop.aborted) throw new MeshError('Connection', 'no node is left')
}
