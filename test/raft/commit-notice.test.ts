import { describe, expect, it } from 'vitest'
import { Cluster } from './support/cluster.ts'
import { TRIO } from './support/solo.ts'

const NOTICE_TICKS = 3

describe('a commit that no append carries', () => {
  function committed() {
    const cluster = new Cluster(TRIO, { tuning: { commitNoticeTicks: NOTICE_TICKS } })
    const leader = cluster.elect()
    cluster.tick(2 * NOTICE_TICKS)
    cluster.propose('a')
    const sentBefore = cluster.sent.length
    cluster.settle()
    expect(leader.appliedTexts).toEqual(['a'])
    return { cluster, leader, followers: cluster.followers(), sent: () => cluster.sent.slice(sentBefore) }
  }

  it('costs no message of its own while the next append may still carry it', () => {
    const { cluster, followers, sent } = committed()
    expect(followers.map((node) => node.appliedTexts)).toEqual([[], []])
    expect(sent().map(({ type }) => type)).toEqual([
      'appendRequest',
      'appendRequest',
      'appendResponse',
      'appendResponse',
    ])
    cluster.propose('b')
    cluster.settle()
    expect(followers.map((node) => node.appliedTexts)).toEqual([['a'], ['a']])
  })

  it('is sent after some ticks if no append follows', () => {
    const { cluster, followers } = committed()
    cluster.tick(NOTICE_TICKS)
    expect(followers.map((node) => node.appliedTexts)).toEqual([['a'], ['a']])
  })

  it('wakes the leader no more once a heartbeat has carried it', () => {
    const { cluster, leader } = committed()
    cluster.tick(NOTICE_TICKS + 1)
    cluster.propose('b')
    cluster.settle()
    leader.core.readIndex(1)
    cluster.settle()
    cluster.tick(NOTICE_TICKS)
    expect(leader.core.dueTicks).toBeGreaterThan(1)
  })

  it('is sent at once to a member whose clients wait for it, and to no other', () => {
    const { cluster, leader, followers } = committed()
    leader.core.expediteCommit(followers[1]!.id)
    cluster.settle()
    expect(followers.map((node) => node.appliedTexts)).toEqual([[], ['a']])
  })
})
