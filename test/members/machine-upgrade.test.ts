import { describe, expect, it } from 'vitest'
import { silentLogger } from '../../node/logging/logger.ts'
import { MachineUpgrade, RAISE_AFTER_MS } from '../../node/members/machine-upgrade.ts'
import type { MembershipChange } from '../../raft/index.ts'
import { HandClock } from '../checkpointing/support.ts'

/** The leader of a cluster of three. Its own release supports version 5. */
class Cluster {
  readonly clock = new HandClock()
  readonly changes: MembershipChange[] = []
  role: 'leader' | 'follower' = 'leader'
  inForce = 3
  /** The versions that each linked member has reported. Undefined if it has reported none. */
  readonly linked = new Map<string, number | undefined>([
    ['n2', 5],
    ['n3', 5],
  ])
  readonly upgrade: MachineUpgrade

  /** The members whose heaps are near the memory alarm. */
  full: string[] = []
  readonly warnings: unknown[] = []

  constructor(allowed = 5, known = 5) {
    this.upgrade = new MachineUpgrade({
      clock: this.clock,
      logger: { ...silentLogger, warn: (_, fields) => void this.warnings.push(fields) },
      own: 'n1',
      known,
      allowed,
      inForce: () => this.inForce,
      membership: () => ({
        clusterId: 'c',
        voters: ['n1', 'n2', 'n3'].map((id) => ({ id, incarnation: 'a' })),
        votersOutgoing: [],
        learners: [],
      }),
      driver: {
        status: () => ({ role: this.role, established: true }),
        changeMembership: (change) => {
          this.changes.push(change)
          if (change.type === 'raise') this.inForce = change.machineVersion
          return { index: 9 }
        },
      },
      resources: async () => this.full.map((node) => ({ node, nearMemoryAlarm: true })),
      identities: (node) => {
        if (!this.linked.has(node)) return []
        const known = this.linked.get(node)
        const machine = known === undefined ? undefined : { known, allowed: known, inForce: this.inForce }
        return [{ node, incarnation: 'a', bootId: 1, clusterId: 'c', joined: true, machine }]
      },
    })
    this.upgrade.start()
  }

  pass(ms: number): void {
    for (let left = ms; left > 0; left -= 60_000) void this.clock.advance(Math.min(left, 60_000))
  }
}

describe('the leader', () => {
  it('raises the machine version an hour after the last older release was seen', () => {
    const cluster = new Cluster()
    cluster.linked.set('n3', undefined)
    cluster.pass(2 * RAISE_AFTER_MS)
    expect(cluster.changes).toEqual([])
    cluster.linked.set('n3', 4)
    cluster.pass(RAISE_AFTER_MS - 60_000)
    expect(cluster.changes).toEqual([])
    cluster.pass(120_000)
    expect(cluster.changes).toEqual([{ type: 'raise', machineVersion: 4 }])
  })

  it.each([
    { inForce: 6, waits: true },
    { inForce: 7, waits: false },
  ])('with a full heap waits only if the upgrade adds the memory alarm: %o', async ({ inForce, waits }) => {
    const cluster = Object.assign(new Cluster(8, 8), { inForce, full: ['n2'] })
    cluster.linked.set('n2', 8).set('n3', 8)
    cluster.pass(RAISE_AFTER_MS)
    for (let seconds = 0; seconds < 200; seconds++) await cluster.clock.advance(1_000)
    expect([cluster.inForce, cluster.warnings]).toEqual(waits ? [inForce, [{ nodes: 'n2' }]] : [8, []])
    cluster.full = []
    for (let seconds = 0; seconds < 70; seconds++) await cluster.clock.advance(1_000)
    expect(cluster.inForce).toBe(8)
  })

  it('begins the hour again after a member could not be reached, since it may have an older release now', () => {
    const cluster = new Cluster()
    cluster.pass(RAISE_AFTER_MS - 60_000)
    cluster.linked.delete('n2')
    cluster.pass(60_000)
    cluster.linked.set('n2', 5)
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
    cluster.linked.set('n3', 4)
    expect(cluster.upgrade.foundingVersion(['n1', 'n2', 'n3'])).toBe(4)
  })

  it('names no version if an initial member supports only the first one, since that release would stop', () => {
    const cluster = new Cluster()
    cluster.linked.set('n3', undefined)
    expect(cluster.upgrade.foundingVersion(['n1', 'n2', 'n3'])).toBeUndefined()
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
    cluster.linked.set('n2', undefined)
    cluster.linked.delete('n3')
    const { waitsFor, ...versions } = cluster.upgrade.status()
    expect(versions).toEqual({ version: 3, known: 5 })
    expect(waitsFor).toEqual([expect.stringMatching(/^n2 .*version 3/), expect.stringMatching(/^n3 cannot be reached/)])
  })

  it('names the node itself when its operator holds the cluster back', () => {
    expect(new Cluster(3).upgrade.status()).toMatchObject({
      version: 3,
      known: 5,
      waitsFor: [expect.stringMatching(/^n1 .*version 3/)],
    })
  })
})
