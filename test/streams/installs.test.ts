/** Members that get segments by an install, on whole simulated nodes. */

import { describe, expect, it } from 'vitest'
import { PIN_MS } from '../../node/checkpointing/install-source.ts'
import { verifyBackup } from '../../node/offline/backups.ts'
import { hasAllRuns } from '../support/property.ts'
import type { SimulatedNode } from '../system/node.ts'
import { differenceOfSegments } from '../system/segment-files.ts'
import { Cluster, corruptPage, namesOn } from './support/cluster.ts'
import { delaySegmentWrites, holdSegmentWrites } from './support/held-writes.ts'

const NEVER = 64 * 1024 * 1024

/** Three nodes with two segments, whose messages have left their logs. */
async function withSegments(checkpointBytes = 4_096): Promise<Cluster> {
  const cluster = await Cluster.start({ checkpointBytes })
  await cluster.append(8)
  await cluster.checkpoint()
  return cluster
}

/** A node that restarts finds the entries again that are still in its log files. This makes it remove the oldest file. */
async function dropLogFile(cluster: Cluster): Promise<void> {
  await cluster.append(4, 50_000)
  await cluster.checkpoint()
}

function wipe(node: SimulatedNode): void {
  node.crash()
  node.wipe()
}

const installsOf = ({ core }: SimulatedNode) => core!.checkpointing.status.installed
const isInstalling = ({ core }: SimulatedNode) => core?.checkpointing.installing !== undefined

it('Members that are replaced one by one each have all segments when they count', async () => {
  const cluster = await withSegments()
  for (const node of cluster.nodes) {
    wipe(node)
    await cluster.restart()
    expect([installsOf(node), differenceOfSegments(cluster.nodes)]).toEqual([1, undefined])
  }
  expect(await cluster.gapsAt(cluster.leader)).toEqual([])
})

it('An install is not complete before its pages are synced', async () => {
  const cluster = await withSegments()
  const node = cluster.followers[0]!
  wipe(node)
  const release = holdSegmentWrites(node.disk.files)
  node.start()
  await cluster.until(() => isInstalling(node))
  await cluster.pass(3_000)
  expect([installsOf(node), node.core!.checkpointing.checkpointer.durable.mark]).toEqual([0, undefined])
  const totalBytes = cluster.segments.reduce((sum, { pages }) => sum + 4_096 * pages, 0)
  expect(node.core!.report.status().install).toEqual({ part: 'streams', bytes: 0, totalBytes })
  release()
  await cluster.restart()
})

it('A node that has lost its store keeps its files, which may be the only copies', async () => {
  const cluster = await withSegments()
  const node = cluster.followers[0]!
  const names = namesOn(node)
  node.crash()
  node.disk.loseStore()
  node.setClock()
  for (const other of cluster.nodes) if (other !== node) corruptPage(other, cluster.segments[0]!, 0)
  const heals = cluster.nodes.map(({ id }) => cluster.network.cut(id, node.id))
  node.start()
  await cluster.pass(3_000)
  expect(namesOn(node)).toEqual(names)
  for (const heal of heals) heal()
  await cluster.restart()
  expect(await cluster.gapsAt(cluster.leader)).toEqual([])
})

it('A node that restarts during an install keeps the pages that it has fetched', async () => {
  const cluster = await withSegments()
  const node = cluster.followers[0]!
  const [first] = cluster.segments
  const hasFirst = () => namesOn(node).includes(first!.name) && node.core!.segments.pages.writtenOf(first!.name) > 0
  wipe(node)
  node.start()
  await cluster.until(hasFirst)
  expect(installsOf(node)).toBe(0)
  node.crash()
  for (const other of cluster.nodes) if (other !== node) corruptPage(other, first!, 0)
  await cluster.restart()
  expect(await cluster.gapsAt(node)).toEqual([])
})

it('The leader keeps its checkpoint for an install that only checks the pages that it has', async () => {
  const cluster = await Cluster.start()
  await cluster.append(12, 20_000)
  await cluster.checkpoint()
  const node = cluster.followers[0]!
  node.crash()
  node.disk.loseStore()
  node.setClock()
  delaySegmentWrites(node.disk.files, () => new Promise((resolve) => cluster.scheduler.after(PIN_MS / 2, resolve)))
  node.start()
  await cluster.until(() => isInstalling(node))
  await cluster.pass(1.5 * PIN_MS)
  expect([isInstalling(node), cluster.leader.core!.checkpointing.status.givingTo]).toEqual([true, [node.id]])
})

it('The leader keeps the files that an install names, although the stream is deleted meanwhile', async () => {
  const cluster = await withSegments()
  const { leader } = cluster
  const node = cluster.followers[0]!
  const names = namesOn(leader)
  wipe(node)
  const release = holdSegmentWrites(node.disk.files)
  node.start()
  await cluster.until(() => namesOn(node).length > 0)
  await cluster.run(cluster.client.stream('s').delete())
  await cluster.pass(1_000)
  expect(leader.core!.checkpointing.checkpointer.durable.references.segments).toEqual([])
  expect(namesOn(leader)).toEqual(names)
  release()
  await cluster.restart()
})

describe('a page that no member has', () => {
  async function withLostPage(checkpointBytes?: number) {
    const cluster = await withSegments(checkpointBytes)
    for (const node of cluster.nodes) corruptPage(node, cluster.segments[0]!, 1)
    return cluster
  }

  it('blocks no checkpoint, install or backup', async () => {
    const cluster = await withLostPage()
    const node = cluster.followers[0]!
    wipe(node)
    await cluster.restart()
    await cluster.append(2)
    await cluster.checkpoint()
    expect([installsOf(node), await cluster.gapsAt(node)]).toEqual([1, [1]])
    const client = await cluster.connect([node])
    expect(await cluster.run(verifyBackup(client.admin.backup()))).toMatchObject({ missingPages: 1 })
  })

  it('fails a backup while a member is down that may have it', async () => {
    const cluster = await withLostPage()
    cluster.followers[0]!.crash()
    const client = await cluster.connect([cluster.leader])
    await expect(cluster.run(verifyBackup(client.admin.backup()))).rejects.toThrow('is incomplete on this node')
  })

  it('does not block the install of a new member after a dead one was removed', async () => {
    const cluster = await withLostPage(NEVER)
    await dropLogFile(cluster)
    const node = await join(cluster, cluster.followers[0]!)
    // The first offer has a checkpoint that still names the dead member.
    await cluster.until(() => isInstalling(node))
    await cluster.pass(3_000)
    await cluster.checkpoint([cluster.leader])
    await cluster.until(() => installsOf(node) > 0)
  })
})

describe('the removal of a member', () => {
  const remove = (cluster: Cluster, { id }: SimulatedNode, acceptLoss = false) =>
    cluster.operate({ what: 'remove', id, acceptLoss, timeoutMs: 5_000 })
  const readFirstPage = (cluster: Cluster, { core }: SimulatedNode) =>
    cluster.run(core!.segments.pages.read(cluster.segments[0]!, 0, 1))

  /** Only `holder` has the first page, and it is down. `finder` has noticed that. */
  async function withOnlyCopyDown(finder: 'leader' | 'follower') {
    const cluster = await withSegments()
    const [holder, follower] = cluster.followers as [SimulatedNode, SimulatedNode]
    const node = finder === 'leader' ? cluster.leader : follower
    holder.crash()
    for (const each of [cluster.leader, follower]) corruptPage(each, cluster.segments[0]!, 0)
    await readFirstPage(cluster, node)
    return { cluster, holder, node }
  }

  it.each(['leader', 'follower'] as const)(
    'is refused until the %s has got the pages that it lacks',
    async (finder) => {
      const { cluster, holder, node } = await withOnlyCopyDown(finder)
      const message = expect.stringMatching(`incomplete .1 on '${node.id}'.* '${holder.id}' may have the only copy`)
      await expect(remove(cluster, holder)).rejects.toMatchObject({ code: 'Precondition', message })
      await cluster.restart()
      await cluster.until(() => node.core!.segments.incomplete === 0)
      await remove(cluster, holder)
      expect(await cluster.gapsAt(cluster.leader)).toEqual([])
    },
  )

  it('may accept the loss, which then is a gap and blocks no further removal', async () => {
    const { cluster, holder, node } = await withOnlyCopyDown('leader')
    await remove(cluster, holder, true)
    expect(await cluster.gapsAt(node)).toEqual([0])
    await cluster.until(() => node.core!.segments.incomplete === 0)
    const other = cluster.followers.find((each) => each !== holder)!
    expect(await remove(cluster, other)).toMatchObject({ voters: [node.id] })
  })

  it('is refused while another one installs segments, which may be removed itself', async () => {
    const cluster = await withSegments()
    const [node, other] = cluster.followers as [SimulatedNode, SimulatedNode]
    wipe(node)
    holdSegmentWrites(node.disk.files)
    node.start()
    await cluster.until(() => isInstalling(node))
    await cluster.pass(1_000)
    await expect(remove(cluster, other)).rejects.toThrow(`2 on '${node.id}'`)
    expect(await remove(cluster, node)).toMatchObject({ done: true })
  })
})

/** Removes the dead node, and begins to add a new one. */
async function join(cluster: Cluster, dead: SimulatedNode): Promise<SimulatedNode> {
  const others = cluster.nodes.filter((each) => each !== dead)
  const node = cluster.addNode()
  // A crash makes no checkpoint, as a stop would.
  for (const each of [dead, ...others]) each.crash()
  await cluster.restart([dead, ...others])
  dead.crash()
  await cluster.restart(others)
  await cluster.operate({ what: 'remove', id: dead.id, acceptLoss: true, timeoutMs: 5_000 })
  node.start()
  await cluster.pass(1_000)
  cluster.leader.core!.operations.run({ what: 'add', id: node.id, promote: true, timeoutMs: 30_000 }).catch(() => {})
  return node
}

it('An install gets its pages from members that have joined since its checkpoint', async () => {
  const cluster = await Cluster.start({ nodes: 1, checkpointBytes: NEVER })
  const [n1] = cluster.nodes as [SimulatedNode]
  await dropLogFile(cluster)
  const added = [cluster.addNode(), cluster.addNode()]
  n1.crash()
  await cluster.restart([n1])
  for (const node of added) {
    node.start()
    await cluster.pass(1_000)
    await cluster.operate({ what: 'add', id: node.id, promote: true, timeoutMs: 30_000 })
  }
  // The checkpoint of each node names n1 as the only member.
  wipe(n1)
  await cluster.restart()
  expect([installsOf(n1), n1.core!.segments.pages.counts.lost]).toEqual([1, 0])
  expect(differenceOfSegments(cluster.nodes)).toBeUndefined()
})

describe('an install on a node that is sealing', () => {
  /** The node gets no entries until its peers have dropped those that it needs next. */
  async function leaveBehind(cluster: Cluster, node: SimulatedNode): Promise<() => void> {
    const peers = cluster.nodes.filter((each) => each !== node)
    const heals = peers.flatMap(({ id }) => [cluster.network.cut(id, node.id), cluster.network.cut(node.id, id)])
    for (const { id } of peers) cluster.network.break(id, node.id)
    await cluster.append(3)
    await cluster.checkpoint(peers)
    return () => {
      for (const heal of heals) heal()
    }
  }

  it('does not wait for a checkpoint that waits for the seal', async () => {
    const cluster = await withSegments()
    const node = cluster.followers[0]!
    cluster.client = await cluster.connect([cluster.leader])
    const release = holdSegmentWrites(node.disk.files)
    await cluster.append(2)
    await cluster.pass(100)
    ;(await leaveBehind(cluster, node))()
    await cluster.until(() => cluster.leader.core!.checkpointing.status.givingTo.includes(node.id))
    release()
    await cluster.restart()
    expect([installsOf(node), differenceOfSegments(cluster.nodes)]).toEqual([1, undefined])
  })

  it('leaves the same files, whichever step of the install the seal continues at', async () => {
    const cluster = await withSegments()
    const node = cluster.followers[0]!
    cluster.client = await cluster.connect([cluster.leader])
    let rounds = 0
    for (let steps = 0, isOver = false; !isOver; steps += hasAllRuns ? 3 : 29, rounds++) {
      const before = installsOf(node)
      // The leader keeps its log until the pin of the last install has expired.
      await cluster.until(() => cluster.leader.core!.checkpointing.status.givingTo.length === 0)
      // The sealer waits for the log, so the install can overtake it at any step.
      const release = holdLogReads(node)
      await cluster.append(2)
      await cluster.pass(20)
      expect(node.core!.segments.hold().isWritten()).toBe(false)
      ;(await leaveBehind(cluster, node))()
      await cluster.until(() => isInstalling(node))
      await cluster.steps(steps)
      isOver = installsOf(node) > before
      release()
      await cluster.restart()
      await cluster.append(1)
      await cluster.checkpoint()
      expect([installsOf(node) - before, differenceOfSegments(cluster.nodes)]).toEqual([1, undefined])
      expect(node.core!.segments.pages.counts).toMatchObject({ missing: 0, lost: 0 })
    }
    expect([await cluster.gapsAt(node), rounds > 2]).toEqual([[], true])
  })
})

/** Delays the results of the node's reads of entries until the returned function is called. */
function holdLogReads({ core }: SimulatedNode): () => void {
  const { entries } = core!.checkpointing
  const { readEntries } = entries
  let release = () => {}
  const released = new Promise<void>((resolve) => {
    release = resolve
  })
  entries.readEntries = (...range) => released.then(() => readEntries(...range))
  return () => {
    entries.readEntries = readEntries
    release()
  }
}
