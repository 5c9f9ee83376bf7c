/** `listeners`: one sender reaches many connections, through broadcasts, queues and a stream. */
import path from 'node:path'
import { refuseUsedPorts } from '../../node/cli/local/dev-ports.ts'
import { ServerProcess } from '../brokers/server-process.ts'
import type { BenchOptions } from '../options.ts'
import { type Load, measurePhase, type Phase, type ProtocolWorkload } from '../protocols/rounds.ts'
import { type Server, startPeer } from '../protocols/servers.ts'
import { RoleProcess } from '../roles/role-process.ts'
import type { ListenersParams, Step, StepFigures } from './role.ts'

type Audience = Pick<ListenersParams, 'path' | 'receivers' | 'hasOwnTopics'> & {
  readonly name: string
  /** The messages a second for each receiver, in each phase. */
  readonly paces: readonly (number | typeof FULL_RATE)[]
}

const FULL_RATE = undefined
const SOCKET_IO = 'socket.io'
const SETUP_MS_MAX = 120_000

const audiences: readonly Audience[] = [
  { name: 'broadcasts to 1000', path: 'broadcast', receivers: 1_000, paces: [FULL_RATE, 10] },
  { name: 'broadcasts to ten', path: 'broadcast', receivers: 10, paces: [FULL_RATE] },
  { name: 'own topics of 5000', path: 'broadcast', receivers: 5_000, hasOwnTopics: true, paces: [1] },
  { name: 'private queues of 1000', path: 'private queue', receivers: 1_000, paces: [10] },
  { name: 'durable queues of 100', path: 'durable queue', receivers: 100, paces: [FULL_RATE] },
  { name: 'stream readers of 1000', path: 'stream', receivers: 1_000, paces: [FULL_RATE, 10] },
]

export function listenersWorkload(options: BenchOptions): ProtocolWorkload {
  const loadOf = (audience: Audience): Load => ({
    name: audience.name,
    isLong: true,
    without: audience.path === 'broadcast' ? [] : [SOCKET_IO],
    round: (server, id) => runRound(server, id, audience, options),
  })
  return {
    protocol: 'listeners',
    startPeer: (name, own) => (name === SOCKET_IO ? startSocketIo(own) : startPeer(name, own)),
    loads: audiences.map(loadOf),
  }
}

async function runRound(
  server: Server,
  name: string,
  { paces, ...audience }: Audience,
  options: BenchOptions,
): Promise<Record<string, Phase>> {
  const { sizes, seconds } = options
  const stepOf = (perSecond: number | undefined, size: number): Step => ({
    size,
    seconds,
    ...(perSecond && { perSecond }),
  })
  const measured = paces.flatMap((pace) => sizes.map((size) => stepOf(pace, size)))
  // Each round has a new process for the clients, whose code is cold.
  const steps = [{ ...measured[0]!, seconds: 1 }, ...measured]
  const urls = server.peerUrls ?? server.addresses.map((address) => `ws://${address}`)
  const role = new RoleProcess('listeners', { ...audience, urls, name, steps }, { ...options, build: server.build })
  try {
    await role.ready(SETUP_MS_MAX)
    await role.slice()
    const phases: Record<string, Phase> = {}
    for (const { size, perSecond } of measured) {
      const label = `${size} B ${perSecond === undefined ? 'at full rate' : `at ${perSecond} a second`}`
      phases[label] = await measurePhase(server, async () => {
        const { deliveries: count, seconds, latency } = await role.slice<StepFigures>()
        return { count, seconds, totals: { 'p99 ms': (latency.p99Ms ?? Number.NaN) * count } }
      })
    }
    role.stop()
    await role.result(SETUP_MS_MAX)
    return phases
  } finally {
    role.kill()
  }
}

async function startSocketIo({ port, directory }: BenchOptions): Promise<Server> {
  await refuseUsedPorts({ port, nodes: 1 })
  const address = `127.0.0.1:${port}`
  const command = [process.execPath, path.join(import.meta.dirname, 'socket-io.ts'), `${port}`] as const
  const startedMs = performance.now()
  const server = new ServerProcess('Socket.IO', command, `${directory}.log`)
  await server.ready(() => fetch(`http://${address}/socket.io/`))
  return {
    addresses: [address],
    peerUrls: [`http://${address}`],
    pids: [server.pid],
    startMs: performance.now() - startedMs,
    stop: () => server.stop(),
  }
}
