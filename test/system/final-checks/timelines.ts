/** Asks every node for timelines at the end of a run. */
import { type Client, MeshError } from '../../../client/index.ts'
import { Violation } from '../../simulation/violation.ts'
import { Inquirer } from '../timelines/inquirer.ts'
import type { CheckContext } from './context.ts'

/** A node answers a client's look-ups one at a time, so on a slow disk a larger batch would not fit one timeout. */
const TEXTS_PER_BATCH = 5
const BATCHES = 5
const ANSWERED_WITHIN_MS = 30_000

/** Every node must answer, except that one of the previous release must say that it cannot. */
export async function askEveryNode({ nodes, workload, run }: CheckContext): Promise<void> {
  // A node with a damaged log may exit at any time.
  const waiting = new Set(nodes.filter(({ core, disk }) => core !== undefined && !disk.isCorrupt))
  for (const node of waiting) {
    const isExpected = (error: MeshError) => node.release === 'released' && error.code === 'Unsupported'
    workload.startGuest(
      `timelines-${node.id}`,
      class extends Inquirer {
        protected override get servers() {
          return [node.id]
        }

        protected override work(client: Client): void {
          const askAll = async () => {
            for (let batch = 0; batch < BATCHES; batch++)
              await Promise.all(Array.from({ length: TEXTS_PER_BATCH }, () => this.ask(client)))
          }
          const asked = askAll().catch((error) => {
            if (!(error instanceof MeshError)) throw error
            if (!isExpected(error)) throw new Violation('a healed cluster serves', `${node.id}: ${error.message}`)
          })
          this.follow(
            asked.then(() => client.close()),
            () => waiting.delete(node),
          )
        }
      },
    )
  }
  await run(ANSWERED_WITHIN_MS, () => waiting.size === 0)
  if (waiting.size > 0)
    throw new Violation('a healed cluster serves', `no timeline from ${[...waiting].map(({ id }) => id)}`)
}
