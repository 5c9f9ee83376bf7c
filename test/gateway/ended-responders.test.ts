import { afterEach, expect, it } from 'vitest'
import { STREAM_SILENCE_MS } from '../../wire/frames/requests.ts'
import { Cluster, stopClusters } from './request-cluster.ts'

afterEach(stopClusters)

it.each([
  ['closed', 1],
  ['expired', 1],
  ['slowConsumer', 1],
  ['socketClosed', 0],
] as const)(
  'a responder that is detached as %s fails %i requests before its grace period ends',
  async (reason, count) => {
    const cluster = new Cluster()
    const [responder, requester] = [cluster.responder('n3'), cluster.client('n1')]
    cluster.ask(requester, 'n1')
    await cluster.requested(responder, 'n3')
    const { machine, requests } = cluster.on('n1')
    requests.perform({ type: 'detached', to: machine.sessions.get(responder.session)!.attachment!, reason })
    await cluster.clock.advance(200)
    expect((await cluster.replied(requester, 'n1')).filter(([, , code]) => code === 'Connection')).toHaveLength(count)
  },
)

it('a responder that a checkpoint shows as detached gets the time of one whose node was lost', async () => {
  const cluster = new Cluster()
  const [responder, requester] = [cluster.responder('n3'), cluster.client('n1')]
  cluster.ask(requester, 'n1')
  await cluster.requested(responder, 'n3')
  responder.detach()
  const node = cluster.on('n1')
  const { entries } = cluster.world
  // An installed checkpoint changes the state without effects.
  node.machine.apply(entries.length, 1, entries.at(-1)!)
  node.requests.resync()
  await cluster.clock.advance(STREAM_SILENCE_MS - 100)
  expect(await cluster.replied(requester, 'n1')).toEqual([])
  await cluster.clock.advance(200)
  expect(await cluster.replied(requester, 'n1')).toEqual([[1, null, 'Connection', expect.stringContaining('lost')]])
})
