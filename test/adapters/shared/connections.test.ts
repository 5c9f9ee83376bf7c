/** Operators list and close the connections of every protocol, and see the resources of all members, from any node. */
import { once } from 'node:events'
import { createConnection, type Socket } from 'node:net'
import amqp from 'amqplib'
import { afterAll, beforeAll, expect, it } from 'vitest'
import type { Client, Connection } from '../../../client/index.ts'
import { runCli } from '../../cli/run-cli.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { NO_DELAY } from '../amqp/rabbit.ts'
import { wireClientOf } from '../kafka/cluster.ts'

const PORT = { listen: '127.0.0.1:0' }
const ADDRESS = expect.stringMatching(/^127\.0\.0\.1:\d+$/)
const ignore = () => {}
const audited: unknown[] = []

let mesh: LoopbackMesh

beforeAll(async () => {
  const warn = (message: string, fields: unknown) => void (message === 'audit' && audited.push(fields))
  const logger = { debug: ignore, info: ignore, warn, error: ignore }
  mesh = await LoopbackMesh.start({ amqp: PORT, kafka: PORT, redis: PORT, sqs: PORT, logger })
})
afterAll(() => mesh.close())

const find = ({ admin }: Client, search: string): Promise<Connection> =>
  eventually(async () => (await admin.connections({ search })).connections.find(({ address }) => address))

async function request(protocol: 'redis' | 'sqs', text: string): Promise<Socket> {
  const socket = createConnection(mesh.node('n1').adapterPorts[protocol]!, '127.0.0.1').on('error', ignore)
  closeAfterTest({ close: async () => void socket.destroy() })
  socket.write(text)
  expect(String(await once(socket, 'data'))).toMatch(/^(:0|HTTP\/1.1 200)/)
  return socket
}

it('an AMQP client learns why it was closed, and its message is requeued', async () => {
  const operator = await mesh.client('n2')
  await operator.queue('jobs').declare()
  await operator.queue('jobs').send('one')
  const connection = await amqp.connect(`amqp://127.0.0.1:${mesh.node('n1').amqpPort}`, NO_DELAY)
  const closed = new Promise((resolve) => connection.on('error', ignore).on('close', resolve))
  expect(await (await connection.createChannel()).get('jobs')).not.toBe(false)
  const row = await find(operator, 'amqp')
  expect(row).toMatchObject({ node: 'n1', protocol: 'amqp', address: ADDRESS })
  await operator.admin.closeConnection(row.session)
  expect(String(await closed)).toMatch(/320.*an operator has closed the connection/)
  await eventually(async () => (await operator.queue('jobs').stats()).ready === 1)
  expect(audited).toContainEqual(
    expect.objectContaining({ action: 'closeConnection', subject: `${row.session}`, result: 'done' }),
  )
  await expect(operator.admin.closeConnection(row.session)).rejects.toMatchObject({ code: 'NotFound' })
})

it('closing a Kafka connection ends its fetch', async () => {
  const operator = await mesh.client('n2')
  await (await mesh.client('n1')).stream('events').declare({ retention: 'forever' })
  const fetch = (await wireClientOf(mesh)).fetch('events', 0, { maxWaitMs: 600_000 }).catch(() => 'closed')
  const row = await find(operator, 'kafka')
  expect(row).toMatchObject({ protocol: 'kafka', address: ADDRESS })
  await operator.admin.closeConnection(row.session)
  expect(await fetch).toBe('closed')
})

it('a Redis connection is found by its address, and the CLI closes only that one', async () => {
  const [socket, other] = [await request('redis', 'LLEN a\r\n'), await request('redis', 'LLEN a\r\n')]
  const address = `127.0.0.1:${socket.localPort}`
  const row = await find(await mesh.client('n2'), address)
  expect(row).toMatchObject({ protocol: 'redis', address })
  const close = ['connections', 'close', `${row.session}`, '--server', mesh.url('n3')]
  expect(await runCli(close)).toMatchObject({ code: 2, stderr: expect.stringContaining('--yes') })
  expect(await runCli([...close, '--yes'])).toEqual({ code: 0, stdout: '', stderr: '' })
  await eventually(() => socket.destroyed)
  other.write('LLEN a\r\n')
  expect(String(await once(other, 'data'))).toBe(':0\r\n')
})

it('the HTTP connections of SQS share a row, and are closed together', async () => {
  const list = () => request('sqs', 'POST /?Action=ListQueues HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n')
  const [operator, gone, first, second] = [await mesh.client('n2'), await list(), await list(), await list()]
  gone.destroy()
  await eventually(async () => (await find(operator, 'sqs')).sockets === 2)
  const row = await find(operator, `:${second.localPort}`)
  expect(row).toMatchObject({ protocol: 'sqs', address: `127.0.0.1:${first.localPort}` })
  await operator.admin.closeConnection(row.session)
  await eventually(() => first.destroyed && second.destroyed)
  expect((await find(operator, `:${(await list()).localPort}`)).session).not.toBe(row.session)
})

it('an SDK client connects again with its session, and cannot close itself', async () => {
  const [operator, worker] = [await mesh.client('n2'), await mesh.client('n1', { name: 'worker', logger: false })]
  const { session, address, ageMs } = await find(operator, 'worker')
  await eventually(async () => (await find(operator, 'worker')).ageMs! > ageMs!)
  await operator.admin.closeConnection(session)
  await eventually(async () => (await find(operator, 'worker')).address !== address)
  expect(await find(operator, 'worker')).toMatchObject({ session, protocol: 'sdk', address: ADDRESS })
  await expect(worker.admin.closeConnection(session)).rejects.toMatchObject({ code: 'Precondition' })
  await expect(worker.admin.closeConnection(-1)).rejects.toMatchObject({ code: 'Validation' })
})

it('lists the disk and memory of all members, and names one that is down', async () => {
  const { admin } = await mesh.client('n2')
  await mesh.stopNode('n3')
  const figures = { diskFreeBytes: expect.any(Number), memoryBytes: expect.any(Number), diskFull: false }
  expect(await admin.nodes()).toMatchObject([
    { node: 'n1', ...figures },
    { node: 'n2', ...figures },
    { node: 'n3', problem: 'the member does not answer' },
  ])
})
