/**
 * Compares an embedded node on its own thread with one on its host's event loop (inline), and with NATS:
 * `npm run bench -- embedding`. Each service is a process (service.ts). The setups take turns within each round.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { findPeer, PORTS } from '../brokers/programs.ts'
import { integer, split } from '../option-values.ts'
import type { BenchOptions } from '../options.ts'
import { formatFigure, formatRuns, median, sleep, tableLine } from '../stats/figures.ts'
import { describeMachine, requireRealDisk } from '../stats/system.ts'
import type { Actions } from './service.ts'

type Service = <Name extends keyof Actions>(
  name: Name,
  ...values: Parameters<Actions[Name]>
) => Promise<Awaited<ReturnType<Actions[Name]>>>

interface Setup {
  readonly mode: 'inline' | 'thread' | 'NATS'
  /** The service that embeds the leader comes first. */
  readonly services: readonly Service[]
}

const text = (byDefault: string) => ({ type: 'string', default: byDefault }) as const
const { values: flags } = parseArgs({
  options: { reps: text('5'), ms: text('2000'), port: text('7400'), programs: text(''), dir: text('data') },
})
const [reps, ms, port] = [integer('reps', flags.reps), integer('ms', flags.ms), integer('port', flags.port)]
mkdirSync(flags.dir, { recursive: true })
requireRealDisk(flags.dir)
const directory = mkdtempSync(path.resolve(flags.dir, 'bench-embedding-'))
const children = new Set<ChildProcess>()
const figures = new Map<string, number[]>()
const EMBEDDED = ['inline', 'thread'] as const
const IDLE = "Another service's median confirm, idle hosts, ms"
const BUSY = "The same while the leader's host is half busy, ms"
const MEMORY = 'Memory after the start, MiB'
const rows: string[] = []

try {
  await measureOneNode()
  await measureThreeServices()
  report()
} finally {
  await endServices()
  rmSync(directory, { recursive: true, force: true })
}

async function measureOneNode(): Promise<void> {
  const setups: Setup[] = []
  for (let round = 0; round < reps; round++) {
    await endServices()
    setups.length = 0
    for (const mode of EMBEDDED) {
      const setup = await embed(mode, 1)
      setups.push(setup)
      await sleep(500)
      note(MEMORY, mode, await setup.services[0]!('residentMib'))
    }
  }
  for (const body of ['128 B', 'JSON of 1 KiB'] as const) {
    await interleave(`One node's publishes per second, ${body}`, setups, ([only]) => only!('publishRate', body, ms))
  }
  await interleave('A confirm while the host fills the pool for a second, ms', setups, ([only]) =>
    only!('confirmMsWithFullPool', path.join(directory, 'pipe')),
  )
  await endServices()
}

async function measureThreeServices(): Promise<void> {
  const embedded = [await embed('inline', 3), await embed('thread', 3)]
  const options = { directory, nodes: 3, port: port + 2 * PORTS, programs: split(flags.programs) }
  const broker = await findPeer('nats', options as Partial<BenchOptions> as BenchOptions)?.()
  try {
    const setups = [...embedded]
    if (broker === undefined) console.error('nats-server is not installed: name its folder with --programs')
    else {
      const services = broker.urls.map(startService)
      await Promise.all(services.map((service, i) => service('connectToNats', broker.urls[i]!)))
      setups.push({ mode: 'NATS', services })
    }
    for (const { services } of setups) await services[2]!('respond')
    // NATS tells the other servers of a subscription without a confirmation.
    await sleep(500)
    // Single requests come last, because their few calls would not warm the code up.
    for (const window of [64, 1]) {
      const row = `Requests between services per second, ${window} in flight`
      await interleave(row, setups, ([, requester]) => requester!('requestRate', window, ms))
    }
  } finally {
    await broker?.stop()
  }
  await interleave([IDLE, BUSY], embedded, async ([leader, publisher], row) => {
    if (!(await leader!('isLeader'))) throw new Error('the leader has changed: the machine is too busy')
    await leader!('setBusy', row === BUSY)
    const confirmMs = await publisher!('medianConfirmMs', ms)
    await leader!('setBusy', false)
    return confirmMs
  })
}

async function embed(mode: (typeof EMBEDDED)[number], count: number): Promise<Setup> {
  const folder = mkdtempSync(path.join(directory, mode))
  const addresses = Array.from({ length: count }, (_, i) => `127.0.0.1:${port + PORTS * EMBEDDED.indexOf(mode) + i}`)
  const cluster = Object.fromEntries(addresses.map((address, i) => [`n${i}`, `ws://${address}`]))
  const services = addresses.map(startService)
  await Promise.all(
    services.map((service, i) => {
      const place = { id: `n${i}`, listen: addresses[i]!, dataDir: path.join(folder, `n${i}`), cluster }
      return service('embed', { ...place, logger: false, thread: mode === 'thread' })
    }),
  )
  const at = (await Promise.all(services.map((service) => service('isLeader')))).indexOf(true)
  return { mode, services: [...services.slice(at), ...services.slice(0, at)] }
}

function startService(): Service {
  const child = fork(new URL('service.ts', import.meta.url))
  children.add(child)
  const ended = once(child, 'exit').then(([code]) => Promise.reject(new Error(`a service has ended with ${code}`)))
  ended.catch(() => children.delete(child))
  return async (name, ...values) => {
    child.send([name, values])
    const [[result]] = await Promise.race([once(child, 'message'), ended])
    return result
  }
}

async function endServices(): Promise<void> {
  await Promise.all([...children].map((child) => child.kill('SIGKILL') && once(child, 'exit')))
}

/** The first round is a warm-up. */
async function interleave(
  names: string | readonly string[],
  setups: readonly Setup[],
  measure: (services: readonly Service[], row: string) => Promise<number>,
): Promise<void> {
  for (let round = 0; round <= reps; round++) {
    for (const { mode, services } of round % 2 === 0 ? setups : setups.toReversed()) {
      for (const row of [names].flat()) {
        const figure = await measure(services, row)
        if (round > 0) note(row, mode, figure)
      }
    }
  }
}

function note(row: string, mode: Setup['mode'], figure: number): void {
  if (!rows.includes(row)) rows.push(row)
  figures.set(`${row} ${mode}`, [...runsOf(row, mode), figure])
}

function runsOf(row: string, mode: Setup['mode']): number[] {
  return figures.get(`${row} ${mode}`) ?? []
}

function report(): void {
  const comparison = (row: string) => {
    const ofThread = runsOf(row, 'thread')
    // The machine's speed drifts, so each run is compared with that of the same round.
    const against = (others: readonly number[], name: string) =>
      `${formatRuns(ofThread.map((figure, round) => figure / others[round]!))} × ${name}`
    if (row === MEMORY) return `${formatFigure(median(ofThread) - median(runsOf(row, 'inline')))} MiB more`
    if (row === BUSY) return against(runsOf(IDLE, 'thread'), 'idle')
    const other = runsOf(row, 'NATS').length > 0 ? 'NATS' : 'inline'
    return against(runsOf(row, other), other)
  }
  const modes = [...EMBEDDED, 'NATS'] as const
  const lines = rows.map((row) => [row, ...modes.map((mode) => formatRuns(runsOf(row, mode))), comparison(row)])
  const header = ['', ...modes, 'The thread has']
  console.log(describeMachine())
  console.log([header, header.map(() => '---'), ...lines].map(tableLine).join(''))
}
