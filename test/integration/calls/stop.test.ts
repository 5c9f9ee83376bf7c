/** Calls over HTTP while their node stops, behind one address. */
import { once } from 'node:events'
import { request } from 'node:http'
import { json } from 'node:stream/consumers'
import { expect, it } from 'vitest'
import { Balancer } from '../../../jepsen-lite/cluster/balancer.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { LoopbackMesh } from '../mesh.ts'
import { HOUR_MS, httpClient, LINES, linesOf, read } from './support.ts'

it('answers the open calls, ends the waits, and sends the next call to another node', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ drainMs: 60_000 }))
  const balancer = await Balancer.open(mesh.urls)
  closeAfterTest({ close: async () => balancer.close() })
  balancer.setHealthy((index) => index === 0)
  const [client, http] = [await mesh.client('n2'), httpClient(balancer.url)]
  const released = Promise.withResolvers<string>()
  let begun = 0
  await client.respond('slow', () => {
    begun++
    return released.promise
  })
  await client.respond('words', async function* () {
    yield 'a'
    yield await released.promise
  })
  await client.queue('jobs').declare({ results: { ttlMs: HOUR_MS } })
  const job = `/job/jobs/${await http.send('/send/jobs')}`

  // The node sends `100 Continue` when it has begun to serve a request.
  const begin = async (method: string, path: string) => {
    const headers = { expect: '100-continue' }
    const begun = request(`${balancer.url.replace('ws', 'http')}${path}`, { method, headers })
    const answer = once(begun, 'response').then(async ([response]) => [response.statusCode, await json(response)])
    await once(begun, 'continue')
    return { begun, answer }
  }
  const wait = await begin('GET', `${job}?waitMs=${HOUR_MS}`)
  wait.begun.end()
  const upload = await begin('POST', '/send/jobs')
  const slow = http.post('/request/slow')
  const stream = await http.post('/request/words', '1', LINES)
  const watch = await http.get(job, LINES)
  await eventually(() => begun === 1)

  const events = (await mesh.client('n1', { logger: false })).status()
  const stopped = mesh.stopNode('n1')
  upload.begun.end('late')
  balancer.setHealthy(() => true)
  expect(await upload.answer).toEqual([200, { id: expect.any(String) }])
  expect(await wait.answer).toMatchObject([200, { state: 'waiting' }])
  expect((await Array.fromAsync(linesOf(watch))).at(-1)).toMatchObject({ error: { code: 'Draining' } })
  // This client is told to leave together with the one that serves HTTP.
  for await (const { type } of events) if (type === 'disconnected') break
  released.resolve('b')
  const answer = await slow
  expect([answer.status, answer.headers.get('connection'), await answer.text()]).toEqual([200, 'close', 'b'])
  expect(await Array.fromAsync(linesOf(stream))).toEqual([{ body: 'a' }, { body: 'b' }, { end: true }])
  await stopped
  expect(await read(http.get(job))).toMatchObject([200, { state: 'waiting' }])
})

it('gives a request that outlasts the grace period an error, and no broken connection', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ drainMs: 200 }))
  const client = await mesh.client('n2', { logger: false })
  const begun = Promise.withResolvers<void>()
  await client.respond('slow', ({ signal }) => {
    begun.resolve()
    return once(signal, 'abort')
  })
  const answer = read(httpClient(mesh.url('n1')).post(`/request/slow?timeoutMs=${HOUR_MS}`))
  await begun.promise
  await mesh.stopNode('n1')
  expect(await answer).toMatchObject([503, { error: { outcome: 'unknown' } }])
  await client.close({ timeoutMs: 1 })
})
