/** `services`: requests to healthy, slow, stuck and overloaded instances, and streamed replies. */
import type { Broker } from '../brokers/broker.ts'
import { MeshmqBroker } from '../brokers/meshmq.ts'
import { findPeer, optionsApart } from '../brokers/programs.ts'
import { type BenchOptions, buildOf, canRun } from '../options.ts'
import { chooseLoads } from '../protocols/rounds.ts'
import { BrokerBench, type Figures, type Row, removeBroker } from '../workloads/workload.ts'
import type { ClientKind } from './clients.ts'
import { type CallerFigures, type CallerParams, type InstanceParams, POOL_CAPACITY } from './roles.ts'

interface Load {
  readonly name: string
  readonly load: CallerParams['load']
  /** The handler of the instance at each node, if it has one. */
  readonly handlers: readonly (InstanceParams['handler'] | undefined)[]
  readonly concurrency?: number
  /** Other builds take part only in these loads, which need nothing that an older SDK lacks. */
  readonly isForBuilds?: true
}

const BUSY = { inFlight: 64 }
const PACED = { perSecond: 1_000, leadMs: 0 }
/** A backlog needs some seconds to grow beyond the timeout. */
const OVERLOAD = { perSecond: 2 * POOL_CAPACITY, leadMs: 5_000 }

const loads: readonly Load[] = [
  { name: 'a responder at each node', load: BUSY, handlers: ['echo', 'echo', 'echo'], isForBuilds: true },
  { name: 'one responder at the same node', load: BUSY, handlers: ['echo'], isForBuilds: true },
  { name: 'one responder at another node', load: BUSY, handlers: [undefined, 'echo'], isForBuilds: true },
  { name: 'one of three is slow', load: PACED, handlers: ['slow', 'sound', 'sound'] },
  { name: 'one of three is stuck', load: PACED, handlers: ['stuck', 'sound', 'sound'] },
  { name: 'one of three fails', load: PACED, handlers: ['failing', 'sound', 'sound'] },
  { name: 'overload with concurrency', load: OVERLOAD, handlers: [undefined, 'pool'], concurrency: 12 },
  { name: 'overload without concurrency', load: OVERLOAD, handlers: [undefined, 'pool'] },
  { name: 'a stream of small chunks', load: 'streams', handlers: [undefined, 'stream'] },
]

interface Contender {
  readonly name: string
  readonly kind: ClientKind
  readonly bench: BrokerBench
}

export async function* servicesRows(options: BenchOptions, stopped: AbortSignal): AsyncGenerator<Row> {
  const contenders: Contender[] = []
  const brokers: Broker[] = []
  try {
    for (const name of ['meshmq' as const, ...options.peers.filter((peer) => canRun(peer, 'services'))]) {
      const own = { ...optionsApart(options, brokers.length), build: buildOf(name) ?? options.build }
      const start = name === 'nats' ? findPeer(name, own) : () => MeshmqBroker.start(own)
      if (start === undefined) throw new Error(`${name} is not installed`)
      brokers.push(await start())
      const bench = new BrokerBench(own, brokers.at(-1)!)
      if (name !== 'nats') contenders.push({ name, kind: 'meshmq', bench })
      else contenders.push({ name, kind: name, bench }, { name: 'nats-tuned', kind: 'nats-tuned', bench })
    }
    for (const load of chooseLoads(loads, options)) yield* measure(load, contenders, options, stopped)
  } finally {
    await Promise.all(brokers.map(removeBroker))
  }
}

/** After a slice to warm up, the contenders take turns, so that a slow period affects all of them equally. */
async function* measure(
  load: Load,
  all: Contender[],
  options: BenchOptions,
  stopped: AbortSignal,
): AsyncGenerator<Row> {
  const isPaced = load.load === PACED || load.load === OVERLOAD
  // The tuned client has no timeouts.
  const contenders = all.filter(({ name, kind }) =>
    buildOf(name) ? load.isForBuilds : !isPaced || kind !== 'nats-tuned',
  )
  try {
    const callers = await Promise.all(contenders.map((contender) => startRoles(load, contender, options.seconds)))
    const slices = contenders.map((): CallerFigures[] => [])
    for (let round = 0; round <= options.reps; round++) {
      // A paced load leaves the cores mostly idle, so the contenders run it side by side.
      if (isPaced) await Promise.all(callers.map(async (caller, i) => slices[i]!.push(await caller.slice())))
      else
        for (const i of callers.map((_, turn) => (turn + round) % callers.length))
          slices[i]!.push(await callers[i]!.slice())
      stopped.throwIfAborted()
    }
    for (const [i, { name }] of contenders.entries()) {
      const runs = slices[i]!.map((slice, round) => figuresOf(slice, i === 0 ? undefined : slices[0]![round])).slice(1)
      const hasFailed = !isPaced && slices[i]!.some(({ failedShare }) => failedShare > 0)
      yield { name: `services ${load.name}: ${name}`, runs, problems: hasFailed ? ['requests have failed'] : [] }
    }
  } finally {
    for (const { bench } of contenders) bench.killRoles()
  }
}

async function startRoles({ name, load, handlers, concurrency }: Load, { kind, bench }: Contender, seconds: number) {
  const { urls } = bench.broker
  const topic = `${kind}.${name.replaceAll(' ', '-')}`
  for (const [i, handler] of handlers.entries()) {
    if (handler !== undefined)
      await bench.role('serviceInstance', { kind, server: urls[i]!, topic, handler, concurrency })
  }
  const servers = load === PACED ? urls : urls.slice(0, 1)
  const caller = await bench.role('serviceCaller', { kind, servers, topic, load, sliceMs: 1_000 * seconds })
  return { slice: () => caller.slice<CallerFigures>() }
}

function figuresOf({ rate, latency, failedShare }: CallerFigures, own: CallerFigures | undefined): Figures {
  return {
    'per second': rate,
    'meshmq is': own === undefined || rate === 0 ? Number.NaN : own.rate / rate,
    'p50 ms': latency.p50Ms ?? Number.NaN,
    'p99 ms': latency.p99Ms ?? Number.NaN,
    'failed %': 100 * failedShare,
  }
}
