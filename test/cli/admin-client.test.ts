import { createServer, type RequestListener, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { fetchAdmin, postAdmin } from '../../node/cli/connect/admin-client.ts'

/** Some of the ports that browsers and `fetch` refuse. */
const REFUSED_PORTS = [6000, 10080, 6566, 5060, 5061, 4045, 4190, 6697, 1719, 1720]

let server: Server | undefined
afterEach(() => new Promise((resolve) => (server === undefined ? resolve(undefined) : server.close(resolve))))

/** Listens on the first of the ports that is free. */
async function serve(ports: readonly number[], answer: RequestListener): Promise<string> {
  for (const port of ports) {
    const candidate = createServer(answer)
    const isUp = await new Promise<boolean>((resolve) => {
      candidate.once('error', () => resolve(false))
      candidate.listen(port, '127.0.0.1', () => resolve(true))
    })
    if (!isUp) continue
    server = candidate
    return `ws://127.0.0.1:${(candidate.address() as AddressInfo).port}`
  }
  throw new Error(`none of the ports ${ports.join(', ')} is free`)
}

it('a node is reached on a port that browsers refuse', async () => {
  const url = await serve(REFUSED_PORTS, (_, response) => response.end('{"status":"ok"}'))
  await expect(fetch(url.replace('ws', 'http'))).rejects.toThrow()
  expect(await fetchAdmin(url, '/readyz')).toMatchObject({ ok: true, value: { status: 'ok' } })
})

it('a change carries its body and token, and its redirection is returned, not followed', async () => {
  const seen: unknown[] = []
  const url = await serve([0], async (request, response) => {
    const chunks: Buffer[] = []
    for await (const chunk of request) chunks.push(chunk)
    const { authorization, 'content-type': type } = request.headers
    seen.push([request.method, request.url, authorization, type, Buffer.concat(chunks).toString()])
    response.writeHead(307, { Location: 'http://127.0.0.1:1/cluster/add' }).end('{"leader":{"id":"n2"}}')
  })
  const answer = await postAdmin(url, '/cluster/add', { id: 'né' }, 5_000, { token: 't1' })
  expect(seen).toEqual([['POST', '/cluster/add', 'Bearer t1', 'application/json', '{"id":"né"}']])
  expect(answer).toEqual({ ok: false, value: { leader: { id: 'n2' } }, location: 'http://127.0.0.1:1/cluster/add' })
})

it.each([
  ['closes the connection', ((request) => void request.socket.destroy()) satisfies RequestListener],
  ['answers no JSON', ((_, response) => void response.end('<html>')) satisfies RequestListener],
  [
    'stops in the middle of its answer',
    ((_, response) => void response.write('{', () => response.destroy())) satisfies RequestListener,
  ],
  ['takes longer than allowed', (() => {}) satisfies RequestListener],
])('a server that %s counts as one that does not answer', async (_, answer) => {
  const url = await serve([0], answer)
  expect(await postAdmin(url, '/cluster/add', {}, 200)).toBeUndefined()
})

it('a status request waits as long as a command waits to connect', async () => {
  const url = await serve([0], (_, response) => response.end('{}'))
  const timeout = vi.spyOn(AbortSignal, 'timeout')
  onTestFinished(() => timeout.mockRestore())
  await fetchAdmin(url, '/status')
  await fetchAdmin(url, '/status', { user: 'ann', password: 'secret' })
  expect(timeout.mock.calls).toEqual([[3_000], [15_000]])
})
