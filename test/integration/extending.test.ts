/** Tests that a consumer keeps a message that it has extended, although its connection to a real node breaks. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { TcpProxy } from '../support/tcp-proxy.ts'
import { LoopbackMesh } from './mesh.ts'

it('A message that was extended stays with its consumer while the connection is broken, and the others go to another one', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ detachGraceMs: 100 }))
  const proxy = closeAfterTest(await TcpProxy.to(mesh.url('n1')))
  const worker = await mesh.clientOf([proxy.url], { logger: false, reconnect: { initialMs: 10, maxMs: 50 } })
  const jobs = worker.queue('jobs')
  await jobs.declare()
  for (const body of ['long', 'short']) await jobs.send(body)
  const [long, short] = await jobs.receive({ max: 2 })
  expect([long!.body, short!.body]).toEqual(['long', 'short'])
  await long!.extend(60_000)
  proxy.break()

  const other = (await mesh.client('n2')).queue('jobs')
  const [taken] = await other.receive({ max: 2, waitMs: 10_000 })
  // The grace period of the broken connection is over, since the second message has been redelivered.
  expect(taken).toMatchObject({ body: 'short' })
  expect(await other.receive({ max: 2, waitMs: 500 })).toEqual([])
  expect(await other.stats({ consistent: true })).toMatchObject({ ready: 0, unsettled: 2 })

  proxy.restore()
  await long!.ack()
  await taken!.ack()
  expect(await other.stats({ consistent: true })).toMatchObject({ ready: 0, unsettled: 0, settled: 2 })
})
