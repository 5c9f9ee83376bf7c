// @needs large-state
/** Streams on whole simulated nodes whose disks fill up. */
import { describe, expect, it } from 'vitest'
import { diskReserveBytesMin } from '../../node/config/config.ts'
import type { SimulatedNode } from '../system/node.ts'
import { Cluster, namesOn } from './support/cluster.ts'

const MIB = 1024 * 1024
/** The default reserve, and the part of it that segments never use. */
const RESERVE = 256 * MIB
const FLOOR = diskReserveBytesMin(32 * MIB) / 2

/** From now on the disk has `freeBytes`, less the growth of the segment files. */
function limit({ disk: { files } }: SimulatedNode, freeBytes: number): void {
  const used = () => files.paths('/streams').reduce((sum, path) => sum + files.contents(path).length, 0)
  const capacity = used() + freeBytes
  Object.defineProperty(files, 'free', { configurable: true, get: () => capacity - used() })
}

const waitsForSpace = ({ core }: SimulatedNode) =>
  (core?.report.ready().warnings ?? []).some((each) => each.includes('wait for disk space'))

describe('publishes are rejected before their copies fill the disk', () => {
  const outcomeOf = (publish: Promise<unknown>) =>
    publish.then(
      () => 'ok',
      ({ code }) => code,
    )

  it('if many streams store them, also while they are not applied yet', async () => {
    const cluster = await Cluster.start({ nodes: 1 })
    const declare = (_: unknown, i: number) =>
      cluster.client.stream(`f${i}`).declare({ bind: 'x', retention: 'forever' })
    await cluster.run(Promise.all(Array.from({ length: 40 }, declare)))
    const clients = [cluster.client, await cluster.connect(), await cluster.connect()]
    limit(cluster.leader, RESERVE + 6 * MIB)
    await cluster.pass(1_100)
    const outcomes = clients.map((client) => outcomeOf(client.publish('x', Buffer.alloc(100_000))))
    expect((await cluster.run(Promise.all(outcomes))).sort()).toEqual(['DiskFull', 'DiskFull', 'ok'])
    await cluster.pass(200)
    expect(await cluster.run(outcomeOf(cluster.client.publish('x', Buffer.alloc(10_000))))).toBe('ok')
  })

  it('if they are delayed', async () => {
    const cluster = await Cluster.start({ nodes: 1 })
    await cluster.run(cluster.client.stream('s').bind('x'))
    limit(cluster.leader, RESERVE + 250_000)
    await cluster.pass(1_100)
    const outcomes: string[] = []
    for (let i = 0; i < 3; i++) {
      outcomes.push(
        await cluster.run(outcomeOf(cluster.client.publish('x', Buffer.alloc(100_000), { delayMs: 60_000 }))),
      )
      await cluster.pass(200)
    }
    expect([outcomes[0], outcomes[2]]).toEqual(['ok', 'DiskFull'])
  })
})

describe('a node whose seals lack space', () => {
  /** The stream `old` has segments. The disk fills up, and then delayed messages of `s` are due. */
  async function stalled() {
    const cluster = await Cluster.start({ nodes: 1 })
    const node = cluster.leader
    const old = cluster.client.stream('old')
    await cluster.run(old.declare({ retention: 'forever', segmentBytes: 16_384 }))
    for (let i = 0; i < 8; i++) await cluster.run(old.append('t', Buffer.alloc(20_000)))
    await cluster.run(cluster.client.stream('s').bind('x'))
    for (let i = 0; i < 3; i++) {
      cluster.confirmed.push(`${i}`.repeat(10_000))
      await cluster.run(cluster.client.publish('x', cluster.confirmed[i], { delayMs: 2_000 }))
    }
    await cluster.checkpoint()
    const names = namesOn(node)
    limit(node, FLOOR)
    await cluster.until(() => waitsForSpace(node))
    expect(namesOn(node)).toEqual(names)
    return { cluster, node, old }
  }

  async function expectRecovery(cluster: Cluster): Promise<void> {
    const node = cluster.leader
    const { appliedIndex } = node.core!.replica.machine
    await cluster.until(() => !waitsForSpace(node))
    await cluster.pass(500)
    expect(node.core!.checkpointing.checkpointer.durable.mark!.index).toBeGreaterThanOrEqual(appliedIndex)
    expect(namesOn(node).sort()).toEqual(cluster.segments.map(({ name }) => name).sort())
  }

  it('stops, starts, and recovers when the retention of another stream is shortened', async () => {
    const { cluster, node, old } = await stalled()
    await cluster.run(node.stop())
    await cluster.restart()
    await cluster.until(() => waitsForSpace(node))
    await cluster.run(old.setRetention({ count: 1 }))
    await expectRecovery(cluster)
    expect(await cluster.gapsAt(node)).toEqual([])
  })

  it('recovers when the stream is deleted', async () => {
    const { cluster } = await stalled()
    await cluster.run(cluster.client.stream('s').delete())
    await expectRecovery(cluster)
  })

  it('recovers when the volume grows', async () => {
    const { cluster, node } = await stalled()
    limit(node, 2 * RESERVE)
    await expectRecovery(cluster)
    expect(await cluster.gapsAt(node)).toEqual([])
  })
})

describe('a follower that was away for longer than the retention', () => {
  /** Its disk has `moreBytes` beside the space of its old segments, and the new ones are as large. */
  async function behind(moreBytes: number) {
    const cluster = await Cluster.start({ retention: { count: 6 } })
    const node = cluster.followers[0]!
    cluster.client = await cluster.connect([cluster.leader])
    await cluster.append(6, 20_000)
    await cluster.checkpoint()
    node.crash()
    await cluster.append(12, 20_000)
    await cluster.checkpoint()
    // An earlier attempt has left this file.
    node.disk.files.setContents('/streams/1-0-6-1.seg', new Uint8Array(40_000))
    limit(node, 2 * FLOOR + moreBytes)
    return { cluster, node }
  }

  it('removes its old segments to make room for the new ones', async () => {
    const { cluster, node } = await behind(-20_000)
    await cluster.restart()
    expect([node.core!.checkpointing.status.installed, namesOn(node).sort()]).toEqual([
      1,
      namesOn(cluster.leader).sort(),
    ])
  })

  it('waits with an alarm if that is not enough', async () => {
    const { cluster, node } = await behind(-100_000)
    node.start()
    await cluster.until(() => waitsForSpace(node))
    await cluster.pass(2_000)
    // Three writes run at a time, and each has checked the space by itself.
    expect([node.core!.checkpointing.status.installed, node.disk.files.free >= 2 * FLOOR - 2 * 20_480]).toEqual([
      0,
      true,
    ])
    await cluster.run(cluster.client.stream('s').setRetention({ count: 1 }))
    await cluster.checkpoint([cluster.leader])
    await cluster.restart()
    expect([waitsForSpace(node), namesOn(node).length]).toEqual([false, 1])
  })
})
