import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Client, connect, type Message } from '../../client/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { brokenNames } from '../support/names.ts'
import { LoopbackMesh } from './mesh.ts'

let mesh: LoopbackMesh

beforeAll(async () => {
  mesh = await LoopbackMesh.start({}, 1)
})

afterAll(() => mesh.close())

describe('the id of a message', () => {
  async function idOfFirst(client: Client): Promise<string> {
    const received: Message[] = []
    await client.subscribe('first', (message) => void received.push(message))
    const { id } = await client.publish('first', 1)
    await eventually(() => received.length === 1)
    expect(received[0]!.id).toBe(id)
    return id
  }

  it('begins with a label that differs between clusters and is the same for all clients of one cluster', async () => {
    const other = closeAfterTest(await LoopbackMesh.start({}, 1))
    const id = await idOfFirst(await mesh.client('n1'))
    expect(await idOfFirst(await other.client('n1'))).not.toBe(id)
    const inside = closeAfterTest(await mesh.node('n1').connect())
    const label = (text: string) => text.split('-')[0]
    expect(label(await idOfFirst(inside))).toBe(label(id))
    expect(label(id)).toMatch(/^[0-9a-z]{8}$/)
  })
})

describe('a client that gets bad names from its user', () => {
  it('refuses each of them, and still works', async () => {
    const client = await mesh.client('n1')
    for (const name of brokenNames) {
      const calls = [
        client.queue(name).declare(),
        client.queue('good').bind(name),
        client.queue(name).stats(),
        client.queue(name).receive(),
        client.subscribe(name, () => {}),
        client.subscribe('a', () => {}, { queue: name }),
        client.respond(name, () => {}),
        client.publish(name, 1),
        client.request(name, 1),
      ]
      for (const call of calls) await expect(call).rejects.toMatchObject({ code: 'Validation' })
    }
    await client.publish('good', 1, { requireQueue: false })
  })

  it('can connect under a name that has half of a character', async () => {
    const client = await mesh.client('n1', { name: 'team \ud83d', connectTimeoutMs: 5_000 })
    await client.publish('good', 1, { requireQueue: false })
  })
})

describe('closing', () => {
  it('waits until all earlier publishes are stored', async () => {
    const client = await connect({ servers: mesh.url('n1'), logger: false })
    const published = Array.from({ length: 2_000 }, (_, i) => client.publish('last', i, { requireQueue: false }))
    await client.close()
    expect(new Set((await Promise.all(published)).map(({ id }) => id)).size).toBe(2_000)
  })
})

describe('a server that is not a node', () => {
  const servers: Server[] = []

  async function answering(status: number): Promise<string> {
    const server = createServer((_, response) => response.writeHead(status).end('hello')).listen(0, '127.0.0.1')
    server.on('upgrade', (_, socket) => socket.end(`HTTP/1.1 ${status} No\r\nContent-Length: 0\r\n\r\n`))
    servers.push(server)
    await once(server, 'listening')
    return `127.0.0.1:${(server.address() as AddressInfo).port}`
  }

  afterAll(() => {
    for (const server of servers) server.close()
  })

  it.each([
    [404, 'not a meshmq node'],
    [200, 'not a meshmq node'],
    [502, 'a proxy answers'],
    [503, 'no more connections'],
    [403, '`origins`'],
  ])('and answers HTTP %i gives an error that explains it without showing the password', async (status, text) => {
    const host = await answering(status)
    const lines: unknown[] = []
    const log = (...line: unknown[]) => void lines.push(line)
    const logger = { debug: log, info: log, warn: log, error: log }
    const options = { servers: `ws://ann:s3cret@${host}`, connectTimeoutMs: 2_000, logger }
    const error = (await connect(options).catch((reason: unknown) => reason)) as Error
    expect(error).toMatchObject({ code: 'Connection' })
    expect(error.message).toContain(`HTTP ${status}`)
    expect(error.message).toContain(text)
    expect(lines).toHaveLength(1)
    expect(`${error.stack} ${String((error.cause as Error).stack)} ${JSON.stringify(lines)}`).not.toContain('s3cret')
  })
})
