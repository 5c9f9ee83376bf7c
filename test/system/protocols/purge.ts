/** Ends a run with a purge that is given up. */
import { Violation } from '../../simulation/violation.ts'
import { SimulatedClient } from '../client.ts'
import type { CheckContext } from '../final-checks/context.ts'
import { abandonPurge } from '../purger.ts'

const ENDED_WITHIN_MS = 60_000

export async function purgeTrial(cluster: CheckContext): Promise<void> {
  const { network, nodes, random, shared, run } = cluster
  // A node with a damaged log may exit at any time.
  if (!shared.areClocksRight || nodes.some(({ disk }) => disk.isCorrupt)) return
  let [processes, hasEnded] = [0, false]
  const newProcess = () => new SimulatedClient(`purger.${++processes}`, network, random.fork(), 0)
  const trial = abandonPurge(cluster, newProcess)
  const end = () => {
    hasEnded = true
  }
  trial.then(end, end)
  await run(ENDED_WITHIN_MS, () => hasEnded)
  if (!hasEnded) throw new Violation('a healed cluster serves', 'the purging client does not finish')
  await trial
  await cluster.conclude()
}
