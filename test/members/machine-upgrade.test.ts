import { describe, expect, it } from 'vitest'
import { silentLogger } from '../../node/logging/logger.ts'
import { MachineUpgrade, RAISE_AFTER_MS } from '../../node/members/machine-upgrade.ts'
import type { MembershipChange, RaftStatus } from '../../raft/index.ts'
import { MACHINE_VERSION_MIN as MIN } from '../../wire/machine-version.ts'
import { HandClock } from '../checkpointing/support.ts'

/** The leader of a cluster of three. Its own release supports two versions more than the one in force. */
class Cluster {
  readonly clock = new HandClock()
  readonly changes: MembershipChange[] = []
  readonly transfers: string[] = []
  outdated: string[] = []
  role: 'leader' | 'follower' = 'leader'
  inForce = MIN
  /** The versions that each linked member has reported. */
  readonly linked = new Map<string, number>([
    ['n2', MIN + 2],
    ['n3', MIN + 2],
  ])
  readonly upgrade: MachineUpgrade

  constructor(allowed = MIN + 2) {
    this.upgrade = new MachineUpgrade({
      clock: this.clock,
      logger: silentLogger,
      own: 'n1',
      known: MIN + 2,
      allowed,
      inForce: () => this.inForce,
      membership: () => ({
        clusterId: 'c',
        voters: ['n1', 'n2', 'n3'].map((id) => ({ id, incarnation: 'a' })),
        votersOutgoing: [],
        learners: [],
      }),
      outdated: () => this.outdated,
      driver: {
        transferLeadership: (to) => this.transfers.push(to!) > 0,
        status: () => ({ established: this.role === 'leader' }) as RaftStatus,
      },
      identities: (node) => {
        if (!this.linked.has(node)) return []
        const known = this.linked.get(node)!
        const machine = { known, allowed: known, inForce: this.inForce }
        return [{ node, incarnation: 'a', bootId: 1, clusterId: 'c', joined: true, machine }]
      },
    })
  }

  poll(): void {
    this.upgrade.observe()
    for (const { change } of this.upgrade.due()) {
      this.changes.push(change)
      if (change.type === 'raise') this.inForce = change.machineVersion
    }
  }

  pass(ms: number): void {
    for (let left = ms; left > 0; left -= 30_000) {
      void this.clock.advance(Math.min(left, 30_000))
      this.poll()
    }
  }
}

describe('the leader', () => {
  it('raises the machine version an hour after the last older release was seen', () => {
    const cluster = new Cluster()
    cluster.linked.set('n3', MIN)
    cluster.pass(2 * RAISE_AFTER_MS)
    expect(cluster.changes).toEqual([])
    cluster.linked.set('n3', MIN + 1)
    cluster.pass(RAISE_AFTER_MS - 60_000)
    expect(cluster.changes).toEqual([])
    cluster.pass(120_000)
    expect(cluster.changes).toEqual([{ type: 'raise', machineVersion: MIN + 1 }])
  })

  it('raises older data to the version of the previous release at once, although a member is gone', () => {
    const cluster = Object.assign(new Cluster(), { inForce: 3 })
    cluster.linked.delete('n3')
    for (let i = 0; i < 2; i++) cluster.poll()
    expect(cluster.changes).toEqual([{ type: 'raise', machineVersion: MIN }])
  })

  it.each([
    { n2: MIN + 2, transfers: [] },
    { n2: MIN, transfers: ['n2'] },
  ])('raises nothing while a refused member runs, and lets the previous release lead: %j', ({ n2, transfers }) => {
    const cluster = Object.assign(new Cluster(), { inForce: MIN - 1, outdated: ['n3'] })
    cluster.linked.set('n2', n2).delete('n3')
    cluster.poll()
    expect([cluster.changes, cluster.transfers]).toEqual([[], transfers])
  })

  it('begins the hour again after a member could not be reached, since it may have an older release now', () => {
    const cluster = new Cluster()
    cluster.pass(RAISE_AFTER_MS - 60_000)
    cluster.linked.delete('n2')
    cluster.pass(60_000)
    cluster.linked.set('n2', MIN + 2)
    cluster.pass(RAISE_AFTER_MS - 60_000)
    expect(cluster.changes).toEqual([])
  })

  it('decides alone, and followers do nothing', () => {
    const cluster = new Cluster()
    cluster.role = 'follower'
    cluster.pass(2 * RAISE_AFTER_MS)
    expect(cluster.changes).toEqual([])
  })
})

describe('a new cluster', () => {
  it('begins with the newest machine version that all initial members support', () => {
    const cluster = new Cluster()
    cluster.linked.set('n3', MIN + 1)
    expect(cluster.upgrade.foundingVersion(['n1', 'n2', 'n3'])).toBe(MIN + 1)
  })

  it('has an unknown version while an initial member is not linked', () => {
    const cluster = new Cluster()
    cluster.linked.delete('n3')
    expect(cluster.upgrade.foundingVersion(['n1', 'n2', 'n3'])).toBe('unknown')
  })
})

describe('the status', () => {
  it('names the members that hold the cluster back', () => {
    const cluster = new Cluster()
    cluster.linked.set('n2', MIN)
    cluster.linked.delete('n3')
    const { waitsFor, ...versions } = cluster.upgrade.status()
    expect(versions).toEqual({ version: MIN, known: MIN + 2 })
    expect(waitsFor).toEqual([
      expect.stringMatching(`^n2 .*version ${MIN}`),
      expect.stringMatching(/^n3 cannot be reached/),
    ])
  })

  it('names the node itself when its operator holds the cluster back', () => {
    expect(new Cluster(MIN).upgrade.status()).toMatchObject({
      version: MIN,
      known: MIN + 2,
      waitsFor: [expect.stringMatching(`^n1 .*version ${MIN}`)],
    })
  })
})
