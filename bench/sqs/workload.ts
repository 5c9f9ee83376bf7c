/** `sqs`: the same calls against meshmq and against ElasticMQ. */
import type { BenchOptions, ContenderName } from '../options.ts'
import type { Load, ProtocolWorkload } from '../protocols/rounds.ts'
import type { Server } from '../protocols/servers.ts'
import { limited, MIB } from '../workloads/byte-limits.ts'
import { startElasticMq } from './peer.ts'
import { type Calls, runEmptyRound, runRound } from './round.ts'

const BATCHES = [1, 10]
const CALLS_MAX = 64
/** The calls in each phase of a round, by the number of concurrent calls. */
const ROUND_CALLS = new Map([
  [1, 200],
  [CALLS_MAX, 2_000],
])
const ROUND_BYTES = 100 * MIB
/** A JVM needs tens of thousands of calls until it has compiled their code. */
const JVM_WARM_UP_ROUNDS = 10

export function sqsWorkload(options: BenchOptions): ProtocolWorkload {
  const callsOf = (size: number, inFlight: number, batch: number): Calls => {
    const messages = options.messages ?? limited(ROUND_CALLS.get(inFlight)! * batch, ROUND_BYTES, size)
    return { size, batch, inFlight, messages }
  }
  const loads = options.sizes.flatMap((size) =>
    [...ROUND_CALLS.keys()].flatMap((inFlight) =>
      BATCHES.map(
        (batch): Load => ({
          name: `${size} B, ${batch === 1 ? 'singly' : `batches of ${batch}`} with ${inFlight} in flight`,
          round: (server, id) => runRound(server, id, callsOf(size, inFlight, batch)),
        }),
      ),
    ),
  )
  const emptyPolls: Load = {
    name: `empty queue with ${CALLS_MAX} in flight`,
    round: (server, id) => runEmptyRound(server, id, callsOf(1, CALLS_MAX, 1)),
  }
  const startPeer = async (_: ContenderName, own: BenchOptions): Promise<Server> => {
    const peer = await startElasticMq(own)
    for (let i = 0; i < JVM_WARM_UP_ROUNDS; i++)
      for (const batch of BATCHES) await runRound(peer, `warm${i}-${batch}`, callsOf(own.sizes[0]!, CALLS_MAX, batch))
    return peer
  }
  return { protocol: 'sqs', startPeer, loads: [...loads, emptyPolls] }
}
