/** The features of a node's HTTP endpoints. */
import { equal, ok } from 'node:assert/strict'
import { BODY, beside, type Feature, fill, forEach, HOUR_MS, type Interface, rowsWith, textOf } from './feature.ts'
import { calls } from './scope.ts'
import { openSdk } from './sdk.ts'

const on = rowsWith(openSdk)
const ALL = forEach(20, 2_000, 'queues')
const OTHERS = beside(20, 2_000, 'queues')

async function call(url: string, options: RequestInit): Promise<string> {
  const response = await fetch(url, options)
  equal(response.status, 200)
  return response.text()
}

/** The response must contain `expected`. In it and in the path, QUEUE stands for the name of one of the queues. */
function get(path: string, input: Feature[1], expected: string): Feature {
  return [
    `GET ${path}`,
    input,
    on(async ({ newQueue, address, size }) => {
      const [queue] = await fill(size, (i) => newQueue({}, `${i}`))
      const [url, text] = [`http://${address}${path}`, expected].map((each) => each.replace('QUEUE', queue!.name))
      const headers: Record<string, string> = path.startsWith('/api/')
        ? { authorization: `Basic ${btoa('guest:guest')}` }
        : {}
      return calls(1, async () => ok((await call(url!, { headers })).includes(text!), `${path} lacks ${text}`))
    }),
  ]
}

const features: Feature[] = [
  [
    'POST /publish, and consume',
    BODY,
    on(async ({ newQueue, address, name, size, arrived, delivered }) => {
      const text = textOf(size)
      await (await newQueue()).consume(({ body }) => arrived(body, text))
      return delivered(10, () => call(`http://${address}/publish/${name}`, { method: 'POST', body: text }))
    }),
  ],
  [
    'POST /request',
    BODY,
    on(async ({ client, address, name, size }) => {
      const body = textOf(size)
      await client.respond(name, (request) => request.body)
      return calls(10, async () =>
        ok((await call(`http://${address}/request/${name}`, { method: 'POST', body })).includes(body)),
      )
    }),
  ],
  [
    'POST /send, and wait for the job',
    BODY,
    on(async ({ newQueue, address, size }) => {
      const [queue, body] = [await newQueue({ results: { ttlMs: HOUR_MS } }), textOf(size)]
      await queue.consume(() => 'done')
      return calls(10, async () => {
        const { id } = JSON.parse(await call(`http://${address}/send/${queue.name}`, { method: 'POST', body }))
        equal(JSON.parse(await call(`http://${address}/job/${queue.name}/${id}?waitMs=60000`, {})).result, 'done')
      })
    }),
  ],
  get('/readyz', OTHERS, 'ok'),
  get('/status?stateHash=0', OTHERS, 'appliedIndex'),
  get('/metrics', ALL, 'QUEUE'),
  get('/api/overview', OTHERS, 'queue_totals'),
  get('/api/queues', ALL, 'QUEUE'),
  get('/api/queues?page=1&page_size=10', OTHERS, 'QUEUE'),
  get('/api/queues/%2F/QUEUE', OTHERS, 'QUEUE'),
  get('/api/queues/%2F/QUEUE/bindings', OTHERS, 'QUEUE'),
  get('/api/bindings', ALL, 'QUEUE'),
]

export const http: Interface = { name: 'HTTP', kind: 'jobs', features }
