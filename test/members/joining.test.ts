// @needs simulation
/** Members that join, move and leave by themselves: whole nodes on a simulated clock. */
import { describe, expect, it } from 'vitest'
import { quorumOf } from '../../node/cli/cluster/check.ts'
import { PROMOTE_AFTER_MS, VANISHED_AFTER_MS } from '../../node/members/joined-learners.ts'
import { allMembers, encodeMembership } from '../../raft/index.ts'
import { TestHeap } from '../memory/test-heap.ts'
import { Cluster, type ClusterSetup } from '../streams/support/cluster.ts'
import { oldCluster } from '../streams/support/old-directories.ts'
import { PROXY_ADDRESS, type SimulatedNode } from '../system/node.ts'

class Scene {
  readonly cluster: Cluster

  constructor(cluster: Cluster) {
    this.cluster = cluster
  }

  static async start(setup: ClusterSetup = {}): Promise<Scene> {
    return new Scene(await Cluster.start(setup))
  }

  get membership() {
    return this.cluster.leader?.core?.replica.membership
  }

  /** The roles in the leader's applied membership, by id. */
  get roles(): Record<string, string> {
    const { voters = [], learners = [] } = this.membership ?? {}
    return Object.fromEntries([...voters.map(({ id }) => [id, 'voter']), ...learners.map(({ id }) => [id, 'learner'])])
  }

  urlOf({ id }: SimulatedNode): string | undefined {
    return allMembers(this.membership).find((member) => member.id === id)?.url
  }

  startJoiner(voter = false, through = this.cluster.followers[0] ?? this.cluster.leader): SimulatedNode {
    const node = this.cluster.addNode()
    node.membership = { join: [through.url], voter }
    node.start()
    return node
  }

  /** Starts a node as `meshmq start --join` does. */
  startStandalone(): SimulatedNode {
    return Object.assign(this.startJoiner(false, this.cluster.nodes[0]), { votesIfNeeded: true })
  }

  async join(role: 'voter' | 'learner'): Promise<SimulatedNode> {
    const node = this.startJoiner(role === 'voter', this.cluster.leader)
    await this.cluster.until(() => node.core?.replica.ready === true && node.core.replica.member === role)
    await this.cluster.until(() => this.membership?.votersOutgoing.length === 0)
    return node
  }

  async stop(node: SimulatedNode): Promise<void> {
    await this.cluster.run(node.stop())
  }

  leave(node: SimulatedNode): Promise<void> {
    return this.cluster.run(node.core!.membershipService.own.leave())
  }

  /** Restarts the node at another address. */
  async move(node: SimulatedNode, options: SimulatedNode['membership'], address = '127.0.0.2'): Promise<void> {
    await this.stop(node)
    node.address = address
    node.membership = { ...options, advertise: node.url }
    node.start()
  }

  /** Waits until each running node dials all others at their addresses, and has no problem. */
  async expectLinks(): Promise<void> {
    const { nodes } = this.cluster
    await this.cluster.until(() => this.cluster.areCaughtUp())
    await this.cluster.pass(2_500)
    for (const { id: own, core } of nodes) {
      const rows = core!.report.status().members.map(({ id, url }) => [id, url, core!.mesh.identities(id).length])
      expect(rows.sort()).toEqual(nodes.map(({ id, url }) => [id, url, id === own ? 0 : 2]))
      expect(core!.report.ready()).toEqual({ ok: true })
    }
  }

  /** Restarts the founders without their option `cluster`, so that only the log has the addresses. */
  async forgetFounders(): Promise<void> {
    const { nodes } = this.cluster
    for (const node of nodes) {
      await this.stop(node)
      node.membership = { join: [nodes[0]!.url] }
      await this.cluster.restart()
    }
  }

  refused(node: SimulatedNode, why: RegExp): Promise<void> {
    return this.cluster.until(() => why.test(node.core?.report.ready().reason ?? ''))
  }
}

const founders = { n1: 'voter', n2: 'voter', n3: 'voter' }

describe('a node with join', () => {
  it('becomes a learner through a follower, gets the data, and is known to all without a restart', async () => {
    const scene = await Scene.start()
    const { cluster } = scene
    await cluster.append(20)
    await cluster.checkpoint()
    const node = scene.startJoiner()
    await cluster.until(() => node.core?.replica.ready === true)
    expect(await cluster.gapsAt(node)).toEqual([])
    await cluster.pass(2 * PROMOTE_AFTER_MS)
    expect(scene.roles).toEqual({ ...founders, n4: 'learner' })
    for (const { core } of cluster.nodes) {
      const members = core!.report.status().members.map(({ id, url, connected }) => [id, url, connected])
      expect(members).toEqual(cluster.nodes.map(({ id, url }) => [id, url, true]))
      expect(core!.report.ready()).toEqual({ ok: true })
    }
  })

  it('never bootstraps a cluster, even if its option cluster names only itself', async () => {
    const cluster = new Cluster({ nodes: 2 })
    const [absent, node] = cluster.nodes as [SimulatedNode, SimulatedNode]
    node.membership = { join: [absent.url], cluster: { n2: node.url } }
    node.start()
    await cluster.pass(30_000)
    expect(node.core!.report.status()).toMatchObject({ term: 0, lastIndex: 0 })
    expect(node.core!.report.ready().reason).toContain(`no leader has answered; ${absent.url}`)
  })

  it('is promoted only when it has kept up for ten seconds without a restart', async () => {
    const scene = await Scene.start()
    const { cluster } = scene
    const node = scene.startJoiner(true)
    for (let i = 0; i < 3; i++) {
      await cluster.pass(PROMOTE_AFTER_MS - 1_000)
      expect(scene.roles.n4).toBe('learner')
      await scene.stop(node)
      node.start()
    }
    await cluster.until(() => scene.roles.n4 === 'voter')
  })

  it('makes no member warn', async () => {
    const warnings: string[] = []
    const scene = await Scene.start({ prepare: (node) => Object.assign(node, { warnings }) })
    warnings.length = 0
    scene.startJoiner(true)
    await scene.cluster.until(() => scene.roles.n4 === 'voter')
    expect(warnings).toEqual([])
  })

  it.each([0.5, 0.7])('stays a learner while %d of its heap is full, which would raise the alarm', async (share) => {
    const scene = await Scene.start()
    const { cluster } = scene
    const [node, heap] = [cluster.addNode(), new TestHeap()]
    Object.assign(node, { heap, membership: { join: [cluster.leader.url], voter: true } })
    node.start()
    await cluster.until(() => node.core?.replica.ready === true)
    node.run(() => heap.grow(share, { isFull: true }))
    await cluster.pass(2 * PROMOTE_AFTER_MS)
    expect(scene.roles.n4).toBe('learner')
    expect(node.core!.report.ready().warnings).toContainEqual(expect.stringContaining('stays a learner'))
    node.run(() => heap.grow(0, { isFull: true }))
    await cluster.until(() => scene.roles.n4 === 'voter')
  })

  it('is not added before the leader has upgraded older data', async () => {
    const { cluster } = await oldCluster('compacted-3')
    const scene = new Scene(cluster)
    for (const node of cluster.nodes) {
      node.start()
      await cluster.until(() => node.core !== undefined)
      node.core!.membershipService.stop()
    }
    await cluster.until(() => cluster.leader !== undefined)
    const node = scene.startJoiner(false, cluster.leader)
    await scene.refused(node, /has not reached the machine version of the previous release/)
    expect(scene.roles).toEqual(founders)
    cluster.leader.core!.membershipService.start()
    await cluster.until(() => scene.roles.n4 === 'learner')
  })

  it('is not added if the leader cannot reach it at the address that it advertises', async () => {
    const scene = await Scene.start()
    const node = scene.cluster.addNode()
    const [first, second] = scene.cluster.nodes
    node.membership = { join: [first!.url], advertise: second!.url }
    node.start()
    await scene.refused(node, /another process answers there, as 'n2'/)
    expect(scene.roles).toEqual(founders)
  })

  it('takes the place of a vanished learner in a full cluster, and of no other member', async () => {
    const scene = await Scene.start({ nodes: 1 })
    await scene.cluster.allowGrowth()
    const learners = Array.from({ length: 8 }, () => scene.startJoiner(false, scene.cluster.leader))
    await scene.cluster.until(() => learners.every(({ core }) => core?.replica.ready))
    const tenth = scene.startJoiner()
    await scene.refused(tenth, /has 9 members/)
    learners[3]!.crash(true)
    await scene.cluster.until(() => tenth.core!.replica.ready)
    expect(Object.keys(scene.roles)).toHaveLength(9)
    expect(scene.roles).not.toHaveProperty(learners[3]!.id)
  })

  it('replaces its lost directory at the same address, but at another one only through an operator', async () => {
    const scene = await Scene.start()
    const node = await scene.join('voter')
    node.crash()
    node.wipe()
    await scene.cluster.restart()
    node.crash()
    node.wipe()
    node.address = '127.0.0.2'
    node.start()
    await scene.refused(node, /another data directory and address/)
    await scene.cluster.operate({ what: 'add', id: 'n4', url: node.url, promote: true, timeoutMs: 10_000 })
    await scene.cluster.restart()
    expect(scene.urlOf(node)).toBe(node.url)
  })
})

describe('a node whose options would bootstrap a cluster alone', () => {
  it('takes no other member until it has join', async () => {
    const scene = await Scene.start({ nodes: 1 })
    const node = scene.startJoiner()
    await scene.refused(node, /restart 'n1' with the option join/)
    const add = { what: 'add', id: node.id, url: node.url, promote: false, timeoutMs: 5_000 } as const
    await expect(scene.cluster.operate(add)).rejects.toThrow("restart 'n1' with the option join")
    await scene.cluster.allowGrowth()
    await scene.cluster.until(() => scene.roles.n2 === 'learner')
  })

  it('fails if its cluster has other members', async () => {
    const scene = await Scene.start()
    const node = scene.cluster.followers[0]!
    await scene.stop(node)
    node.membership = { cluster: { [node.id]: node.url } }
    node.start()
    await expect(scene.cluster.pass(3_000)).rejects.toThrow('with the option join')
  })
})

it('A node with voter joins through its option cluster, which lists more nodes than the others know', async () => {
  const scene = await Scene.start({ nodes: 1 })
  await scene.cluster.allowGrowth()
  const added = [scene.cluster.addNode(), scene.cluster.addNode()]
  const cluster = Object.fromEntries(scene.cluster.nodes.map(({ id, url }) => [id, url]))
  for (const node of added) node.membership = { cluster, voter: true }
  await scene.cluster.restart()
  expect(scene.roles).toEqual(founders)
})

it('A member that was away votes for a member that its log does not list', async () => {
  const scene = await Scene.start()
  const { cluster } = scene
  const [away, other] = cluster.followers as [SimulatedNode, SimulatedNode]
  const { leader } = cluster
  await scene.stop(away)
  const node = await scene.join('voter')
  await cluster.operate({ what: 'remove', id: other.id, timeoutMs: 10_000 })
  await cluster.pass(1_000)
  await scene.stop(other)
  leader.crash()
  await cluster.restart([away, node])
})

describe('an address', () => {
  it('changes when a member restarts elsewhere, and is used after a restart of all', async () => {
    const scene = await Scene.start()
    const { cluster } = scene
    await scene.forgetFounders()
    for (const node of cluster.nodes) {
      await scene.stop(node)
      node.address = '127.0.0.2'
      node.membership = { join: cluster.nodes.map(({ url }) => url) }
      node.start()
      await cluster.until(() => scene.urlOf(node) === node.url && cluster.areCaughtUp())
    }
    for (const node of cluster.nodes) await scene.stop(node)
    await cluster.restart()
  })

  it.each([3, 5])('changes while %i voters have no leader without the member that moves', async (nodes) => {
    const scene = await Scene.start({ nodes })
    const { cluster } = scene
    const [named, node, ...others] = cluster.nodes as [SimulatedNode, SimulatedNode, ...SimulatedNode[]]
    const down = others.splice(0, (nodes - 1) / 2)
    // The named node lags, so that it cannot win the election.
    await scene.stop(named)
    await cluster.append(1)
    for (const each of [node, ...down, ...others]) each.crash()
    await scene.move(node, { join: [named.url] })
    await cluster.restart([named, node, ...others])
    await cluster.until(() => scene.urlOf(node) === node.url)
    expect(down.map((each) => scene.urlOf(each))).toEqual(down.map(({ url }) => url))
    expect(node.core!.mesh.peerIds).toHaveLength(nodes - 1)
  })

  it('that a member has left no longer counts in the option cluster, also after restarts', async () => {
    const scene = await Scene.start()
    const { cluster } = scene
    const founding = Object.fromEntries(cluster.nodes.map(({ id, url }) => [id, url]))
    // The last node moves more often than the cluster remembers.
    for (const [i, index] of [1, 2, 2, 2, 2, 2].entries()) {
      await scene.move(cluster.nodes[index]!, { cluster: founding }, `127.0.0.${2 + i}`)
      await scene.expectLinks()
    }
    await cluster.checkpoint()
    for (const node of cluster.nodes) await scene.stop(node)
    await cluster.restart(cluster.nodes.slice(1))
  })

  it('of a founder that has left and joined again elsewhere replaces its entry in the option cluster', async () => {
    const scene = await Scene.start()
    const node = scene.cluster.followers[0]!
    await scene.leave(node)
    await scene.stop(node)
    node.wipe()
    await scene.move(node, { join: [scene.cluster.leader.url], voter: true })
    await scene.expectLinks()
  })

  it('in the option cluster that leads to a member by another route stays in use', async () => {
    const cluster = new Cluster({})
    const routes = Object.fromEntries(cluster.nodes.map(({ id, url }) => [id, url.replace('127.0.0.1', PROXY_ADDRESS)]))
    for (const node of cluster.nodes) node.membership = { cluster: { ...routes, [node.id]: node.url } }
    await cluster.restart()
    await cluster.until(() => cluster.nodes.every((node) => new Scene(cluster).urlOf(node) === node.url))
    await cluster.pass(2_000)
    for (const { core } of cluster.nodes) {
      for (const id of core!.mesh.peerIds) expect(core!.mesh.urlOf(id)).toBe(routes[id])
    }
  })

  it('in the option cluster overrides the stored one, so that all members can move at once', async () => {
    const scene = await Scene.start()
    const { cluster } = scene
    for (const node of cluster.nodes) await scene.stop(node)
    for (const node of cluster.nodes) node.address = '127.0.0.2'
    const urls = Object.fromEntries(cluster.nodes.map(({ id, url }) => [id, url]))
    for (const node of cluster.nodes) node.membership = { cluster: urls }
    await cluster.restart()
    await cluster.until(() => cluster.nodes.every((node) => scene.urlOf(node) === node.url))
  })

  it('that is stored is not dialed by a directory that runs elsewhere, since that may be a copy', async () => {
    const scene = await Scene.start()
    const node = scene.cluster.followers[0]!
    const stored = node.url
    await scene.stop(node)
    node.address = '127.0.0.2'
    node.membership = { join: [node.url] }
    node.start()
    await scene.cluster.pass(15_000)
    expect(scene.urlOf(node)).toBe(stored)
    expect(node.core!.mesh.peerIds).toEqual([])
    await scene.refused(node, /has moved .* in its option join/)
  })

  it('is forgotten by members that have all moved, unless their option cluster has it', async () => {
    const scene = await Scene.start()
    const { cluster } = scene
    const moved = [...cluster.nodes]
    const stayed = await scene.join('learner')
    await cluster.checkpoint()
    for (const node of moved) await scene.stop(node)
    for (const node of moved) node.address = '127.0.0.2'
    for (const node of moved) node.membership = { cluster: Object.fromEntries(moved.map(({ id, url }) => [id, url])) }
    for (let starts = 0; starts < 2; starts++) {
      for (const node of moved) await scene.stop(node)
      for (const node of moved) node.start()
      await cluster.pass(10_000, () => moved.some(({ core }) => core?.mesh.peerIds.includes(stayed.id)))
      expect(moved.flatMap(({ core }) => core!.mesh.peerIds)).not.toContain(stayed.id)
      expect(cluster.nodes.map((node) => scene.urlOf(node))).toEqual([...moved.map(({ url }) => url), undefined])
    }
    expect(moved[0]!.core!.report.ready().warnings).toContainEqual(
      expect.stringContaining(`no address of ${stayed.id}`),
    )
    await scene.stop(stayed)
    stayed.membership = { join: [moved[0]!.url] }
    stayed.start()
    await cluster.until(() => scene.urlOf(stayed) === stayed.url && stayed.core!.replica.ready)
  })
})

describe('leave', () => {
  it('removes the leader, whose boot is lost at once, and whose directory only an operator brings back', async () => {
    const scene = await Scene.start()
    const { cluster } = scene
    const { leader: node, followers } = cluster
    await scene.leave(node)
    await cluster.pass(2_000)
    expect(Object.keys(scene.roles).sort()).toEqual(followers.map(({ id }) => id))
    const { replica, report } = cluster.leader.core!
    expect([...replica.machine.sessions.boots()].filter(({ lost }) => lost)).toMatchObject([{ node: node.id }])
    expect(report.status().members.map(({ id }) => id)).toEqual(followers.map(({ id }) => id))
    await scene.stop(node)
    node.membership = { join: [cluster.leader.url], voter: true }
    node.start()
    await scene.refused(node, /was removed from the cluster/)
    await cluster.operate({ what: 'add', id: node.id, url: node.url, promote: true, timeoutMs: 10_000 })
    await cluster.restart()
  })

  it('is refused if another voter has only just gone silent', async () => {
    const scene = await Scene.start()
    const [silent, node] = scene.cluster.followers as [SimulatedNode, SimulatedNode]
    silent.crash(true)
    await expect(scene.leave(node)).rejects.toThrow(`start or remove ${silent.id} first`)
    await scene.cluster.append(1)
    expect(scene.roles).toEqual(founders)
  })

  it('removes the id of a node whose directory was emptied, which then returns only with join', async () => {
    const scene = await Scene.start()
    const { cluster } = scene
    const node = cluster.followers[0]!
    const startEmpty = async () => {
      await scene.stop(node)
      node.wipe()
      node.start()
      await cluster.until(() => node.core !== undefined)
    }
    await startEmpty()
    await scene.leave(node)
    expect(scene.roles).not.toHaveProperty(node.id)
    await startEmpty()
    await scene.refused(node, /is not a member: start it with the option join/)
    node.membership = { join: [cluster.leader.url], voter: true }
    await startEmpty()
    await cluster.until(() => scene.roles[node.id] === 'voter')
  })

  it('is refused while the quorum would be at risk, and for the last voter', async () => {
    const scene = await Scene.start({ nodes: 5 })
    const { cluster } = scene
    const [down, ...others] = cluster.followers
    await scene.stop(down!)
    await cluster.pass(1_000)
    await expect(scene.leave(others[0]!)).rejects.toMatchObject({
      code: 'Precondition',
      message: expect.stringContaining(`start or remove ${down!.id} first`),
    })
    await cluster.restart()
    for (const node of [down!, ...others]) await scene.leave(node)
    await expect(scene.leave(cluster.leader)).rejects.toThrow('the only voter')
  })
})

describe('a command that changes the voters', () => {
  it('removes no voter if another one, which the rest needs, has only just gone silent', async () => {
    const scene = await Scene.start()
    const [silent, node] = scene.cluster.followers as [SimulatedNode, SimulatedNode]
    silent.crash(true)
    const removal = scene.cluster.operate({ what: 'remove', id: node.id, timeoutMs: 10_000 })
    await expect(removal).rejects.toMatchObject({ code: 'Precondition' })
    await scene.cluster.append(1)
    expect(scene.roles).toEqual(founders)
  })

  it('promotes no learner that has only just gone silent', async () => {
    const scene = await Scene.start({ nodes: 1 })
    await scene.cluster.allowGrowth()
    const learner = await scene.join('learner')
    learner.crash(true)
    const promotion = scene.cluster.operate({ what: 'promote', id: learner.id, timeoutMs: 3_000 })
    await expect(promotion).rejects.toMatchObject({ code: 'Timeout' })
    await scene.cluster.append(1)
  })
})

it.each(['running', 'restarted', 'down'])('A node that is removed while %s tells its clients so', async (state) => {
  const scene = await Scene.start()
  const { cluster } = scene
  const node = cluster.followers[0]!
  const client = await cluster.connect([node])
  if (state === 'down') node.crash()
  await cluster.operate({ what: 'remove', id: node.id, timeoutMs: 10_000 })
  await cluster.pass(5_000)
  if (state === 'restarted') await scene.stop(node)
  node.start()
  await cluster.pass(15_000)
  const sent = client.stream('s').append('t', 'x', { timeoutMs: 2_000 })
  await expect(cluster.run(sent)).rejects.toThrow('was removed from the cluster')
  expect(node.core!.report.metrics().raft[0]!.spareVoters).toBeUndefined()
  await cluster.operate({ what: 'add', id: node.id, url: node.url, promote: true, timeoutMs: 10_000 })
  await cluster.run(client.stream('s').append('t', 'x'))
})

it('A learner that was removed before it applied anything does not join again', async () => {
  const scene = await Scene.start()
  const { cluster } = scene
  const node = scene.startJoiner()
  await cluster.until(() => cluster.leader.core!.replica.driver.status().membership!.learners.length > 0)
  node.crash()
  await cluster.operate({ what: 'remove', id: 'n4', timeoutMs: 10_000 })
  node.start()
  await scene.refused(node, /was removed from the cluster/)
  expect(node.core!.mesh.self.joined).toBe(false)
})

it('Of the members that vanish, only a learner that has joined by itself is removed, after ten minutes', async () => {
  const scene = await Scene.start({ nodes: 2, electionTimeoutMs: 3_000 })
  const { cluster } = scene
  const [voter, learner, added] = [await scene.join('voter'), await scene.join('learner'), cluster.addNode()]
  added.start()
  await cluster.operate({ what: 'add', id: added.id, url: added.url, promote: false, timeoutMs: 10_000 })
  await cluster.pass(1_000)
  const { report } = cluster.leader.core!
  const spare = () => [report.metrics().raft[0]!.spareVoters, report.ready().warnings]
  expect(spare()).toEqual([1, undefined])
  for (const node of [voter, learner, added]) node.crash()
  for (let ms = 10_000; ms < VANISHED_AFTER_MS; ms += 10_000) await cluster.pass(10_000)
  expect(scene.roles).toEqual({ ...founders, n4: 'learner', n5: 'learner' })
  await cluster.pass(30_000)
  expect(scene.roles).toEqual({ ...founders, n5: 'learner' })
  expect(spare()).toEqual([0, ['no further voter may fail: the cluster needs 2 of its 3 voters']])
})

describe('founders with empty directories', () => {
  /** Two founders of five voters are down for so long that the others dial them only once a second. */
  async function loseFounders() {
    const scene = await Scene.start({ nodes: 2 })
    const { cluster } = scene
    const lost = [...cluster.nodes]
    const others = [scene.startJoiner(true), scene.startJoiner(true), scene.startJoiner(true)]
    await cluster.until(() => cluster.areCaughtUp())
    expect(lost[0]!.core!.report.ready().warnings).toEqual([expect.stringContaining('restart them with --join')])
    expect(others[0]!.core!.report.ready()).toEqual({ ok: true })
    for (const node of lost) await scene.stop(node)
    for (const node of lost) node.wipe()
    for (const node of lost) node.membership = { cluster: Object.fromEntries(lost.map(({ id, url }) => [id, url])) }
    await cluster.pass(5_000)
    return { scene, cluster, lost, others }
  }

  it('return to their cluster', async () => {
    const { cluster, lost } = await loseFounders()
    await cluster.restart()
    expect(new Set(cluster.nodes.map(({ core }) => core!.report.status().clusterId)).size).toBe(1)
    expect(await cluster.gapsAt(lost[0]!)).toEqual([])
  })

  it('bootstrap nothing once a member has dialed one of them, even after a restart without the members', async () => {
    const { scene, cluster, lost, others } = await loseFounders()
    for (const node of others.slice(1)) await scene.stop(node)
    lost[0]!.start()
    await cluster.pass(2_000)
    for (const node of [others[0]!, lost[0]!]) await scene.stop(node)
    for (const node of lost) node.start()
    await cluster.pass(15_000)
    expect(lost.map(({ core }) => core!.report.status().lastIndex)).toEqual([0, 0])
    expect(lost[0]!.core!.report.ready().warnings).toEqual([expect.stringContaining('knows of a cluster')])
    await cluster.restart()
  })

  it('bootstrap after their wait if there is no member', async () => {
    const cluster = new Cluster({})
    for (const node of cluster.nodes) node.wipe()
    for (const node of cluster.nodes) node.start()
    await cluster.pass(2_900)
    expect(cluster.nodes.map(({ core }) => core!.report.status().term)).toEqual([0, 0, 0])
    await cluster.restart()
  })
})

it.each([1, 2])('An emptied node is added by a leader that has moved, when %i members have moved', async (count) => {
  const scene = await Scene.start()
  const { cluster } = scene
  const [emptied, ...others] = cluster.nodes as [SimulatedNode, SimulatedNode, SimulatedNode]
  const founding = Object.fromEntries(cluster.nodes.map(({ id, url }) => [id, url]))
  for (const node of others.slice(0, count)) {
    await scene.move(node, { cluster: founding })
    await scene.expectLinks()
  }
  if (cluster.leader !== others[0]) await cluster.operate({ what: 'transfer', to: others[0].id, timeoutMs: 5_000 })
  await scene.stop(emptied)
  emptied.wipe()
  emptied.start()
  await scene.expectLinks()
})

it('A learner that hangs shortly before its promotion is not promoted while a voter is down', async () => {
  const scene = await Scene.start({ electionTimeoutMs: 8_000 })
  const { cluster } = scene
  await scene.stop(cluster.followers[0]!)
  const node = scene.startJoiner(true, cluster.leader)
  await cluster.until(() => node.core?.replica.ready === true)
  await cluster.pass(PROMOTE_AFTER_MS / 2)
  node.pause()
  await cluster.pass(2 * PROMOTE_AFTER_MS)
  expect(cluster.leader.core!.replica.driver.status().membership!.learners).toMatchObject([{ id: 'n4' }])
  await cluster.append(1)
})

describe('a node that asks to vote only if it is needed', () => {
  it('waits beside a single voter for a second one, and no more than two are promoted', async () => {
    const scene = await Scene.start({ nodes: 1 })
    const { cluster } = scene
    await cluster.allowGrowth()
    const first = scene.startStandalone()
    await cluster.pass(2 * PROMOTE_AFTER_MS)
    expect(scene.roles).toEqual({ n1: 'voter', n2: 'learner' })
    expect(first.core!.report.ready().warnings).toEqual([expect.stringContaining('no further voter may fail')])
    const seen = cluster.leader.core!.report.status()
    const members = cluster.nodes.map(({ id, core }) => ({ id, role: scene.roles[id], status: core!.report.status() }))
    expect(quorumOf({ seen, members } as unknown as Parameters<typeof quorumOf>[0]).state).toBe(1)
    for (let i = 0; i < 2; i++) scene.startStandalone()
    const voters = () => cluster.leader.core!.replica.driver.status().membership!.voters.length
    await cluster.until(() => voters() > 1)
    expect(voters()).toBe(3)
    await cluster.pass(PROMOTE_AFTER_MS)
    expect(Object.values(scene.roles)).toEqual(['voter', 'voter', 'voter', 'learner'])
    await cluster.operate({ what: 'remove', id: 'n2', timeoutMs: 10_000 })
    await cluster.until(() => Object.values(scene.roles).join() === 'voter,voter,voter')
  })

  it('stays a learner until the upgrade is finalized, and is removed for good if it vanishes before', async () => {
    const scene = await Scene.start({ nodes: 2, isHeldBack: true, vanishedAfterMs: 3_000 })
    const { cluster } = scene
    const old = [...cluster.nodes]
    const [stays, vanishes] = [scene.startStandalone(), scene.startStandalone()]
    await cluster.pass(2 * PROMOTE_AFTER_MS)
    vanishes.crash()
    await cluster.until(() => scene.roles.n4 === undefined)
    expect(scene.roles.n3).toBe('learner')
    expect(encodeMembership(scene.membership!)[0]).toBe(3)
    for (const node of old) {
      await scene.stop(node)
      node.release = 'present'
      await cluster.restart(old)
    }
    await cluster.pass(2_000)
    await cluster.operate({ what: 'upgrade', timeoutMs: 10_000 })
    await cluster.until(() => cluster.areCaughtUp([stays]))
  })
})

describe('a learner that was removed because it had vanished', () => {
  async function vanish(how: (node: SimulatedNode) => void) {
    const scene = await Scene.start({ vanishedAfterMs: 3_000 })
    const node = await scene.join('learner')
    how(node)
    await scene.cluster.until(() => scene.roles.n4 === undefined)
    await scene.cluster.append(1)
    return { scene, cluster: scene.cluster, node }
  }

  it.each(['crash', 'pause'] as const)('joins again by itself after a %s', async (fault) => {
    const { scene, cluster, node } = await vanish((node) => node[fault]())
    if (fault === 'pause') node.resume()
    else await cluster.checkpoint()
    node.start()
    await cluster.until(() => {
      expect(node.core?.readiness.isRemoved).not.toBe(true)
      return scene.roles.n4 === 'learner' && node.core?.replica.ready === true
    })
    expect(await cluster.gapsAt(node)).toEqual([])
    expect(scene.membership!.removed).toBeUndefined()
  })

  it.each(['operator', 'leave'])('stays out after a removal by %s', async (by) => {
    const { scene, cluster, node } = await vanish((node) => node.crash())
    if (by === 'operator') await cluster.operate({ what: 'remove', id: 'n4', timeoutMs: 10_000 })
    else {
      // The node's own request to join must not come first.
      const undo = cluster.nodes.map(({ id }) => cluster.network.cut('n4', id))
      node.start()
      await cluster.until(() => node.core !== undefined)
      const left = node.core!.membershipService.own.leave()
      await cluster.pass(12_000)
      for (const each of undo) each()
      await cluster.run(left)
      await scene.stop(node)
    }
    node.start()
    await scene.refused(node, /was removed from the cluster/)
    expect(scene.roles).toEqual(founders)
  })
})
