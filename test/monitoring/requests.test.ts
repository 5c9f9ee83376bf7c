/** The metrics of requests and `admin.services`, on real nodes. */
import { expect, it } from 'vitest'
import { endOf, never } from '../client/request/services.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { get } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'

const patient = { timeoutMs: 3_600_000 }

/** The samples of a node, by their series without `meshmq_`. */
async function scrape(mesh: LoopbackMesh, node = 'n1'): Promise<Record<string, number>> {
  const text = await (await get(mesh.url(node), '/metrics')).text()
  return Object.fromEntries(
    [...text.matchAll(/^meshmq_(re(?:quest|sponder|cent_request).*) (\S+)$/gm)].map(([, k, v]) => [k, +v!]),
  )
}

const total = (pattern: string, outcome: string) => `requests_total{pattern="${pattern}",outcome="${outcome}"}`

it('each outcome of a request is counted under the pattern of its responder', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const [caller, service] = [await mesh.client('n1'), await mesh.client('n1', { logger: false })]
  let started = 0
  await service.respond('a.*', ({ topic }) => {
    if (topic === 'a.fail') throw new Error('no')
    if (topic === 'a.refuse') throw Object.assign(new Error('no'), { code: 'NO', data: 1 })
    if (topic === 'a.reply') return 1
    started++
    return never()
  })
  await service.respond('stream', async function* ({ body }) {
    yield* [1, 2]
    if (body) throw new Error('no')
  })
  for (const topic of ['a.reply', 'a.refuse', 'a.fail', 'nobody']) await endOf(caller.request(topic, 0, patient))
  const read = async (fails: boolean) => {
    for await (const _ of caller.requestStream('stream', fails, patient));
  }
  for (const fails of [false, true]) await endOf(read(fails))
  const control = new AbortController()
  const open = [control.signal, undefined].map((signal) => endOf(caller.request('a.hang', 0, { ...patient, signal })))
  await eventually(() => started === 2)
  expect(await scrape(mesh)).toMatchObject({ 'requests_in_flight{pattern="a.*"}': 2, 'responders{pattern="a.*"}': 1 })
  control.abort()

  // On a slow machine a short request can also end in another way, or before it is sent.
  await service.respond('slow', never)
  await service.respond('busy', never, { concurrency: 1 })
  void endOf(caller.request('busy', 0, patient))
  for (const series of [total('slow', 'timeout'), total('busy', 'overloaded')]) {
    await eventually(async () => {
      await endOf(caller.request(series.includes('slow') ? 'slow' : 'busy', 0, { timeoutMs: 200 }))
      return (await scrape(mesh))[series]! > 0
    })
  }

  await service.close({ timeoutMs: 1 })
  await Promise.all(open)
  const samples = await scrape(mesh)
  const countsOf = (pattern: string) =>
    ['answered', 'failed', 'timeout', 'overloaded', 'lost', 'cancelled'].map((each) => samples[total(pattern, each)])
  expect(countsOf('a.*')).toEqual([2, 1, 0, 0, 1, 1])
  expect(countsOf('stream')).toEqual([1, 1, 0, 0, 0, 0])
  expect(samples).toMatchObject({
    requests_without_responder_total: 1,
    'recent_requests_without_responder{topic="nobody"}': 1,
    'requests_answered_with_error_total{pattern="a.*"}': 1,
    'requests_in_flight{pattern="a.*"}': 0,
    'request_duration_seconds_count{pattern="a.*"}': 3,
    'request_duration_seconds_count{pattern="stream"}': 2,
  })
})

it('200 patterns have series of their own, and the others share one', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const client = await mesh.client('n1')
  const topics = Array.from({ length: 230 }, (_, i) => `topic.${i}`)
  await Promise.all(topics.map((topic) => client.respond(topic, () => 1)))
  await Promise.all(topics.map((topic) => client.request(topic, 0, patient)))
  const samples = await scrape(mesh)
  expect(new Set(Object.keys(samples).flatMap((series) => series.match(/pattern="[^"]*"/) ?? [])).size).toBe(200)
  expect(samples).toMatchObject({
    'requests_total{others="true",outcome="answered"}': 30,
    'request_duration_seconds_count{others="true"}': 30,
    'responders{others="true"}': 30,
  })
})

it('three nodes count each request once, and admin.services names a member whose counts it lacks', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  await (await mesh.client('n2')).respond('price', () => 1)
  for (const [i, node] of mesh.ids.entries()) {
    const client = await mesh.client(node)
    for (let n = 0; n < 2 ** i; n++) await client.request('price', 0, patient)
    await client.close()
  }
  const all = await Promise.all(mesh.ids.map((node) => scrape(mesh, node)))
  expect(all.map((samples) => samples[total('price', 'answered')])).toEqual([1, 2, 4])
  expect(all.map((samples) => samples['responders{pattern="price"}'])).toEqual([0, 1, 0])
  const { admin } = await mesh.client('n1')
  const service = (answered: number) => ({ pattern: 'price', answered, instances: [{ node: 'n2', answered }] })
  expect(await admin.services()).toMatchObject({ incomplete: [], services: [service(7)] })
  const far = await mesh.client('n2', { logger: false })
  await far.respond('rate', () => Promise.reject(new TypeError('no')))
  for (const topic of ['rate', 'nobody']) await endOf(far.request(topic, 0, patient))
  expect((await admin.services({ search: 'rate' })).services[0]!.instances).toMatchObject([
    { address: expect.stringMatching(/^127\.0\.0\.1:\d+$/), lastError: { name: 'TypeError', message: 'no' } },
  ])
  expect((await admin.problems()).topicsWithoutResponder!.rows).toEqual([{ topic: 'nobody', requests: 1 }])
  await mesh.stopNode('n3')
  expect(await admin.services({ search: 'price' })).toMatchObject({ incomplete: ['n3'], services: [service(3)] })
})
