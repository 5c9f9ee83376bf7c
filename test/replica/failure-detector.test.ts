/** What the leader does with the sessions of a node that it cannot reach. */
import { describe, expect, it } from 'vitest'
import { FailureDetector } from '../../node/replica/failure-detector.ts'
import { ManualClock } from '../client/support/manual-clock.ts'
import { GatewayAndMachine } from '../gateway/gateway-and-machine.ts'
import { entryOf } from '../machine/support/frames.ts'
import { Client, World } from '../machine/support/world.ts'

const GRACE_MS = 10_000

/** Node n2 has two sessions. Each holds the message of a queue with its name. */
function scene(version = 5) {
  const world = new World()
  world.machine.raise(version)
  const [, remote] = ['local', 'remote'].map((name, nonce) => {
    const fields = { node: 'n2', bootId: 1, nonce, connection: 1, name, leaseMs: 60_000, detachGraceMs: 1_000 }
    const [attached] = world.node({ type: 'openSession', ...fields, isLocal: name === 'local' })
    const client = new Client(world, attached as never)
    client.queue(name, name)
    client.publish(name)
    return { client, consumer: client.consume(name).consumer }
  })
  const clock = new ManualClock()
  const peer = { isDown: false }
  const watch = new FailureDetector({
    clock,
    group: 0,
    machine: world.machine,
    graceMs: GRACE_MS,
    own: 'n1',
    members: () => ['n1', 'n2'],
    mesh: { connected: () => false, down: () => peer.isDown },
    proposer: { gather: (frame) => void world.applyBytes(entryOf(world.timeMs, [frame])) },
  })
  const pass = async (ms: number) => {
    for (let left = ms; left > 0; left -= 1_000) {
      world.advance(1_000)
      await clock.advance(1_000)
    }
  }
  const released = () => ['local', 'remote'].filter((name) => world.machine.queues.stats(name)!.ready === 1)
  return { world, remote: remote!, peer, watch, pass, released }
}

describe('a node whose process is gone', () => {
  it('loses the messages of its own clients at once, while other clients may still move with theirs', async () => {
    const { remote, peer, watch, pass, released } = scene()
    watch.start()
    peer.isDown = true
    watch.onPeerDown('n2')
    expect(released()).toEqual(['local'])
    await pass(GRACE_MS)
    remote.client.attach([{ consumer: remote.consumer, runs: [[1, 1]] }])
    await pass(GRACE_MS)
    expect(released()).toEqual(['local'])
  })

  it('loses them as soon as there is a new leader, if it was the leader itself', () => {
    const { peer, watch, released } = scene()
    peer.isDown = true
    watch.onPeerDown('n2')
    expect(released()).toEqual([])
    watch.start()
    expect(released()).toEqual(['local'])
  })

  it('keeps them for the grace period in machine version 4', async () => {
    const { peer, watch, pass, released } = scene(4)
    peer.isDown = true
    watch.start()
    await pass(GRACE_MS)
    expect(released()).toEqual([])
  })
})

it('a node that is only silent keeps the messages of all its clients for the grace period', async () => {
  const { watch, pass, released } = scene()
  watch.start()
  await pass(GRACE_MS)
  expect(released()).toEqual([])
  await pass(2_000)
  expect(released()).toEqual(['local', 'remote'])
})

it.each([
  [[], 0],
  [['n2'], 1],
])('with the responsive peers %j, %i stalled pages on n2 lose their sessions', (responsive, count) => {
  const { world, watch } = scene(11)
  const root = world.open({ isLocal: true })
  root.control({ type: 'setUser', user: 'customer', rights: { queues: ['own.{{sub}}'] } })
  root.control({ type: 'setUser', user: 'service', rights: { queues: ['#'] }, quotas: { queuedMessages: 1 } })
  const fields = { node: 'n2', bootId: 1, nonce: 2, connection: 1, name: '', leaseMs: 60_000, detachGraceMs: 1_000 }
  const page = new Client(world, world.node({ type: 'openSession', ...fields, user: 'customer sub=ann' })[0] as never)
  page.control({ type: 'declareQueue', queue: 'own.ann', durable: false, exclusive: true })
  world.open({ user: 'service', isLocal: true }).publish('#own.ann')
  const ended = Array.from({ length: 12 }).flatMap(() => {
    watch.reportSilentNodes(responsive)
    return world.advance(1_000).filter(({ type }) => type === 'slowConsumerEnded')
  })
  expect(ended).toHaveLength(count)
})

it('a gateway reports to the cluster that a client runs in its process', async () => {
  const node = new GatewayAndMachine()
  await node.connect()
  expect([...node.world.machine.sessions.localAttachments('n1')]).toMatchObject([{ node: 'n1' }])
})
