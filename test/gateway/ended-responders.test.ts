import { afterEach, expect, it } from 'vitest'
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
