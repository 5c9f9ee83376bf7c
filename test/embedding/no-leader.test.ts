import { expect, it, onTestFinished } from 'vitest'
import { connect } from '../../client/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { eventually } from '../support/eventually.ts'

it('a host starts no prefetched message while its node has no leader, and goes on afterwards', async () => {
  const mesh = await LoopbackMesh.start({ leaderlessCloseMs: 1, drainMs: 0, electionTimeoutMs: 300 }, 2)
  const host = await mesh.node('n1').connect({ logger: false, requestTimeoutMs: 30_000 })
  onTestFinished(async () => {
    await host.close({ timeoutMs: 1 })
    await mesh.close()
  })
  const jobs = host.queue<number>('jobs')
  await jobs.declare()
  await jobs.sendBatch([{ body: 1 }, { body: 2 }])
  await host.respond('ping', () => 'pong')
  const started = new Set<number>()
  let finishFirst = () => {}
  const first = new Promise<void>((resolve) => {
    finishFirst = resolve
  })
  await jobs.consume(({ body }) => started.add(body) && first, { concurrency: 1, prefetch: 2 })
  await eventually(async () => started.has(1) && (await jobs.stats()).unsettled === 2)

  await mesh.stopNode('n2')
  // The node refuses other clients when it tells its host.
  await expect(connect(mesh.url('n1'), { logger: false, reconnect: false })).rejects.toThrow('has no leader')
  await host.request('ping', 0)
  finishFirst()
  await host.request('ping', 0)
  expect([...started]).toEqual([1])

  await mesh.startNode('n2')
  await eventually(() => started.has(2))
})
