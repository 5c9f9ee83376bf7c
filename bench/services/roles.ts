/** The two roles of the workload `services`: an instance of a service, and its caller. */
import type { PublishFigures } from '../roles/publish-run.ts'
import { PublishSchedule } from '../roles/publish-schedule.ts'
import type { RoleControl } from '../roles/role.ts'
import { Latencies, sleep } from '../stats/figures.ts'
import { type ClientKind, openServiceClient, type ServiceClient } from './clients.ts'

const CHUNKS = 10_000
const POOL = 10
const QUERY_MS = 20
/** The requests per second that the handler `pool` can answer. */
export const POOL_CAPACITY = (POOL * 1_000) / QUERY_MS

function pooled(): (body: unknown) => Promise<unknown> {
  const freeAt = new Array<number>(POOL).fill(0)
  let turn = 0
  return (body) => {
    const connection = turn++ % POOL
    freeAt[connection] = Math.max(freeAt[connection]!, performance.now()) + QUERY_MS
    return sleep(freeAt[connection] - performance.now()).then(() => body)
  }
}

const handlers = {
  echo: (body: unknown) => body,
  sound: (body: unknown) => sleep(10).then(() => body),
  slow: (body: unknown) => sleep(100).then(() => body),
  stuck: () => new Promise(() => {}),
  failing: () => Promise.reject(new Error('no database')),
  pool: pooled(),
}

export interface InstanceParams {
  readonly kind: ClientKind
  readonly server: string
  readonly topic: string
  readonly handler: keyof typeof handlers | 'stream'
  readonly concurrency: number | undefined
}

export async function serviceInstance(params: InstanceParams, control: RoleControl): Promise<null> {
  const { kind, server, topic, handler, concurrency } = params
  const client = await openServiceClient(kind, server)
  if (handler !== 'stream') await client.respond(topic, handlers[handler], concurrency)
  else {
    await client.respondWithStream(topic, async function* () {
      for (let index = 0; index < CHUNKS; index++) yield { index, text: 'word', done: false }
    })
  }
  control.ready()
  await control.stop
  return null
}

export interface CallerParams {
  readonly kind: ClientKind
  readonly servers: readonly string[]
  readonly topic: string
  readonly sliceMs: number
  /** So many requests at a time, a fixed rate that is measured after `leadMs`, or one stream after another. */
  readonly load: { readonly inFlight: number } | { readonly perSecond: number; readonly leadMs: number } | 'streams'
}

/** What a caller has seen in one slice. */
export interface CallerFigures extends Pick<PublishFigures, 'rate' | 'latency'> {
  readonly failedShare: number
}

/** Orders of about 200 bytes as JSON. */
const orders = Array.from({ length: 64 }, (_, i) => ({
  id: crypto.randomUUID(),
  customerId: 100_000 + 7_919 * i,
  email: `customer-${i}@example.com`,
  status: 'paid',
  total: 19.99 + i,
  currency: 'EUR',
  express: i % 2 === 0,
  createdAt: new Date(1.7e12 + 1e7 * i).toISOString(),
}))

export async function serviceCaller(params: CallerParams, control: RoleControl): Promise<null> {
  const clients = await Promise.all(params.servers.map((server) => openServiceClient(params.kind, server)))
  control.onSlice(() => runSlice(params, clients))
  control.ready()
  await control.stop
  return null
}

async function runSlice({ topic, sliceMs, load }: CallerParams, clients: ServiceClient[]): Promise<CallerFigures> {
  const [latencies, startMs] = [new Latencies(), performance.now()]
  const isOver = () => performance.now() >= startMs + sliceMs
  let [sent, answered] = [0, 0]
  const call = async (timeoutMs: number, sinceMs = performance.now()) => {
    const order = orders[sent % orders.length]!
    try {
      const answer = await clients[sent++ % clients.length]!.request(topic, order, timeoutMs)
      if ((answer as typeof order | null)?.id !== order.id) return
      answered++
      latencies.add(performance.now() - sinceMs)
    } catch {
      // It counts as failed.
    }
  }
  const repeat = async () => {
    while (!isOver()) await call(5_000)
  }
  if (load === 'streams') {
    for (; !isOver(); sent += CHUNKS) {
      await clients[0]!.readStream(
        topic,
        {},
        (chunk) => (chunk as { index: number }).index === answered - sent && answered++,
      )
    }
  } else if ('inFlight' in load) await Promise.all(Array.from({ length: load.inFlight }, repeat))
  else {
    const schedule = new PublishSchedule(load.perSecond, startMs)
    const [lead, count] = [load.leadMs, sliceMs].map((ms) => (load.perSecond * ms) / 1_000) as [number, number]
    const calls: Promise<unknown>[] = []
    for (let id = 0; id < lead + count; id++) {
      while (schedule.dueAt(id) > performance.now()) await sleep(1)
      calls.push(
        id < lead ? clients[0]!.request(topic, orders[0]!, 1_000).catch(() => {}) : call(1_000, schedule.dueAt(id)),
      )
    }
    await Promise.all(calls)
    return { rate: (1_000 * answered) / sliceMs, latency: latencies.summary(), failedShare: 1 - answered / sent }
  }
  const rate = (1_000 * answered) / (performance.now() - startMs)
  return { rate, latency: latencies.summary(), failedShare: 1 - answered / sent }
}
