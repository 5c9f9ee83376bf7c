/** Whole simulated nodes lose their power during the migration of a compacted topic, and during its first pass. */
import { expect, it } from 'vitest'
import { type Cluster, namesOn } from '../support/cluster.ts'
import { delaySegmentWrites } from '../support/held-writes.ts'
import { oldCluster } from '../support/old-directories.ts'

const KEYS = [...'abcabdaeb']
const CURRENT = ['2 c', '5 d', '6 a', '7 e', '8 b']
/** The power is cut after each checkpoint, and after this many events of the simulator. */
const STRIDE = process.env.MESHMQ_RUNS === 'all' ? 1 : 13

/** Returns a cluster that has written a compacted topic in machine version 5, and has just left that version. */
async function upgraded(nodes: number): Promise<Cluster> {
  const { cluster } = await oldCluster(`compacted-${nodes}`)
  for (const node of cluster.nodes) node.start()
  await cluster.until(() => cluster.leader?.core?.replica.hasOlderRules === false)
  return cluster
}

const isCleaned = ({ nodes }: Cluster) =>
  nodes.every(({ core }) => core?.replica.machine.streams.cleaning('c', 0)?.cleaning.cleanedTo === KEYS.length)

async function expectCleaned(cluster: Cluster): Promise<void> {
  await cluster.until(() => isCleaned(cluster))
  await cluster.checkpoint()
  for (const node of cluster.nodes) {
    const client = await cluster.connect([node])
    const read = async () => {
      const bodies: string[] = []
      for await (const { body } of client.stream('c').read({ from: { offset: 0 }, follow: false }))
        bodies.push(String(body).trim())
      return bodies
    }
    expect(await cluster.run(read())).toEqual(CURRENT)
    expect(node.core!.checkpointing.checkpointer.durable.references.size).toBe(0)
  }
}

it('A single node keeps every last value, at whichever step it loses its power', async () => {
  for (let lastCut = 0, isOver = false; !isOver;) {
    const cluster = await upgraded(1)
    const node = cluster.nodes[0]!
    const { checkpointing, replica } = node.core!
    // The files are slower than the checkpoints. A write that has not begun at the crash never does.
    let isSlow = true
    delaySegmentWrites(node.disk.files, async () => {
      if (isSlow) await new Promise<void>((resolve) => cluster.scheduler.after(150, () => isSlow && resolve()))
    })
    const start = cluster.scheduler.steps
    let { durable } = checkpointing.checkpointer
    // A checkpoint after each entry frees the log and the old files as early as possible.
    let index = 0
    await cluster.until(() => {
      if (index < replica.machine.appliedIndex) void checkpointing.checkpointer.reach(replica.machine.appliedIndex)
      index = replica.machine.appliedIndex
      const steps = cluster.scheduler.steps - start
      if (steps <= lastCut) durable = checkpointing.checkpointer.durable
      return steps >= lastCut + STRIDE || durable !== checkpointing.checkpointer.durable
    })
    lastCut = cluster.scheduler.steps - start
    isOver = isCleaned(cluster) && namesOn(node).length === 1
    isSlow = false
    node.crash(true)
    await cluster.restart()
    await expectCleaned(cluster)
  }
}, 600_000)

it('A new leader continues the work, and a node without its disk gets the cleaned segments', async () => {
  const cluster = await upgraded(3)
  const { leader } = cluster
  await cluster.until(() => cluster.segments.some(({ pages }) => pages > 0))
  leader.crash(true)
  await cluster.restart()
  await expectCleaned(cluster)
  cluster.followers[0]!.crash()
  cluster.followers[0]!.wipe()
  await cluster.restart()
  await expectCleaned(cluster)
})
