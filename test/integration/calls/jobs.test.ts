/** `POST /send/QUEUE` and `GET /job/QUEUE/ID`. */
import { expect, it } from 'vitest'
import { HOUR_MS, LINES, linesOf, read, startSecured } from './support.ts'

it('sends a job with its bytes, headers and options', async () => {
  const { root, http } = await startSecured()
  const body = '{ "price": 1.50 }'
  const post = () => read(http.post('/send/jobs?dedupId=a%26b&key=k&priority=2', body, { 'meshmq-header-tenant': 'x' }))
  const [status, { id }] = await post()
  expect([status, await post()]).toEqual([200, [200, { id, duplicate: true }]])
  expect(await root.queue('jobs').status({ dedupId: 'a&b' })).toMatchObject({ id })
  const [job] = await root.queue('jobs').receive()
  expect(job).toMatchObject({ id, key: 'k', priority: 2, body: { price: 1.5 }, headers: { tenant: 'x' } })
  expect(Buffer.from(job!.raw).toString()).toBe(body)
  const later = await http.send(`/send/jobs?delayMs=${HOUR_MS}`)
  expect(await read(http.get(`/job/jobs/${later}`))).toMatchObject([
    200,
    { state: 'delayed', dueAt: expect.any(String) },
  ])
})

it('stores no job that is malformed, and counts the refusals', async () => {
  const { root, http } = await startSecured()
  for (const [path, body] of [
    ['/send/jobs', '{pages:3}'],
    ['/send/jobs?priority=1000', '1'],
    ['/send/jobs?delay=5', '1'],
  ] as const)
    expect(await read(http.post(path, body))).toMatchObject([400, { error: { outcome: 'not-applied' } }])
  expect(await read(http.post('/send/absent'))).toMatchObject([404, { error: { code: 'NotFound' } }])
  expect(await root.queue('jobs').stats({ consistent: true })).toMatchObject({ published: 0 })
  expect(await (await http.get('/metrics')).text()).toMatch(/refused_total\{.*"Validation".* 3$/m)
})

it('waits for the end of a job, or until the time is over', async () => {
  const { root, http } = await startSecured()
  const [good, bad] = [await http.send('/send/jobs', '\uFEFF2'), await http.send('/send/jobs', '0')]
  expect(await read(http.get(`/job/jobs/${good}?waitMs=20`))).toEqual([200, { state: 'waiting', id: good, attempt: 1 }])
  const waits = [good, bad].map((id) => read(http.get(`/job/jobs/${id}?waitMs=${HOUR_MS}`)))
  await root.queue('jobs').consume(({ body }) => (body ? { pages: body } : Promise.reject(new Error('no pages'))))
  expect(await Promise.all(waits)).toMatchObject([
    [200, { state: 'completed', result: { pages: 2 } }],
    [200, { state: 'failed', error: 'no pages' }],
  ])
  for (const query of ['', `?waitMs=${HOUR_MS}`])
    expect(await read(http.get(`/job/jobs/${good}99${query}`))).toEqual([200, { state: 'unknown' }])
  expect((await http.get('/job/jobs/nonsense')).status).toBe(400)
  expect((await http.get(`/job/absent/${good}`, LINES)).status).toBe(404)
})

it('sends a line for each change of a job', async () => {
  const { root, http } = await startSecured()
  const id = await http.send('/send/jobs')
  const brief = await Array.fromAsync(linesOf(await http.get(`/job/jobs/${id}?waitMs=20`, LINES)))
  expect(brief.at(-1)).toMatchObject({ state: 'waiting' })
  const seen = Promise.withResolvers<void>()
  const states = []
  for await (const status of linesOf(await http.get(`/job/jobs/${id}`, LINES))) {
    states.push(status)
    if (status.progress === 'half') seen.resolve()
    if (states.length === 1) await root.queue('jobs').consume((job) => job.progress('half').then(() => seen.promise))
  }
  expect([states[0], ...states.slice(-2)]).toEqual([
    { state: 'waiting', id, attempt: 1 },
    { state: 'running', id, attempt: 1, progress: 'half' },
    { state: 'completed', id, attempt: 1 },
  ])
})
