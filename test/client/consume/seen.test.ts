import { describe, expect, it } from 'vitest'
import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import { connected, lose, publishAll, reopen, watched } from '../support/scene.ts'

const absent = (sequence: number): OutcomeNotice => ({ sequence, code: 'NotFound', message: 'no such queue' })
const absents = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, i) => absent(from + i))

describe('outcomes that the cluster keeps for a client', () => {
  async function deleting(count: number) {
    const scene = await connected({}, (node) => {
      node.auto.control = false
    })
    const deleted = Array.from({ length: count }, (_, i) => watched(scene.client.queue(`q${i}`).delete()))
    await scene.clock.settle()
    expect(scene.node.controls).toHaveLength(count)
    const acknowledged = () => scene.node.settles.map(({ seen, items }) => [seen, items.length])
    const sendOutcomes = async (from: number, to: number) => {
      for (const notice of absents(from, to)) scene.node.socket.outcome(notice)
      await scene.clock.settle()
    }
    return { ...scene, deleted, acknowledged, sendOutcomes }
  }

  it('are acknowledged by a frame of their own if nothing else goes out, before the cluster keeps too many', async () => {
    const { deleted, acknowledged, sendOutcomes } = await deleting(5000)
    await sendOutcomes(1, 1023)
    expect(acknowledged()).toEqual([])
    await sendOutcomes(1024, 1024)
    expect(acknowledged()).toEqual([[1024, 0]])
    await sendOutcomes(1025, 4096)
    await sendOutcomes(4097, 5000)
    expect(acknowledged()).toEqual([
      [1024, 0],
      [4096, 0],
    ])
    expect(deleted.every(({ isSettled, error }) => isSettled && error === undefined)).toBe(true)
  })

  it('are acknowledged again on a new attachment that still keeps them', async () => {
    const scene = await deleting(2000)
    await scene.sendOutcomes(1, 2000)
    expect(scene.acknowledged()).toEqual([[2000, 0]])
    await lose(scene)
    await reopen(scene)
    scene.node.socket.welcome({ lastSequence: 2000, outcomes: absents(1, 2000) })
    await scene.clock.settle()
    expect(scene.acknowledged()).toEqual([
      [2000, 0],
      [2000, 0],
    ])
  })

  it('need no frame of their own while others go out', async () => {
    const { client, node, acknowledged, sendOutcomes } = await deleting(2000)
    await sendOutcomes(1, 1000)
    void client.publish('a.b', 1)
    await sendOutcomes(1001, 2000)
    expect(node.publishes).toMatchObject([{ sequence: 2001, seen: 2000 }])
    expect(acknowledged()).toEqual([])
  })

  it('are acknowledged up to the middle of a frame whose rest has no outcome yet', async () => {
    const { client, clock, node } = await connected()
    const published = publishAll(client, 3)
    await clock.settle()
    node.socket.confirm(2)
    await clock.settle()
    expect(published.map(({ isSettled }) => isSettled)).toEqual([true, true, false])
    void client.publish('a.b', 4)
    await clock.settle()
    expect(node.publishes.at(-1)).toMatchObject({ sequence: 4, seen: 2 })
  })
})
