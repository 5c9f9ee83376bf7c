import { createServer, request, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, describe, expect, it } from 'vitest'
import { createAdminHandler, type MessagePublisher } from '../../node/admin/index.ts'
import type { AdminSource } from '../../node/admin/source.ts'
import { Access } from '../../node/auth/access.ts'
import { MeshError } from '../../wire/errors.ts'
import { limits } from '../../wire/limits.ts'

const servers: Server[] = []
afterEach(async () => {
  for (const server of servers.splice(0)) {
    server.closeAllConnections()
    await new Promise((resolve) => server.close(resolve))
  }
})

type Body = string | Uint8Array<ArrayBuffer>

async function serve({ error, tokens = [] }: { error?: MeshError; tokens?: string[] } = {}) {
  const seen: { topic: string; body: unknown; headers: Readonly<Record<string, string>> }[] = []
  const publisher: MessagePublisher = {
    publish: async (topic, body, options) => {
      if (error !== undefined) throw error
      seen.push({ topic, body, ...options })
      return { id: 'm-1' }
    },
    countRefused: () => {},
    accepts: (origin) => origin === 'http://localhost:3000',
  }
  const server = createServer(
    createAdminHandler({ knowsUsers: () => ({ ok: true }) } as AdminSource, { publisher, access: new Access(tokens) }),
  )
  servers.push(server)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  const post = async (path: string, body: Body, headers: Record<string, string> = {}) => {
    const url = `http://127.0.0.1:${port}${path}`
    const response = await fetch(url, { method: 'POST', headers: { connection: 'close', ...headers }, body })
    return { status: response.status, value: (await response.json()) as { error?: { message: string } } }
  }
  return { post, seen, port }
}

const bytes = Uint8Array.of(0xff, 0)
const typed = (type: string) => ({ 'content-type': type })

describe('a message over HTTP', () => {
  it.each<[string, Body, unknown]>([
    ['application/json', '{ "order": 1 }', { order: 1 }],
    ['application/problem+json; charset=utf-8', '[null]', [null]],
    ['text/plain', 'grüße', 'grüße'],
    ['text/csv; charset="UTF-8"', 'a,b', 'a,b'],
    ['application/x-www-form-urlencoded', 'as curl -d sends it', 'as curl -d sends it'],
    ['application/octet-stream', bytes, bytes],
    ['image/png', bytes, bytes],
  ])('of the type %s is published with its kind of body', async (type, sent, body) => {
    const { post, seen } = await serve()
    expect(await post('/publish/orders.created', sent, typed(type))).toEqual({ status: 200, value: { id: 'm-1' } })
    const contentType = body === bytes ? { contentType: type } : {}
    expect(seen).toEqual([{ topic: 'orders.created', body, headers: {}, requireQueue: true, ...contentType }])
  })

  it('may be discarded only if its query says so', async () => {
    const { post, seen } = await serve()
    expect(await post('/publish/a?requireQueue=no', 'x')).toMatchObject({ status: 400 })
    await post('/publish/a?requireQueue=false', 'x')
    expect(seen).toMatchObject([{ topic: 'a', requireQueue: false }])
    const refusing = await serve({ error: new MeshError('Unroutable', 'no queue is bound') })
    expect(await refusing.post('/publish/a', 'x')).toMatchObject({ status: 422 })
  })

  it('gets its Meshmq-Header headers and its trace context', async () => {
    const { post, seen } = await serve()
    const grüße = Buffer.from('grüße').toString('latin1')
    const headers = { 'Meshmq-Header-Tenant': 'acme', 'meshmq-header-greeting': grüße, traceparent: '00-a-b-01' }
    await post('/publish/a%2Fb.%C3%BC', '', headers)
    expect(seen).toMatchObject([
      { topic: 'a/b.ü', headers: { tenant: 'acme', greeting: 'grüße', traceparent: '00-a-b-01' } },
    ])
    expect(Object.keys(seen[0]!.headers)).toHaveLength(3)
  })

  it.each<[string, string, Body, Record<string, string>, RegExp]>([
    ['JSON that is cut short', 'a', '{ "a"', typed('application/json'), /not valid JSON/],
    ['text that is no UTF-8', 'a', bytes, typed('text/plain'), /not valid UTF-8/],
    ['text in another charset', 'a', 'x', typed('text/plain; charset=latin1'), /must be UTF-8, not latin1/],
    ['a compressed body', 'a', 'x', { 'content-encoding': 'gzip' }, /must not be encoded as gzip/],
    ['a topic with slashes', 'orders/created', 'x', {}, /words joined by dots: \/publish\/orders\.created/],
    ['a topic with a lonely %', '100%', 'x', {}, /a % that begins no encoded character/],
  ])('is rejected for %s', async (_problem, topic, body, headers, message) => {
    const { post, seen } = await serve()
    const error = { code: 'Validation', outcome: 'not-applied', message: expect.stringMatching(message) }
    expect(await post(`/publish/${topic}`, body, headers)).toEqual({ status: 400, value: { error } })
    expect(seen).toEqual([])
  })

  it('is rejected if it is too large, whether or not its length is known in advance', async () => {
    const { post, port } = await serve()
    const large = new Uint8Array(limits.messageBytesMax + 1)
    const tooLarge = { status: 413, value: { error: { code: 'PayloadTooLarge', outcome: 'not-applied' } } }
    expect(await post('/publish/a', large)).toMatchObject(tooLarge)
    const status = await new Promise((resolve, reject) => {
      const path = '/publish/a'
      const chunked = request({ host: '127.0.0.1', port, path, method: 'POST' }, ({ statusCode }) =>
        resolve(statusCode),
      )
      chunked.on('error', reject)
      for (let i = 0; i < 3; i++) chunked.write(large.subarray(limits.messageBytesMax / 2))
      chunked.end()
    })
    expect(status).toBe(413)
  })

  it.each([
    ['NoQuorum', 503, 'unknown'],
    ['DiskFull', 507, 'not-applied'],
    ['Timeout', 504, 'unknown'],
    ['Validation', 400, 'not-applied'],
  ] as const)('that ends with %s is answered with %i and the outcome', async (code, status, outcome) => {
    const { post } = await serve({ error: new MeshError(code, 'why') })
    expect(await post('/publish/a', 'x')).toEqual({ status, value: { error: { code, message: 'why', outcome } } })
  })

  it('needs a token where clients need one', async () => {
    const { post, seen } = await serve({ tokens: ['secret'] })
    expect(await post('/publish/a', 'x')).toMatchObject({ status: 401, value: { error: { code: 'Unauthorized' } } })
    expect(seen).toEqual([])
    expect(await post('/publish/a', 'x', { authorization: 'Bearer secret' })).toMatchObject({ status: 200 })
  })

  it('from a web page is published only if pages of its origin may connect', async () => {
    const { post, seen } = await serve()
    for (const origin of ['https://elsewhere.example', 'null']) {
      expect(await post('/publish/a', 'x', { origin })).toMatchObject({ status: 403 })
    }
    expect(seen).toEqual([])
    expect(await post('/publish/a', 'x', { origin: 'http://localhost:3000' })).toMatchObject({ status: 200 })
  })

  it('is accepted only as POST', async () => {
    const { port } = await serve()
    const answer = await fetch(`http://127.0.0.1:${port}/publish/a`)
    expect([answer.status, answer.headers.get('allow')]).toEqual([405, 'POST'])
  })
})
