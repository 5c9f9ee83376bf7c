/**
 * `meshmq dev`: runs a cluster of real processes on this machine, to try things out. Each node is a `meshmq start` of
 * its own, so that it can be killed, paused and looked at like one in production.
 *
 * A node that dies is reported and not restarted: to see that is the point of trying it.
 */
import { mkdirSync, readdirSync } from 'node:fs'
import path from 'node:path'
import { type Command, InvalidArgumentError } from 'commander'
import { MeshError } from '../../../wire/errors.ts'
import type { NodeStatus } from '../../admin/index.ts'
import { isOrigin } from '../../config/address.ts'
import { MEMBERS_MAX } from '../../config/cluster-size.ts'
import { type AdminCaller, fetchAdmin } from '../connect/admin-client.ts'
import { aborted, stopSignal } from '../connect/connect.ts'
import { outputFailed, printHint, printLine, printNote } from '../io/output.ts'
import { collectList, logLevelOption, parseInteger } from '../io/parse.ts'
import { readTextFile } from '../io/text-file.ts'
import { type CertificateFiles, writeCertificates } from './cert.ts'
import { chooseAmqpPort, DEFAULT_PORT, refuseUsedPorts } from './dev-ports.ts'
import { NodeProcess } from './node-process.ts'

interface DevCommandOptions {
  readonly nodes: number
  readonly port: number
  readonly amqpPort?: number
  readonly data: string
  readonly origin?: readonly string[]
  readonly tls?: boolean
  readonly logLevel: string
}

/** Each start makes a new certificate. */
const CERTIFICATE_DAYS = 365
const READY_TIMEOUT_MS = 60_000
const READY_POLL_MS = 100

export function addDevCommand(program: Command): void {
  program
    .command('dev')
    .description('run a whole cluster on this machine, one process per node')
    .option('--nodes <n>', `how many nodes, at most ${MEMBERS_MAX}`, parseInteger(1, MEMBERS_MAX), 3)
    .option(
      '--port <port>',
      'port of the first node; the others follow',
      parseInteger(1, 65_536 - MEMBERS_MAX),
      DEFAULT_PORT,
    )
    .option(
      '--amqp-port <port>',
      "port of the first node for RabbitMQ's clients; the others follow (default: 5672 without --port)",
      parseInteger(1, 65_536 - MEMBERS_MAX),
    )
    .option('--data <dir>', 'where the nodes keep their data', path.join('data', 'dev'))
    .option(
      '--origin <origin>',
      'origin whose browser pages may connect, beside those of this machine; repeatable',
      collectOrigins,
    )
    .option('--tls', 'use TLS, with certificates that are made in the folder of --data')
    .addOption(logLevelOption('of the nodes').default('warn'))
    .addHelpText(
      'after',
      `
Examples:
  $ meshmq dev
  $ meshmq dev --nodes 5 --port 9001 --data /tmp/five
  $ meshmq dev --origin https://app.test
  $ meshmq dev --tls

Stored messages survive: the next dev with the same --data goes on with them.`,
    )
    .action(runCluster)
}

function collectOrigins(text: string, previous?: readonly string[]): string[] {
  const origins = collectList(text, previous)
  const wrong = origins.find((origin) => !isOrigin(origin))
  if (wrong !== undefined) throw new InvalidArgumentError(`'${wrong}' is not an origin such as https://app.test`)
  return origins
}

async function runCluster(options: DevCommandOptions): Promise<void> {
  const { nodes, port, data } = options
  refuseOtherSize(data, nodes)
  const stop = stopSignal()
  const urls = Array.from({ length: nodes }, (_, i) => `${options.tls ? 'wss' : 'ws'}://127.0.0.1:${port + i}`)
  await refuseUsedPorts(options)
  const amqpPort = await chooseAmqpPort(options)
  mkdirSync(data, { recursive: true })
  const certificate = options.tls ? await makeCertificate(data) : undefined
  const caller = certificate && { tls: { ca: readTextFile(certificate.ca) } }
  const cluster = urls.map((url, i) => `n${i + 1}=${url}`).join(',')
  const processes = urls.map((url, i) => {
    const id = `n${i + 1}`
    const place = ['--listen', new URL(url).host, '--data', path.join(data, id)]
    const origins = (options.origin ?? []).flatMap((origin) => ['--origin', origin])
    const tls = Object.entries(certificate ?? {}).flatMap(([part, file]) => [`--tls-${part}`, file])
    const amqp = amqpPort === undefined ? [] : ['--amqp', `127.0.0.1:${amqpPort + i}`]
    const more = [...origins, ...tls, ...amqp, '--log-level', options.logLevel]
    return new NodeProcess(id, ['start', '--id', id, ...place, '--cluster', cluster, ...more])
  })
  printHint(`starting ${nodes === 1 ? 'one node' : `${nodes} nodes`}, data in ${data}`)
  try {
    await untilReady(processes, urls, data, stop, caller)
    if (stop.aborted) return
    await printSummary(processes, urls, { ...options, amqpPort }, certificate?.ca, caller)
    await warnOfBlockedPorts(urls)
    await untilStopped(processes, stop)
  } finally {
    const late = (await Promise.all(processes.map((node) => node.stop()))).filter((id) => id !== undefined)
    if (late.length > 0) printNote(`${late.join(', ')} did not stop in time and was killed`)
  }
}

/** Makes one certificate for all nodes, since they share this machine. Returns the files. */
async function makeCertificate(data: string): Promise<{ cert: string; key: string; ca: string }> {
  const folder = path.join(data, 'certs')
  const nodes = [{ name: 'dev', hosts: ['127.0.0.1', '::1', 'localhost'] }]
  const [{ cert, key }] = (await writeCertificates(folder, nodes, CERTIFICATE_DAYS)) as [CertificateFiles]
  return { cert, key, ca: path.join(folder, 'ca.pem') }
}

/** The members are part of the stored state, so a directory of three nodes cannot become one of five by itself. */
function refuseOtherSize(data: string, nodes: number): void {
  let stored: string[]
  try {
    stored = readdirSync(data).filter((name) => /^n\d+$/.test(name))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return
    throw error
  }
  if (stored.length === 0 || stored.length === nodes) return
  const advice = `use --nodes ${stored.length} or another --data`
  throw new MeshError('Precondition', `${data} holds a cluster of ${stored.length} nodes: ${advice}`)
}

/** Resolves when all nodes are ready. Rejects when a node ends before that. */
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
      const ended = processes.find((node) => node.ending !== undefined)
      if (ended !== undefined) throw new MeshError('Connection', `${ended.id} ${ended.ending} before it was ready`)
      const answer = await fetchAdmin(url, '/readyz', caller)
      if (answer?.ok) break
      await refuseStrangers(processes, urls, data, caller)
      if (deadline.aborted) {
        throw new MeshError('Timeout', `the node at ${url} was not ready after ${READY_TIMEOUT_MS / 1000} s`)
      }
      await new Promise((resolve) => setTimeout(resolve, READY_POLL_MS))
    }
  }
  // If each node has a cluster of its own, all of them are ready too.
  await refuseStrangers(processes, urls, data, caller)
}

/**
 * Refuses nodes of two clusters, because they never become one cluster. A folder holds such nodes when somebody has
 * copied or moved the data of a node.
 */
async function refuseStrangers(
  processes: readonly NodeProcess[],
  urls: readonly string[],
  data: string,
  caller: AdminCaller | undefined,
): Promise<void> {
  const answers = await Promise.all(urls.map((url) => fetchAdmin(url, '/status?stateHash=0', caller)))
  // The error names all nodes, so this waits until all of them answer.
  if (answers.some((answer) => !answer?.ok)) return
  const nodesOf = new Map<string, string[]>()
  answers.forEach((answer, i) => {
    const { clusterId } = answer!.value as NodeStatus
    if (clusterId !== undefined) nodesOf.set(clusterId, [...(nodesOf.get(clusterId) ?? []), processes[i]!.id])
  })
  if (nodesOf.size < 2) return
  const groups = [...nodesOf].map(([clusterId, ids]) => `${ids.join(' and ')} to ${clusterId}`).join(', ')
  const advice = 'move away the folders that do not belong there, or use another --data'
  throw new MeshError('Precondition', `${data} holds nodes of different clusters (${groups}): ${advice}`)
}

/**
 * Warns of ports that browsers and `fetch` refuse because other protocols are common there. Nothing else is wrong with
 * such a port.
 */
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

async function printSummary(
  processes: readonly NodeProcess[],
  urls: readonly string[],
  { amqpPort, data, port }: Pick<DevCommandOptions, 'data' | 'port'> & { readonly amqpPort: number | undefined },
  ca: string | undefined,
  caller: AdminCaller | undefined,
): Promise<void> {
  const status = (await fetchAdmin(urls[0]!, '/status?stateHash=0', caller))?.value as NodeStatus | undefined
  // If npm has started this process, only npm knows the command `meshmq`, and the shell of another terminal does not.
  const meshmq = process.env.npm_execpath === undefined ? 'meshmq' : 'npx meshmq'
  const trust = ca === undefined ? '' : ` --tls-ca ${ca}`
  const server = port === DEFAULT_PORT && ca === undefined ? '' : ` --server ${urls[0]}${trust}`
  const lines = processes.map(({ id, pid }, i) => {
    return `  ${id}  ${urls[i]}  pid ${pid}${status?.leader === id ? '  leader' : ''}`
  })
  const scheme = ca === undefined ? 'amqp' : 'amqps'
  const ports = urls.map((_, i) => (amqpPort ?? 0) + i).join(', ')
  const amqp = amqpPort === undefined ? '' : `\nRabbitMQ's clients: ${scheme}://127.0.0.1:${ports}`
  await printLine(`
meshmq dev: ${urls.length === 1 ? 'one node is' : `${urls.length} nodes are`} ready, data in ${data}

${lines.join('\n')}

Dashboard: ${urls[0]!.replace(/^ws/, 'http')}${amqp}

Try in another terminal:
  ${meshmq} sub 'orders.*' --queue billing${server}
  ${meshmq} pub orders.created 'hello'${server}
  ${meshmq} cluster status${server}

Ctrl-C stops it.
`)
}

/** Resolves after Ctrl-C, or when nobody reads the output. Rejects when no node is left. */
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
