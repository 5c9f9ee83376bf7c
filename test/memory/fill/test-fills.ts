/**
 * Fills a real node with a small heap through each call that adds state. Each time the node must refuse more with a clear
 * error, make a backup, start again after a kill, and serve an ordinary consumer.
 */
import { beforeAll, expect, it } from 'vitest'
import { packMeshmq } from '../../proof/packed.ts'
import type { Fill } from './fills.ts'
import { HANG_MS, SmallNode } from './small-node.ts'

const HEAP_MIB = Number(process.env.MESHMQ_HEAP_MIB ?? 256)
/** No fill needs this many steps. */
const STEPS_MAX = 5_000
const WAITING = 1_000
/** The alarm's text, a limit's text, or Kafka's errors for a full disk and an unavailable coordinator. */
const CLEAR_ERROR =
  /low on memory|already|limit|as many|more than|larger heap|no more connections|too many requests|Disk error|coordinator/i

async function drain(node: SmallNode, name: string): Promise<number> {
  const queue = node.client.queue(name)
  let count = 0
  const subscription = await queue.consume(() => void count++, { concurrency: 1_000 })
  await node.until(`${name} is empty`, async () => {
    const { ready, unsettled, blocked = 0 } = await queue.stats()
    return ready + unsettled + blocked === 0
  })
  await subscription.close()
  return count
}

export function testFills(protocol: string, fills: Record<string, Fill>): void {
  beforeAll(packMeshmq, HANG_MS)
  const named = Object.entries(fills).map(([name, fill]) => [`${protocol}: ${name}`, fill] as const)
  it.for(named)('%s', { timeout: 3 * HANG_MS }, ([name, fill]) => testFill(name, fill))
}

async function testFill(name: string, { start, drained, release }: Fill): Promise<void> {
  const node = await SmallNode.start(HEAP_MIB)
  await node.client.queue('waiting').declare()
  await Promise.all(Array.from({ length: WAITING }, (_, i) => node.client.queue('waiting').send(i)))

  const step = await start(node)
  let refusal: Error | undefined
  if (step === undefined) await node.until('the alarm is raised', async () => (await node.memory()).alarm !== 'none')
  else {
    for (let i = 0; i < STEPS_MAX && refusal === undefined; i++)
      refusal = await step().then(
        () => undefined,
        (error) => error,
      )
    await node.until('the node answers', async () => (await node.memory()) !== undefined)
    expect(refusal?.message).toMatch(CLEAR_ERROR)
  }

  // A backup begins with a checkpoint.
  let backupBytes = 0
  for await (const part of node.client.admin.backup()) backupBytes += part.length
  expect(backupBytes).toBeGreaterThan(0)
  const { alarm, liveBytes } = await node.memory()
  console.log(`${name}: ${alarm} at ${Math.round(liveBytes! / 2 ** 20)} MiB, ${refusal?.message ?? 'slowed down'}`)

  await node.restart()
  expect(await drain(node, 'waiting')).toBe(WAITING)
  if (drained !== undefined) expect(await drain(node, drained)).toBeGreaterThan(0)
  else if (release === undefined) return
  await release?.(node)
  await node.until('the alarm ends', async () => (await node.memory()).alarm === 'none')
  await node.client.queue('waiting').declare()
  await node.client.queue('waiting').send(1)
}
