// @needs simulation
/** Seals beside checkpoints, power failures, damaged logs and full disks, on whole simulated nodes. */
import { describe, expect, it } from 'vitest'
import { verifyBackup } from '../../node/offline/backups.ts'
import { SCRUB_START_MS } from '../../node/streams/scrubber.ts'
import { hasAllRuns } from '../support/property.ts'
import { differenceOfSegments } from '../system/segment-files.ts'
import { Cluster, corruptInLog, namesOn } from './support/cluster.ts'
import { delaySegmentWrites, holdSegmentWrites } from './support/held-writes.ts'

/** No checkpoint becomes due by the size of the log. */
const NEVER = 64 * 1024 * 1024
const DEFAULT_RESERVE = 256 * 1024 * 1024

describe('a checkpoint that names new pages', () => {
  it('waits for them, so that a power failure loses nothing', async () => {
    const cluster = await Cluster.start({ nodes: 1 })
    const node = cluster.leader
    const release = holdSegmentWrites(node.disk.files)
    await cluster.append(6)
    await cluster.pass(1_000)
    const { mark } = node.core!.checkpointing.checkpointer.durable
    node.crash()
    release()
    await cluster.restart()
    expect(await cluster.gapsAt(node)).toEqual([])
    expect(mark?.index ?? 0).toBeLessThan(cluster.segments[0]!.index)
  })

  it.each([1, 3])('loses nothing if the power of all %i nodes fails at any step of the seal', async (nodes) => {
    const cluster = await Cluster.start({ nodes })
    // Otherwise the pages would be synced first anyway.
    const delay = () => new Promise<void>((resolve) => cluster.scheduler.after(15, resolve))
    for (const { disk } of cluster.nodes) delaySegmentWrites(disk.files, delay)
    const made = () => cluster.nodes.map(({ core }) => core!.checkpointing.status.made)
    let failures = 0
    for (let steps = 0, isOver = false; !isOver; steps += hasAllRuns ? 1 : 2 * nodes - 1, failures++) {
      await cluster.checkpoint()
      // A repair would hide the loss of a node.
      for (const { core } of cluster.nodes)
        expect(core!.segments.pages.counts).toMatchObject({ missing: 0, repaired: 0 })
      const before = made()
      // This is sealed at once and makes a checkpoint due. Every other seal begins a file.
      await cluster.append(1, 6_000)
      await cluster.steps(steps)
      isOver = made().every((count, i) => count > before[i]!)
      for (const node of cluster.nodes) node.crash()
      await cluster.restart()
    }
    await cluster.checkpoint()
    expect(differenceOfSegments(cluster.nodes)).toBeUndefined()
    expect([await cluster.gapsAt(cluster.leader), failures > 5]).toEqual([[], true])
  })
})

describe('a message that is damaged in the log of a tail', () => {
  async function damagedOn(nodes: number, damaged: number) {
    const cluster = await Cluster.start({ nodes })
    await cluster.append(3, 1_000)
    await cluster.checkpoint()
    const victims = [...cluster.followers, cluster.leader].slice(0, damaged)
    for (const node of victims) corruptInLog(node, cluster.confirmed[1]!)
    return { cluster, node: victims[0]! }
  }

  it('is not left out of the segment', async () => {
    const { cluster, node } = await damagedOn(3, 1)
    await cluster.append(4)
    await cluster.checkpoint()
    await cluster.pass(1_000)
    expect(node.core!.segments.pages.counts).toMatchObject({ missing: 0, lost: 0 })
    expect([differenceOfSegments(cluster.nodes), await cluster.gapsAt(node)]).toEqual([undefined, []])
  })

  it('is sealed although each member lacks another message of its page', async () => {
    const cluster = await Cluster.start()
    await cluster.append(3, 1_000)
    await cluster.checkpoint()
    for (const [i, node] of cluster.nodes.entries()) corruptInLog(node, cluster.confirmed[i]!)
    await cluster.append(4)
    await cluster.checkpoint()
    expect([differenceOfSegments(cluster.nodes), await cluster.gapsAt(cluster.leader)]).toEqual([undefined, []])
  })

  it('is repaired by the scrub, while nobody reads it and the stream has no segment', async () => {
    const { cluster, node } = await damagedOn(3, 1)
    await cluster.pass(SCRUB_START_MS + 1_000)
    expect([cluster.segments, node.core!.checkpointing.status.repairedBodies]).toEqual([[], 1])
    for (const other of cluster.nodes) if (other !== node) corruptInLog(other, cluster.confirmed[1]!)
    expect(await cluster.gapsAt(cluster.leader)).toEqual([])
  })

  it('does not make the scrub stop the node if no checkpoint covers it yet', async () => {
    const cluster = await Cluster.start({ nodes: 1, checkpointBytes: NEVER })
    await cluster.append(1, 1_000)
    await cluster.checkpoint()
    await cluster.append(1, 1_000)
    for (const body of cluster.confirmed) corruptInLog(cluster.leader, body)
    await cluster.pass(SCRUB_START_MS + 1_000)
    expect(cluster.leader.core!.checkpointing.status.missingBodies).toBe(1)
  })

  it('stays in its segment if the only member replays the seal', async () => {
    const cluster = await Cluster.start({ nodes: 1, checkpointBytes: NEVER })
    const node = cluster.leader
    await cluster.append(3, 1_000)
    await cluster.checkpoint()
    await cluster.append(4)
    await cluster.pass(1_000)
    node.crash()
    node.start()
    // Damage that the start finds would need `meshmq repair`.
    await cluster.until(() => node.core !== undefined)
    corruptInLog(node, cluster.confirmed[1]!)
    await cluster.restart()
    expect([await cluster.gapsAt(node), node.core!.checkpointing.status.missingBodies]).toEqual([[], 1])
  })

  it('reaches a reader that waits for it while the peers seal it and drop its entry', async () => {
    const { cluster, node } = await damagedOn(3, 1)
    const client = await cluster.connect([node])
    // The node's queries for the entry arrive only when the peers have dropped it.
    const peers = cluster.nodes.filter((each) => each !== node).map(({ core }) => core!.checkpointing)
    for (const peer of peers) peer.onFetchRequest = () => {}
    const first = client
      .stream('s')
      .read({ from: { offset: 1 } })
      .next()
    await cluster.pass(500)
    await cluster.append(4)
    await cluster.checkpoint()
    for (const peer of peers) Reflect.deleteProperty(peer, 'onFetchRequest')
    expect((await cluster.run(first)).value?.body).toBe(cluster.confirmed[1])
  })

  it.each([
    [1, [1]],
    [3, [0, 1]],
  ])('on all %i members becomes a gap, and blocks no checkpoint', async (nodes, gaps) => {
    const { cluster, node } = await damagedOn(nodes, nodes)
    await cluster.append(1, 1_000)
    await cluster.append(4)
    await cluster.checkpoint()
    expect(await cluster.gapsAt(node)).toEqual(gaps)
  })
})

describe('a run of another size than the machine has counted', () => {
  /** The process of the only member has this bug from its next seal on. */
  async function withBug() {
    const cluster = await Cluster.start({ nodes: 1 })
    const node = cluster.leader
    const { segments, checkpointing } = node.core!
    await cluster.checkpoint()
    const seal = segments.seal.bind(segments)
    segments.seal = (each) => {
      const run = each.ranges.range.bind(each.ranges)
      each.ranges.range = (number) => ({ ...run(number), bytes: run(number).bytes - 1 })
      seal(each)
    }
    const { made } = checkpointing.status
    await cluster.append(4, 5_000)
    await cluster.pass(1_000)
    return { cluster, node, madeSince: () => checkpointing.status.made - made }
  }

  it('raises an alarm and holds back checkpoints, so that a corrected release seals it', async () => {
    const { cluster, node, madeSince } = await withBug()
    expect(node.core!.report.status().alarms).toContainEqual(expect.stringContaining('checkpoints are held back'))
    await expect(cluster.run(verifyBackup(cluster.client.admin.backup()))).rejects.toThrow('makes no checkpoints')
    await cluster.run(node.core!.checkpointing.finish())
    expect(madeSince()).toBe(0)
    node.crash()
    await cluster.restart()
    await cluster.checkpoint()
    expect([await cluster.gapsAt(node), node.core!.report.status().alarms]).toEqual([[], []])
  })

  it('holds back nothing once its stream is deleted', async () => {
    const { cluster, node, madeSince } = await withBug()
    await cluster.run(cluster.client.stream('s').delete())
    await cluster.pass(120_000, () => madeSince() > 0)
    await cluster.pass(1_000)
    expect([madeSince(), node.core!.report.status().alarms]).toEqual([1, []])
  })
})

describe('a file that retention has freed', () => {
  it('stays while the durable checkpoint names it', async () => {
    const cluster = await Cluster.start({ nodes: 1, checkpointBytes: NEVER })
    const node = cluster.leader
    await cluster.append(8)
    await cluster.checkpoint()
    const names = namesOn(node)
    await cluster.run(cluster.client.stream('s').setRetention({ count: 1 }))
    // This looks for unused files, as the node's timer does.
    node.core!.segments.checkpointed()
    await cluster.pass(1_000)
    expect([cluster.segments, namesOn(node)]).toEqual([[], names])
    await cluster.checkpoint()
    expect(namesOn(node)).toEqual([])
  })

  it('stays while a backup names it', async () => {
    const cluster = await Cluster.start({ nodes: 1 })
    await cluster.append(8)
    const backup = cluster.client.admin.backup()[Symbol.asyncIterator]()
    const first = await cluster.run(backup.next())
    await cluster.run(cluster.client.stream('s').delete())
    await cluster.checkpoint()
    async function* all() {
      for (let part = first; !part.done; part = await backup.next()) yield part.value
    }
    const verification = { isStateVerified: true, missingEntries: 0, streams: 1, streamMessages: 8 }
    expect(await cluster.run(verifyBackup(all()))).toEqual(verification)
    await cluster.pass(120_000, () => namesOn(cluster.leader).length === 0)
    expect(namesOn(cluster.leader)).toEqual([])
  })

  it('makes a checkpoint due by its size', async () => {
    const cluster = await Cluster.start({ nodes: 1, checkpointBytes: 16_384 })
    await cluster.append(8)
    await cluster.checkpoint()
    await cluster.run(cluster.client.stream('s').delete())
    await cluster.pass(1_000)
    expect(namesOn(cluster.leader)).toEqual([])
  })
})

describe('a full disk', () => {
  it('counts the tails against its free space, since a seal needs room before it frees any', async () => {
    const cluster = await Cluster.start({ nodes: 1, checkpointBytes: NEVER })
    const { disk, core } = cluster.leader
    await cluster.run(cluster.client.stream('s').declare({ retention: 'forever', segmentBytes: 1 << 20 }))
    disk.files.free = DEFAULT_RESERVE + 100_000
    await cluster.pass(10_000)
    expect(core!.space.disk.isFull).toBe(false)
    disk.fill(false)
    await cluster.pass(2_000)
    await cluster.append(3, 50_000)
    disk.files.free = DEFAULT_RESERVE + 100_000
    await cluster.pass(10_000)
    await expect(cluster.append(1, 20)).rejects.toMatchObject({ code: 'DiskFull' })
  })

  it('gets the files of an idle stream back when its messages reach their age', async () => {
    const cluster = await Cluster.start({ checkpointBytes: NEVER, retention: { ageMs: 8_000 } })
    await cluster.append(8)
    await cluster.checkpoint()
    for (const { disk } of cluster.nodes) disk.fill(true)
    await cluster.pass(6_000)
    await expect(cluster.append(1)).rejects.toMatchObject({ code: 'DiskFull' })
    expect(cluster.nodes.map((node) => namesOn(node).length)).toEqual([2, 2, 2])
    await cluster.pass(10_000)
    expect(cluster.nodes.flatMap(namesOn)).toEqual([])
  })
})

it('A node applies no entries while its sealer is behind, and continues by itself afterwards', async () => {
  const cluster = await Cluster.start({ nodes: 1 })
  const { disk, core } = cluster.leader
  const { segments, replica } = core!
  const release = holdSegmentWrites(disk.files)
  // Each seal waits as if it had 300 MB, which would be too much for a test.
  const seal = segments.seal.bind(segments)
  segments.seal = (each) => {
    Object.defineProperty(each.ranges, 'recordBytes', { value: 300e6 })
    seal(each)
  }
  await cluster.append(1, 5_000)
  const { appliedIndex } = replica.machine
  const sent = cluster.send(20)
  await cluster.pass(1_000)
  expect([replica.machine.appliedIndex, replica.driver.status().commitIndex]).toEqual([appliedIndex, appliedIndex + 1])
  release()
  await cluster.until(() => !segments.isBehind)
  // That is less than a tick, which would wake the driver too.
  await cluster.pass(0)
  expect(replica.machine.appliedIndex).toBe(appliedIndex + 1)
  await cluster.run(sent)
})
