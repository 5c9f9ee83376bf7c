/** `POST /request/TOPIC`, and its streams. */
import { once } from 'node:events'
import { connect } from 'node:net'
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest'
import { type Client, reply } from '../../../client/index.ts'
import { limits } from '../../../wire/limits.ts'
import { eventually } from '../../support/eventually.ts'
import { LoopbackMesh } from '../mesh.ts'
import { HOUR_MS, httpClient, LINES, linesOf, read, soldOut } from './support.ts'

let mesh: LoopbackMesh
let client: Client
let http: ReturnType<typeof httpClient>

beforeAll(async () => {
  mesh = await LoopbackMesh.start({}, 1)
  http = httpClient(mesh.url('n1'))
})
beforeEach(async () => {
  client = await mesh.client('n1', { logger: false })
})
afterAll(() => mesh.close())

const typed = (text: string, contentType: string) => reply(Buffer.from(text), { contentType })
const untilAborted = ({ signal }: { signal: AbortSignal }) => once(signal, 'abort')

it('passes the bytes of a request and of its reply unchanged', async () => {
  await client.respond('echo', ({ raw, contentType }) => reply(raw, { contentType }))
  for (const [type, body] of [
    ['application/json', '{ "id": 12345678901234567890, "price": 1.50 }'],
    ['application/x-protobuf', '\x00\x01'],
  ] as const) {
    const response = await http.post('/request/echo', body, { 'content-type': type })
    expect([response.status, response.headers.get('content-type'), await response.text()]).toEqual([200, type, body])
  }
})

it('gives a responder values and text, and converts those of its reply', async () => {
  await client.respond('wrap', ({ body }) => ({ got: body }))
  await client.respond('text', () => 'grüße')
  await client.respond('nothing', () => {})
  const form = { 'content-type': 'application/x-www-form-urlencoded' }
  expect(await read(http.post('/request/wrap', '\uFEFF{"sku":7}'))).toEqual([200, { got: { sku: 7 } }])
  expect(await read(http.post('/request/wrap', 'a b', form))).toEqual([200, { got: 'a b' }])
  expect(await read(http.post('/request/nothing'))).toEqual([200, null])
  const text = await http.post('/request/text')
  expect([text.headers.get('content-type'), await text.text()]).toEqual(['text/plain; charset=utf-8', 'grüße'])
})

it('passes headers and the trace context in both directions, whatever their text', async () => {
  const traceparent = '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01'
  await client.respond('inner', ({ headers }) => headers.traceparent)
  await client.respond('outer', async ({ headers }) => {
    const nested = (await client.request('inner', 1)).body
    return reply(nested, { headers: { tenant: headers.tenant, n: 7, 'a b:': 'x\r\nSet-Cookie: y', word: '€' } })
  })
  const response = await http.post('/request/outer', '1', { 'Meshmq-Header-Tenant': 'acme', traceparent })
  expect(await response.text()).toBe(traceparent)
  expect(Object.fromEntries([...response.headers].filter(([name]) => /^meshmq|cookie/.test(name)))).toEqual({
    'meshmq-header-tenant': 'acme',
    'meshmq-header-n': '7',
    'meshmq-header-a%20b%3a': '"x\\r\\nSet-Cookie: y"',
    'meshmq-header-word': Buffer.from('€').toString('latin1'),
  })
})

it("keeps a responder's HTML from running in the dashboard's origin", async () => {
  await client.respond('page', () => typed('<script>1</script>', 'text/html'))
  await client.respond('odd', () => typed('x', 'text/€'))
  expect(Object.fromEntries((await http.post('/request/page')).headers)).toMatchObject({
    'content-type': 'text/html',
    'content-security-policy': 'sandbox',
    'x-content-type-options': 'nosniff',
  })
  expect((await http.post('/request/odd')).headers.get('content-type')).toBe('application/octet-stream')
})

it('sends lines only to a caller that prefers them to JSON', async () => {
  await client.respond('one', () => 1)
  const [lines, whole] = ['application/x-ndjson', 'application/json']
  for (const [accept, expected] of [
    ['*/*', whole],
    [`${lines};q=0`, whole],
    [`${lines}; Q=0.5, ${whole}`, whole],
    [`${whole}, ${lines}`, whole],
    [`${lines}, ${whole}`, lines],
    [`${whole};q=0.9, Application/X-NDJSON; charset=utf-8`, lines],
    [`*/*, ${lines}`, lines],
  ] as const) {
    const response = await http.post('/request/one', '1', { accept })
    await response.text()
    expect(response.headers.get('content-type'), accept).toContain(expected)
  }
})

it('has a status for each way to fail', async () => {
  await client.respond('take', () => Promise.reject(soldOut()))
  await client.respond('crash', ({ body }) => Promise.reject(new TypeError(`no ${body}`)))
  await client.respond('late', untilAborted)
  const cause = { name: 'Error', message: 'sold out', code: 'SOLD_OUT', data: { left: 0 } }
  expect(await read(http.post('/request/take'))).toMatchObject([422, { error: { code: 'Remote', cause } }])
  const crash = { code: 'Remote', cause: { name: 'TypeError', message: 'no 1' } }
  expect(await read(http.post('/request/crash'))).toMatchObject([500, { error: crash }])
  const absent = { code: 'NoResponders', outcome: 'not-applied' }
  expect(await read(http.post('/request/absent'))).toMatchObject([503, { error: absent }])
  expect(await read(http.post('/request/absent', '1', LINES))).toMatchObject([503, { error: absent }])
  expect(await read(http.post('/request/late?timeoutMs=50'))).toMatchObject([504, { error: { code: 'Timeout' } }])
  const malformed = { code: 'Validation', message: expect.stringContaining('not valid JSON') }
  expect(await read(http.post('/request/crash', '{sku:7}'))).toMatchObject([400, { error: malformed }])
})

it.each([
  ['/request/a?timeout=5', "no parameter 'timeout', only timeoutMs"],
  ['/request/a?timeoutMs=5s', 'whole number'],
  ['/request/a?timeoutMs=0', 'above 0'],
  ['/request/a?timeoutMs=1&timeoutMs=2', 'given twice'],
  ['/request/price/quote', 'must be /request/TOPIC'],
  ['/request', 'must be /request/TOPIC'],
  ['/request/100%', 'a % that begins no encoded character'],
  ['/request/a.*', 'a.*'],
])('refuses %s', async (path, text) => {
  const error = { code: 'Validation', outcome: 'not-applied', message: expect.stringContaining(text) }
  expect(await read(http.post(path))).toEqual([400, { error }])
})

it('refuses a body that is too large or compressed, and another method', async () => {
  for (const size of [limits.smallMessageBytesMax, limits.smallMessageBytesMax + 1])
    expect((await http.post('/request/a', new Uint8Array(size))).status).toBe(413)
  expect((await http.post('/request/a', '1', { 'content-encoding': 'gzip' })).status).toBe(400)
  const response = await http.get('/request/a')
  expect([response.status, response.headers.get('allow')]).toEqual([405, 'POST'])
})

it('sends a line for each chunk, and then the end or the error', async () => {
  await client.respond('chunks', async function* ({ body }) {
    yield* ['a\nb', reply({ n: 1 }, { headers: { page: 2 } }), Uint8Array.of(255)]
    yield* [typed('[\n12345678901234567890]', 'application/json'), typed('1}\n{"end":true', 'application/json')]
    if (body === 'fails') throw soldOut()
  })
  const lines = async (body: string) => (await (await http.post('/request/chunks', body, LINES)).text()).split('\n')
  const chunks = [
    '{"body":"a\\nb"}',
    '{"body":{"n":1},"headers":{"page":2}}',
    '{"body":"/w==","encoding":"base64"}',
    '{"body":[ 12345678901234567890],"contentType":"application/json"}',
    `{"body":"${btoa('1}\n{"end":true')}","encoding":"base64","contentType":"application/json"}`,
  ]
  expect(await lines('1')).toEqual([...chunks, '{"end":true}', ''])
  expect(await lines('"fails"')).toEqual([...chunks, expect.stringMatching(/^\{"error":.*"SOLD_OUT"/), ''])
})

it('sends a chunk before the next one exists, and ends the stream when its caller leaves', async () => {
  const ended = Promise.withResolvers()
  await client.respond('tail', async function* (request) {
    yield 'first'
    ended.resolve(await untilAborted(request).then(() => request.signal.reason.code))
  })
  const leaving = new AbortController()
  const response = await http.post(`/request/tail?timeoutMs=${HOUR_MS}`, '1', LINES, leaving.signal)
  expect(Buffer.from((await response.body!.getReader().read()).value!).toString()).toBe('{"body":"first"}\n')
  leaving.abort()
  expect(await ended.promise).toBe('Aborted')
})

it('passes on a stream that is larger than all buffers', async () => {
  await client.respond('export', async function* () {
    for (let n = 0; n < 100; n++) yield { n, padding: 'x'.repeat(50_000) }
  })
  const lines = await Array.fromAsync(linesOf(await http.post('/request/export', '1', LINES)), (line) => line.body?.n)
  expect(lines).toEqual([...Array(100).keys(), undefined])
})

it('cancels all requests of a connection that closes, also pipelined ones', async () => {
  const signals: AbortSignal[] = []
  await client.respond('slow', (request) => {
    signals.push(request.signal)
    return untilAborted(request)
  })
  const socket = connect(mesh.node('n1').port, '127.0.0.1')
  socket.write(`POST /request/slow?timeoutMs=${HOUR_MS} HTTP/1.1\r\nHost: n1\r\nContent-Length: 0\r\n\r\n`.repeat(3))
  await eventually(() => signals.length === 3)
  socket.destroy()
  await eventually(() => signals.every(({ aborted }) => aborted))
  expect(signals.map(({ reason }) => reason.code)).toEqual(['Aborted', 'Aborted', 'Aborted'])
})

it('shows the calls among the services and in the metrics', async () => {
  await client.respond('counted', ({ body }) => (body === 1 ? 1 : Promise.reject(new Error('no'))))
  for (const body of ['1', '1', '2']) await http.post('/request/counted', body)
  const { services } = await client.admin.services()
  expect(services.find(({ pattern }) => pattern === 'counted')).toMatchObject({ answered: 2, failed: 1 })
  const metrics = await (await http.get('/metrics')).text()
  const counts = [...metrics.matchAll(/^meshmq_requests_total\{.*"counted".*outcome="(\w+)".* ([1-9]\d*)$/gm)]
  expect(Object.fromEntries(counts.map(([, outcome, count]) => [outcome, count]))).toEqual({
    answered: '2',
    failed: '1',
  })
})
