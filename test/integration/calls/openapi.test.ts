/** Holds docs/openapi.json against a node: its routes, their parameters, and real responses. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { z } from 'zod'
import { reply } from '../../../client/index.ts'
import { routes } from '../../../node/calls/http-calls.ts'
import { limits } from '../../../wire/limits.ts'
import { HOUR_MS, LINES, linesOf, soldOut, startSecured } from './support.ts'

const text = readFileSync(new URL('../../../docs/openapi.json', import.meta.url), 'utf8')
const { components } = JSON.parse(text)
const resolve = (json: string) =>
  JSON.parse(json, (_, value) => {
    const [, , kind = '', name = ''] = value?.$ref?.split('/') ?? []
    return kind === '' ? value : resolve(JSON.stringify(components[kind][name]))
  })
const { paths } = resolve(text)

type Parameter = { name: string; in: string }

it('has each route of calls, with its method and its parameters', () => {
  const described = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods as Record<string, { parameters: Parameter[] }>).map(([method, { parameters }]) => {
      const named = (place: string) => parameters.filter((each) => each.in === place).map(({ name }) => name)
      return [method.toUpperCase(), path, named('path'), named('query')]
    }),
  )
  expect(described).toEqual([
    ['POST', '/publish/{topic}', ['topic'], ['requireQueue']],
    ...[...routes].map(([name, { method, names, parameters }]) => {
      return [method, `/${name}/{${names.join('}/{')}}`, names, parameters]
    }),
  ])
})

it('describes the responses of a node', async () => {
  const { root, http, withToken } = await startSecured()
  const seen = new Map<string, Set<number>>()
  const check = async (responding: Promise<Response>) => {
    const response = await responding
    const route = new URL(response.url).pathname.split('/')[1]!
    const [operation] = Object.values(paths[Object.keys(paths).find((path) => path.startsWith(`/${route}/`))!])
    const type = response.headers.get('content-type')!.split(';')[0]!
    const content = Object(operation).responses[response.status]?.content[type]
    expect(content, `${response.url}: ${response.status} ${type}`).toBeDefined()
    const values = content.itemSchema ? await Array.fromAsync(linesOf(response)) : [await response.json()]
    for (const value of values) z.fromJSONSchema(content.itemSchema ?? content.schema).parse(value)
    seen.getOrInsert(route, new Set()).add(response.status)
  }

  await root.queue('jobs').bind('orders')
  await root.queue('plain').declare({ maxLength: 1, overflow: 'reject' })
  await root.respond('quote', ({ body }) => (body === 1 ? { cents: 1 } : Promise.reject(body ? soldOut() : 'crash')))
  await root.respond('late', ({ signal }) => once(signal, 'abort'))
  await root.respond('words', async function* ({ body }) {
    yield* ['a', reply(Uint8Array.of(1), { contentType: 'image/png', headers: { n: 1 } })]
    if (body === 2) throw soldOut()
  })
  const [good, bad] = [await http.send('/send/jobs?dedupId=a'), await http.send('/send/jobs', '0')]
  const [delayed, plain] = [await http.send(`/send/jobs?delayMs=${HOUR_MS}`), await http.send('/send/plain')]
  await root.queue('jobs').consume(async (job) => {
    await job.progress(0.5)
    return job.body ? { pages: 1 } : Promise.reject(new Error('no pages'))
  })
  for (const id of [good, bad, `${good}99`]) await check(http.get(`/job/jobs/${id}`, LINES))
  for (const job of [`jobs/${good}`, `jobs/${delayed}`, 'jobs/x', `absent/${good}`, `plain/${plain}?waitMs=9000`])
    await check(http.get(`/job/${job}`))
  for (const body of ['0', '1', '2']) {
    await check(http.post('/request/quote', body))
    await check(http.post('/request/words', body, LINES))
  }
  const posts =
    'publish/orders publish/absent publish/absent?requireQueue=false request/absent request/late?timeoutMs=20'
  for (const path of `${posts} send/jobs?dedupId=a send/absent send/plain`.split(' '))
    await check(http.post(`/${path}`))

  const token = 'own-0123456789abcdef'
  await root.admin.setUser('ann', { tokens: { main: token }, rights: { observe: true } })
  const everyRoute = async ({ get, post }: typeof http) => {
    for (const route of ['publish', 'request', 'send']) await check(post(`/${route}/jobs`))
    await check(get(`/job/jobs/${good}`))
  }
  await everyRoute(withToken(token))
  await everyRoute(withToken('wrong'))
  await root.admin.setUser('ann', { quotas: { bytesPerSecond: 1024 } })
  await withToken(token).post('/request/jobs', new Uint8Array(1_000_000))
  await everyRoute(withToken(token))
  for (const route of ['publish', 'request', 'send']) {
    await check(http.post(`/${route}/100%`))
    await check(http.post(`/${route}/jobs`, new Uint8Array(limits.messageBytesMax + 1), { connection: 'close' }))
  }

  expect(Object.fromEntries([...seen].map(([route, statuses]) => [route, [...statuses].sort().join(' ')]))).toEqual({
    publish: '200 400 401 403 413 422 429',
    request: '200 400 401 403 413 422 429 500 503 504',
    send: '200 400 401 403 404 413 429 503',
    job: '200 400 401 403 404 409 429',
  })
})
