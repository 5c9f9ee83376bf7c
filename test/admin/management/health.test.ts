import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { get, trusted } from '../../support/admin.ts'
import { TestAuthority } from '../../support/certificates.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { callApi, WITH_AMQP } from './api-client.ts'

const authority = new TestAuthority()
const inService = [
  ...['alarms', 'virtual-hosts', 'is-in-service', 'ready-to-serve-clients'].map((name) => `health/checks/${name}`),
  'healthchecks/node',
  'healthchecks/node/n2',
  'aliveness-test/%2F',
]

it('measures rates on a node without clients, and reports the loss of one node and of the majority', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const api = (path: string) => callApi(mesh.url('n3'), path)
  const statuses = () => Promise.all(inService.map(async (path) => (await api(path)).status))
  const client = await mesh.client('n1')
  const queue = client.queue('work')
  await queue.declare()
  const busy = await eventually(async () => {
    await queue.send(1)
    const { message_stats: stats } = (await api('queues/%2F/work')).body
    return stats.publish_details.rate > 0 && stats
  })
  // The rate covers at least five seconds.
  expect(busy.publish_details.rate).toBeLessThanOrEqual(busy.publish / 4.9 + 0.1)
  expect(busy.deliver_get_details).toEqual({ rate: 0 })
  expect((await api('overview')).body.message_stats.publish_details.rate).toBeGreaterThan(0)
  await client.close()
  expect((await api('health/checks/node-is-quorum-critical')).body).toEqual({ status: 'ok' })

  await mesh.stopNode('n1')
  await eventually(async () => (await statuses()).every((status) => status === 200))
  await eventually(async () => (await api('nodes/n1')).body.running === false)
  expect((await api('healthchecks/node/n1')).body).toEqual({ status: 'failed', reason: 'n1 is not reachable' })
  expect(await api('health/checks/node-is-quorum-critical')).toMatchObject({
    status: 503,
    body: { status: 'failed', reason: 'without this node, only 1 of 3 voters would be left' },
  })

  await mesh.stopNode('n2')
  await eventually(async () => (await statuses()).every((status) => status === 503))
  for (const { status, body } of await Promise.all(['queues', 'queues/%2F/work', 'overview'].map(api))) {
    expect([status, body]).toEqual([503, { error: 'service_unavailable', reason: 'no leader is known' }])
  }
  expect((await api('health/checks/local-alarms')).status).toBe(200)
  expect((await api('health/checks/alarms')).body.alarms).toEqual([])
  expect((await api('health/checks/node-is-quorum-critical')).body.queues).toEqual([])
})

it('reports a full disk and the connection limit', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ diskReserveBytes: 2 ** 52, connectionsMax: 1 }, 1))
  const api = (path: string) => callApi(mesh.url('n1'), path)
  await eventually(() => mesh.node('n1').status().diskFull)
  const body = { status: 'failed', alarms: [{ node: 'n1', resource: 'disk space' }] }
  for (const path of ['health/checks/alarms', 'health/checks/local-alarms', 'healthchecks/node']) {
    expect(await api(path)).toMatchObject({ status: 503, body })
  }
  expect((await api('aliveness-test/%2F')).status).toBe(503)
  expect((await api('nodes')).body).toMatchObject([{ name: 'n1', running: true, disk_free_alarm: true }])
  expect((await api('health/checks/ready-to-serve-clients')).status).toBe(200)
  await mesh.client('n1')
  expect((await api('health/checks/ready-to-serve-clients')).status).toBe(503)
})

it('checks listeners and the certificate', async () => {
  const tls = await authority.sign('node', ['127.0.0.1'], 40)
  trusted.push(readFileSync(authority.ca, 'utf8'))
  const mesh = closeAfterTest(await LoopbackMesh.prepare(WITH_AMQP, 1))
  const url = mesh.url('n1').replace('ws:', 'wss:')
  const { amqpPort } = await mesh.startNode('n1', { tls, cluster: { n1: url } })
  const check = async (path: string) => {
    const response = await get(url, `/api/health/checks/${path}`, { authorization: `Basic ${btoa('guest:guest')}` })
    return { code: response.status, ...(await response.json()) }
  }
  expect(await check(`port-listener/${amqpPort}`)).toEqual({ code: 200, status: 'ok', port: amqpPort })
  expect(await check('port-listener/1')).toMatchObject({ code: 503, reason: 'No active listener', missing: 1 })
  expect(await check('protocol-listener/amqps,https')).toMatchObject({ code: 200 })
  expect(await check('protocol-listener/amqps,mqtt')).toMatchObject({ code: 503, missing: ['mqtt'] })
  expect(await check('protocol-listener/mqtt')).toMatchObject({ code: 503, missing: 'mqtt' })
  expect(await check('certificate-expiration/5/weeks')).toEqual({ code: 200, status: 'ok' })
  expect(await check('certificate-expiration/2/months')).toMatchObject({ code: 503, expired: [{ node: 'n1' }] })
})
