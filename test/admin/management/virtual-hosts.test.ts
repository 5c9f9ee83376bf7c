import { expect, it } from 'vitest'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { callApi, namesOf, openChannel, WITH_AMQP } from './api-client.ts'

const TOKEN = 'shop-0123456789abcdef'
const ODD = '/eu.west 1'

it('shows each queue in its virtual host under its local name', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(WITH_AMQP, 1))
  const api = (path: string) => callApi(mesh.url('n1'), path)
  const { admin } = await mesh.client('n1')
  for (const vhost of ['shop', ODD, 'empty']) await admin.addVirtualHost(vhost)
  const queues = [
    ['/', 'shop.orders'],
    [ODD, 'orders'],
    ['shop', 'orders'],
  ] as const
  for (const [index, [vhost, name]] of queues.entries()) {
    const channel = await openChannel(mesh, vhost)
    await channel.assertQueue(name)
    for (let i = 0; i <= index; i++) channel.sendToQueue(name, Buffer.from('x'))
    await channel.waitForConfirms()
  }
  const rows = queues.map(([vhost, name], index) => ({ vhost, name, messages: index + 1 }))
  expect((await api('queues?page=1&name=orders&columns=vhost,name,messages')).body.items).toEqual(rows)
  for (const row of rows) {
    expect((await api(`queues/${encodeURIComponent(row.vhost)}/${row.name}`)).body).toMatchObject(row)
  }
  expect((await api('queues/shop?page=1&use_regex=true&name=^orders$')).body.items).toMatchObject([rows[2]])
  expect(namesOf(await api('queues/%2F'))).toEqual(['meshmq.dead-letters', 'shop.orders'])
  expect((await api('vhosts?columns=name,messages')).body).toEqual([
    { name: '/', messages: 1 },
    { name: ODD, messages: 2 },
    { name: 'empty', messages: 0 },
    { name: 'shop', messages: 3 },
  ])
  await admin.removeVirtualHost('empty')
  expect((await api('queues/empty')).status).toBe(404)
})

it("hides other users' virtual hosts", async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: ['root-0123456789abcdef'] }, 1))
  const api = (path: string) => callApi(mesh.url('n1'), path, { auth: `shop:${TOKEN}` })
  const { admin } = closeAfterTest(await mesh.node('n1').connect())
  for (const vhost of ['shop', 'bank', 'denied']) await admin.addVirtualHost(vhost)
  const permissions = { rights: { queues: ['shop.#', 'denied.#'] }, denied: { queues: ['denied.#'] } }
  await admin.setUser('shop', { tokens: { main: TOKEN }, ...permissions })
  expect(namesOf(await api('vhosts'))).toEqual(['shop'])
  expect((await api('aliveness-test/shop')).body).toEqual({ status: 'ok' })
  const body = { error: 'not_authorised', reason: 'User not authorised to access virtual host' }
  for (const path of ['queues/%2F', 'queues/bank', 'queues/bank/x', 'vhosts/bank', 'aliveness-test/denied']) {
    expect(await api(path)).toMatchObject({ status: 401, body })
  }
})
