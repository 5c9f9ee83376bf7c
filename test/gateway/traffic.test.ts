import { describe, expect, it } from 'vitest'
import { Traffic, UnconfirmedFrames } from '../../node/gateway/traffic.ts'
import type { Effect } from '../../node/machine/index.ts'
import { SettleOutcome } from '../../wire/frames/settle.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { World } from '../machine/support/world.ts'

function observed() {
  const seconds: number[] = []
  const traffic = new Traffic({ published: (each) => void seconds.push(each), acknowledged: () => {} })
  let nowMs = 0
  const frames = new UnconfirmedFrames(traffic, () => nowMs)
  const wait = (ms: number) => {
    nowMs += ms
  }
  return { frames, seconds, traffic, wait }
}

describe('the traffic of a node', () => {
  it('measures each publish frame once, when the last of its messages is confirmed', () => {
    const { frames, seconds, traffic, wait } = observed()
    frames.add(1, 100)
    wait(250)
    frames.add(101, 3)
    frames.confirm(99)
    expect(seconds).toEqual([])
    wait(250)
    frames.confirm(103)
    expect(seconds).toEqual([0.5, 0.25])
    expect([traffic.received, traffic.confirmed]).toEqual([103, 103])
  })

  it('counts refused messages by their codes, and not as confirmed', () => {
    const { frames, traffic } = observed()
    frames.add(1, 2)
    // Sequence 3 is a command, which is no message.
    frames.add(4, 2)
    frames.refuse(2, 'QueueFull')
    frames.refuse(3, 'NotFound')
    frames.refuse(4, 'QueueFull')
    frames.confirm(5)
    expect([traffic.received, traffic.confirmed]).toEqual([4, 2])
    expect([...traffic.refused]).toEqual([['QueueFull', 2]])
  })
})

describe('the machine', () => {
  it('reports how long a consumer held the oldest of the messages that it acknowledges', () => {
    const { client, consumer, world } = consuming()
    client.publish('jobs')
    world.timeMs += 700
    client.publish('jobs')
    world.timeMs += 300
    const heldMs = (effects: readonly Effect[]) => effects.find(({ type }) => type === 'settled')
    expect(heldMs(client.settle(consumer, 1, 2))).toMatchObject({ heldMs: 1_000 })
    expect(heldMs(client.settle(consumer, 1, 2))).not.toHaveProperty('heldMs')
    client.publish('jobs')
    expect(heldMs(client.settle(consumer, 3, 1, 'released'))).not.toHaveProperty('heldMs')
  })

  it('reports why messages became dead letters, once for an entry', () => {
    const { client, consumer } = consuming()
    client.publish('jobs', 'jobs', 'jobs')
    const item = { consumer, count: 1, outcome: SettleOutcome.rejected, ms: 0 }
    const effects = client.settleItems({ ...item, firstDelivery: 1 }, { ...item, firstDelivery: 3 })
    expect(effects.filter(({ type }) => type === 'deadLettered')).toEqual([
      { type: 'deadLettered', reason: 'rejected', count: 2 },
    ])
  })
})

function consuming() {
  const world = new World()
  world.machine.raise(MACHINE_VERSION)
  const client = world.open()
  client.queue('jobs', 'jobs')
  return { client, consumer: client.consume('jobs').consumer, world }
}
