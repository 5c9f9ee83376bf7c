/**
 * Webhooks: events go to the HTTP endpoints of customers. Each endpoint has its own rate limit, and gets its events in
 * order. If one answers with Retry-After, only its own events are delayed.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, RetryAfterError } from 'meshmq'
import { startNode } from 'meshmq/node'

const server = 'ws://127.0.0.1:7291'
const dataDir = await mkdtemp(join(tmpdir(), 'meshmq-webhooks-'))
const node = await startNode({ id: 'n1', listen: '127.0.0.1:7291', dataDir, cluster: { n1: server } })
await node.ready()

/** Stands for the server of a customer. It answers 429 (too many requests) to the first calls. */
async function startEndpoint(refusals: number) {
  const calls: { event: string; atMs: number }[] = []
  const http = createServer(async (request, response) => {
    const event = Buffer.concat(await request.toArray()).toString()
    if (refusals-- > 0) response.writeHead(429, { 'Retry-After': '1' })
    else calls.push({ event, atMs: performance.now() })
    response.end()
  })
  await once(http.listen(0, '127.0.0.1'), 'listening')
  return { http, calls, url: `http://127.0.0.1:${(http.address() as AddressInfo).port}/` }
}
const endpoints = [await startEndpoint(0), await startEndpoint(1)]

const client = await connect(server, { logger: false })
const hooks = client.queue<{ url: string; event: string }>('webhooks')
await hooks.declare({ perKey: { rate: { count: 5, perMs: 500 } }, maxAttempts: 10 })
await hooks.consume(async ({ body: { url, event } }) => {
  const response = await fetch(url, { method: 'POST', body: event })
  console.log(`${event} to ${url}: ${response.status}`)
  if (response.status === 429) throw new RetryAfterError(Number(response.headers.get('Retry-After')) * 1000)
  if (!response.ok) throw new Error(`the endpoint answers ${response.status}`)
})

const events = Array.from({ length: 11 }, (_, i) => `event ${i + 1}`)
const startMs = performance.now()
for (const event of events) for (const { url } of endpoints) await hooks.send({ url, event }, { key: url })
while (endpoints.some(({ calls }) => calls.length < events.length)) await sleep(50)

for (const { calls, http } of endpoints) {
  const order = calls.map(({ event }) => event)
  assert.deepEqual(order, events, 'each endpoint gets its events in order')
  assert.ok(calls[10]!.atMs - startMs > 900, 'the eleventh call waits two times half a second')
  http.close()
}
await client.close()
await node.stop()
await rm(dataDir, { recursive: true })
console.log('done')
