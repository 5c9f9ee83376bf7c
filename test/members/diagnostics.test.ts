import { expect, it } from 'vitest'
import type { LogFields } from '../../node/logging/logger.ts'
import { Diagnostics } from '../../node/members/diagnostics.ts'
import type { Membership, VoteRequest } from '../../raft/index.ts'

const membership: Membership = { clusterId: 'c', voters: [], votersOutgoing: [], learners: [] }

/** A node n1 of a cluster of three, which has a link to n2, and a clock that moves on by a second at a time. */
class Scene {
  readonly lines: string[] = []
  readonly replica: { role: { leader: string | undefined }; membership: Membership | undefined } = {
    role: { leader: undefined },
    membership: undefined,
  }
  aheadMs: number | undefined
  knowsCluster = false
  #nowMs = 0
  #timer: () => void = () => {}
  readonly watch: Diagnostics

  constructor(founded = false) {
    const none = () => {}
    const warn = (message: string, fields: LogFields = {}) =>
      void this.lines.push([message, ...Object.values(fields)].join(' | '))
    this.watch = new Diagnostics({
      clock: {
        now: () => this.#nowMs,
        setTimer: (_ms, callback) => {
          this.#timer = callback
          return none
        },
        defer: none,
      },
      config: {
        id: 'n1',
        cluster: { n1: 'ws://a:1', n2: 'ws://b:1', n3: 'ws://c:1' },
        join: [],
        logger: { debug: none, info: none, warn, error: none },
      },
      replica: this.replica,
      founded,
      knowsCluster: () => this.knowsCluster,
      ids: () => ['n1', 'n2', 'n3'],
      connected: (member) => member === 'n2',
      directoriesOf: () => [],
      newestMembership: () => this.replica.membership,
      clockAheadMs: () => this.aheadMs,
    })
    this.watch.start()
  }

  /** Lets this many seconds pass. Returns the lines that were logged, each once. */
  seconds(count: number): string[] {
    this.lines.length = 0
    for (let i = 0; i < count; i++) {
      this.#nowMs += 1_000
      this.#timer()
    }
    return [...new Set(this.lines)]
  }
}

it('names the members that a new cluster waits for, after a moment', () => {
  const scene = new Scene()
  expect(scene.seconds(5)).toEqual([])
  expect(scene.seconds(3)).toEqual(['there is no cluster yet: a new one needs all of its members | n3'])
})

it('does not mistake a cluster whose nodes all restart for a new one', () => {
  const lines = new Scene(true).seconds(8)
  expect(lines).toEqual(['no leader is known: a majority of the members must be running and connected | n3'])
})

it('reports that a cluster has lost its leader, but not during an election', () => {
  const scene = new Scene()
  scene.replica.membership = membership
  expect(scene.seconds(4)).toEqual([])
  scene.replica.role.leader = 'n2'
  expect(scene.seconds(10)).toEqual([])
  scene.replica.role.leader = undefined
  expect(scene.seconds(7)).toEqual(['no leader is known: a majority of the members must be running and connected | n3'])
})

it('reports a member that was started with another list', () => {
  const scene = new Scene()
  const ask = (bootstrap: string[]) =>
    scene.watch.onVoteRequest({ type: 'voteRequest', from: 'n2', bootstrap } as unknown as VoteRequest)
  ask(['n3', 'n2', 'n1'])
  expect(scene.lines).toEqual([])
  ask(['n1', 'n2'])
  expect(scene.lines).toEqual([
    'a member was started with another list of members: the cluster cannot bootstrap until the lists are equal | n2 | n1 n2 | n1 n2 n3',
  ])
})

it('reports a clock that is wrong by more than two seconds', () => {
  const scene = new Scene()
  scene.replica.role.leader = 'n2'
  scene.aheadMs = 2_000
  expect(scene.seconds(1)).toEqual([])
  scene.aheadMs = -61_200
  expect(scene.seconds(1)).toEqual(["this machine's clock is 61 s behind those of the other members"])
})

it('says why an empty node that a member has reached bootstraps no cluster', () => {
  const scene = new Scene()
  scene.knowsCluster = true
  expect(scene.seconds(60)).toEqual([expect.stringContaining('a member of a cluster has reached this empty node')])
})
