/** `sqs`: the same calls against meshmq and against ElasticMQ. Both stay up, and take turns round by round. */
import path from 'node:path'
import { limited, MIB } from '../workloads/byte-limits.ts'
import type { Bench, Figures, Row } from '../workloads/workload.ts'
import { ElasticMqPeer } from './peer.ts'
import { type Load, PHASES, type Phase, runRound } from './round.ts'

/** The first port after those of meshmq's adapter. */
const PEER_PORTS_AT = 23
const BATCHES = [1, 10]
/** The calls in each phase of a round, by the number of concurrent calls. */
const ROUND_CALLS = new Map([
  [1, 200],
  [64, 2_000],
])
const ROUND_BYTES = 100 * MIB
/** A JVM needs tens of thousands of calls until it has compiled their code. */
const WARM_UP_ROUNDS = 10

export async function sqsWorkload({ options, cluster }: Bench): Promise<Row[]> {
  const peer = new ElasticMqPeer(options.port + PEER_PORTS_AT, path.join(options.directory, 'elasticmq'))
  const loads = options.sizes.flatMap((size) =>
    [...ROUND_CALLS].flatMap(([calls, total]) =>
      BATCHES.map((batch): Load => {
        return { size, batch, calls, messages: options.messages ?? limited(total * batch, ROUND_BYTES, size) }
      }),
    ),
  )
  try {
    await peer.start(options.programs)
    const turns = new Turns(cluster.sqsServers[cluster.urls.indexOf(await cluster.clientUrl())]!, peer.server)
    for (const load of loads.filter(({ size, calls }) => size === options.sizes[0] && calls > 1)) {
      for (let i = 0; i < WARM_UP_ROUNDS; i++) await turns.run(load, 0)
    }
    const rows: Row[] = []
    for (const load of loads) {
      await turns.run(load, options.warmUpSeconds)
      const runs: Record<Phase, Figures>[] = []
      while (runs.length < options.reps) runs.push(await turns.run(load, options.seconds))
      const kind = `${load.size} B, ${load.batch === 1 ? 'singly' : `batches of ${load.batch}`}, ${load.calls} in flight`
      for (const phase of PHASES) {
        rows.push({ name: `sqs ${phase}, ${kind}, msgs/s`, runs: runs.map((run) => run[phase]), problems: [] })
      }
    }
    return rows
  } finally {
    await peer.stop()
  }
}

class Turns {
  readonly #servers: readonly [meshmq: string, peer: string]
  #rounds = 0

  constructor(meshmq: string, peer: string) {
    this.#servers = [meshmq, peer]
  }

  /** Both do the same number of rounds, at least one, until they have had `seconds` each on average. */
  async run(load: Load, seconds: number): Promise<Record<Phase, Figures>> {
    const endMs = performance.now() + 2 * 1000 * seconds
    const rounds: Record<Phase, number>[][] = [[], []]
    do {
      // A server may still be busy after its round, so the order alternates.
      for (const i of ++this.#rounds % 2 === 0 ? [0, 1] : [1, 0]) {
        rounds[i]!.push(await runRound(this.#servers[i]!, `round${this.#rounds}`, load))
      }
    } while (performance.now() < endMs)
    const figuresOf = (phase: Phase): Figures => {
      const [meshmq, ElasticMQ] = rounds.map(
        (own) => (own.length * load.messages) / own.reduce((sum, round) => sum + round[phase], 0),
      ) as [number, number]
      return { meshmq, ElasticMQ, 'meshmq / ElasticMQ': meshmq / ElasticMQ }
    }
    return { send: figuresOf('send'), receive: figuresOf('receive'), delete: figuresOf('delete') }
  }
}
