/**
 * Tests the HTTP side of a real node with requests that offer another protocol, as some clients and proxies send them.
 */
import { Agent, request } from 'node:http'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { LoopbackMesh } from './mesh.ts'

let mesh: LoopbackMesh
let port: number

beforeAll(async () => {
  mesh = await LoopbackMesh.start({}, 1)
  port = mesh.node('n1').port
})

afterAll(() => mesh.close())

interface HttpRequest {
  readonly path: string
  readonly method?: string
  readonly headers?: Record<string, string>
  readonly body?: string
  readonly agent?: Agent
}

interface Answer {
  readonly status: number
  readonly text: string
  /** The client's port of the connection that carried the request. */
  readonly localPort: number | undefined
}

function send({ path, method = 'GET', headers = {}, body, agent }: HttpRequest): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const outgoing = request(
      { host: '127.0.0.1', port, path, method, headers, agent: agent ?? false },
      async (response) => {
        const { localPort } = response.socket
        const chunks: Buffer[] = []
        for await (const chunk of response) chunks.push(chunk)
        resolve({ status: response.statusCode ?? 0, text: Buffer.concat(chunks).toString(), localPort })
      },
    )
    outgoing.on('upgrade', () => reject(new Error('the node accepted an upgrade to an unknown protocol')))
    outgoing.on('error', reject).end(body)
  })
}

/** The headers that Java's HttpClient and `curl --http2` send with their first request. */
const http2 = { Connection: 'Upgrade, HTTP2-Settings', Upgrade: 'h2c', 'HTTP2-Settings': 'AAEAAEAAAAIAAAAA' }

it.each(['/livez', '/healthz', '/readyz', '/status', '/metrics', '/', 'http://elsewhere/livez'])(
  '%s is answered even if the client offers HTTP/2 or a WebSocket',
  async (path) => {
    expect((await send({ path, headers: http2 })).status).toBe(200)
    expect((await send({ path, headers: { Connection: 'upgrade', Upgrade: 'websocket' } })).status).toBe(200)
  },
)

it('a body that comes with the offer arrives whole', async () => {
  const body = JSON.stringify({ id: 'nobody', timeoutMs: 1_000 })
  const headers = { ...http2, 'Content-Type': 'application/json' }
  const framings: Record<string, string>[] = [
    { 'Content-Length': String(body.length) },
    { 'Transfer-Encoding': 'chunked' },
  ]
  for (const framing of framings) {
    const { status, text } = await send({
      path: '/cluster/remove',
      method: 'POST',
      headers: { ...headers, ...framing },
      body,
    })
    expect(status).toBe(404)
    expect(text).toContain('nobody')
  }
})

it('the connection serves further requests, each with an offer of its own', async () => {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  const ports = new Set<number | undefined>()
  for (let i = 0; i < 5; i++) {
    const answer = await send({
      path: '/livez',
      headers: { ...http2, Connection: 'keep-alive, Upgrade, HTTP2-Settings' },
      agent,
    })
    expect(answer.status).toBe(200)
    ports.add(answer.localPort)
  }
  expect(ports.size).toBe(1)
  agent.destroy()
})

it('a path that does not exist is answered with 404, with or without an offer', async () => {
  expect((await send({ path: '/elsewhere', headers: http2 })).status).toBe(404)
})

it('a message that is posted reaches subscribers like any other', async () => {
  const client = await mesh.node('n1').connect()
  const messages = client.subscribe('posted.*')
  await messages.ready
  const headers = { 'Content-Type': 'application/json', 'Meshmq-Header-Tenant': 'acme' }
  const answer = await send({ path: '/publish/posted.order', method: 'POST', headers, body: '{ "order": 1 }' })
  const { value: message } = await messages.next()
  expect(message).toMatchObject({ topic: 'posted.order', body: { order: 1 }, headers: { tenant: 'acme' } })
  expect(answer).toMatchObject({ status: 200, text: `${JSON.stringify({ id: message.id })}\n` })
  expect((await send({ path: '/publish/posted.*', method: 'POST', body: 'x' })).status).toBe(400)
  await client.close()
})

it('posted JSON keeps the digits of a 64-bit id, and is still validated', async () => {
  const client = await mesh.node('n1').connect()
  const messages = client.subscribe('digits')
  await messages.ready
  const request = { path: '/publish/digits', method: 'POST', headers: { 'Content-Type': 'application/json' } }
  const body = '{"id":1790123456789012345}'
  expect((await send({ ...request, body: body.slice(0, -1) })).status).toBe(400)
  await send({ ...request, body })
  const { value: message } = await messages.next()
  expect([Buffer.from(message.raw).toString(), message.body]).toEqual([body, JSON.parse(body)])
  await client.close()
})

it('a web page of another origin cannot post a message', async () => {
  const headers = { Origin: 'https://elsewhere.example' }
  expect((await send({ path: '/publish/posted.order', method: 'POST', headers, body: 'x' })).status).toBe(403)
})
