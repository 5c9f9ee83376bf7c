/** Tests `meshmq timeline`, and what it says if the node has no journal. */
import { rmSync } from 'node:fs'
import { expect, it } from 'vitest'
import { connect } from '../../client/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { importReleased } from '../releases/released.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { freePorts, realDiskFolder } from '../support/place.ts'
import { runCli } from './run-cli.ts'

it('prints the events of an order, and find points to them', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const run = (...args: string[]) => runCli([...args, '-s', mesh.url('n1')])
  const [shop, billing] = [await mesh.client('n1', { name: 'shop' }), await mesh.client('n1', { name: 'billing-1' })]
  const queue = billing.queue('billing')
  await queue.declare()
  await queue.bind('orders.*')
  const correlationId = 'order-4711'
  const order = await shop.publish('orders.created', 1, { correlationId })
  await (await queue.receive())[0]!.nack({ delayMs: 0, error: new Error('card\ndeclined\x1b[2J') })
  await (await queue.receive({ waitMs: 10_000 }))[0]!.ack()
  const invoice = await billing.publish('invoices.made', 2, { correlationId, requireQueue: false })

  const { stdout } = await run('timeline', correlationId)
  expect(stdout.replaceAll(/\d{4}-[\d-]+T[\d:.]+Z/g, 'TIME').split('\n')).toEqual([
    `TIME  orders.created  published by shop as ${order.id}`,
    'TIME    billing       attempt 1 by billing-1 failed: Error: card declined\\u001b[2J',
    'TIME    billing       acknowledged by billing-1',
    `TIME  invoices.made   published by billing-1 as ${invoice.id}`,
    expect.stringMatching(/^ +routed to no queue$/),
    'n1 knows everything since TIME, except about older messages.',
    '',
  ])
  const json = JSON.parse((await run('timeline', order.id, '--json')).stdout)
  expect(json).toEqual(JSON.parse(JSON.stringify(await shop.timeline(order.id))))
  expect((await run('timeline', '2027-7002')).stdout).toMatch(/^n1 knows no message .* may still be queued\.\nn1 knows/)
  expect((await run('find', order.id)).stdout).toMatch(/ by shop\n.*\n'meshmq timeline [\w-]+' shows what/)
  expect((await run('find', correlationId)).stderr).toContain("'meshmq timeline' also takes a correlation id")
})

it('names the option if the journal is disabled', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ journalBytesMax: 0 }, 1))
  const { stdout, stderr } = await runCli(['timeline', 'order-1', '-s', mesh.url('n1')])
  expect([stdout, stderr]).toEqual(['', expect.stringContaining('n1 keeps no journal, since its journalBytesMax is 0')])
})

it('asks for an upgrade of a node of the previous release, whatever the permissions of the user', async () => {
  const { startNode } = await importReleased('node/index.js')
  const [[port], dataDir] = [await freePorts(1), realDiskFolder()]
  const url = `ws://127.0.0.1:${port}`
  const options = { id: 'n1', listen: `127.0.0.1:${port}`, cluster: { n1: url }, dataDir, tokens: ['master'] }
  const node = await startNode({ ...options, thread: false, logger: false })
  closeAfterTest({ close: () => node.stop().finally(() => rmSync(dataDir, { recursive: true })) })
  await node.ready()
  const root = closeAfterTest(await connect({ servers: [url], token: 'master', logger: false }))
  const token = 'the-token-of-ann-0123456789'
  await root.admin.setUser('ann', { tokens: { token }, rights: { read: ['#'] } })
  for (const each of ['master', token]) {
    const { stderr } = await runCli(['timeline', 'order-1', '-s', url], { environment: { MESHMQ_TOKEN: each } })
    expect(stderr).toContain("there is no query 'timeline' in the release of this node: upgrade the node")
  }
})
