/**
 * The operation `call` of the workload request-reply: a stream, a request that is cancelled, or `requestAll`. Every
 * process responds to these with a limit on its handlers. check/request-calls.ts checks the history.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client, MeshError, RequestMessage, RequestOptions } from '../../client/index.ts'
import { fields } from '../check/operations.ts'
import { HANDLERS_MAX } from '../check/request-calls.ts'
import type { Completion, Json } from '../history.ts'
import type { Random } from '../random.ts'
import { completionOf } from '../workers/completion.ts'
import type { ClientContext } from '../workload.ts'
import { type Body, inspect, padded } from './padding.ts'

type Fields = { readonly [key: string]: Json }

const TOPIC = 'rr.calls'
const TIMEOUT_MS = 2_000
/** A stream whose requester is gone ends after 15 s. The drain waits this long for all handlers to end. */
const ENDED_WITHIN_MS = 25_000
const POLL_MS = 50
/** A stream pauses this often, so that faults find it under way. */
const PAUSES = 5
const PAUSE_MS = 10

/** The longest stream fills the window by the number of its chunks, and the one with large chunks by their size. */
const streams = [
  ...[0, 1, 10, 10, 50, 50].map((chunks) => ({ chunks, padding: 20 })),
  { chunks: 1_200, padding: 0 },
  { chunks: 12, padding: 100_000 },
]

export function drawCall(rng: Random, id: number): Fields {
  const kind = rng.pick(['stream', 'stream', 'cancel', 'all'])
  if (kind === 'all') return { id, kind, waitMs: rng.below(5) }
  if (kind === 'cancel') return { id, kind, waitMs: 200, abortMs: rng.below(30) }
  const stream = rng.pick(streams)
  const ends = [{}, {}, {}, { throws: true }, { leavesAt: rng.below(stream.chunks + 1) }, { abortMs: rng.below(50) }]
  return { id, kind, ...stream, ...rng.pick<Fields>(ends as Fields[]) }
}

/** Both ends of the calls in one process. */
export class Calls {
  readonly #client: Client
  readonly #context: ClientContext
  #running = 0

  constructor(client: Client, context: ClientContext) {
    this.#client = client
    this.#context = context
  }

  async respond(): Promise<void> {
    const handler = (request: RequestMessage) => {
      const call = fields(request.body as Json)
      return call.kind === 'stream' ? this.#stream(call) : this.#answer(call, request.signal)
    }
    await this.#client.respond(TOPIC, handler, { concurrency: HANDLERS_MAX })
  }

  /** Resolves with the number of handlers that have not ended in time. */
  async leftRunning(): Promise<number> {
    for (let ms = 0; this.#running > 0 && ms < ENDED_WITHIN_MS; ms += POLL_MS) await sleep(POLL_MS)
    return this.#running
  }

  #record({ id = null }: Fields): Promise<void> {
    const { emit, process } = this.#context
    return emit(`${process} responder`, 'run', { id, running: this.#running })
  }

  async #answer(call: Fields, signal: AbortSignal): Promise<Json> {
    this.#running++
    try {
      await this.#record(call)
      await sleep(Number(call.waitMs), undefined, { signal })
      return call.id ?? null
    } finally {
      this.#running--
    }
  }

  async *#stream(call: Fields): AsyncGenerator<Body> {
    const chunks = Number(call.chunks)
    this.#running++
    try {
      await this.#record(call)
      for (let index = 0; index < chunks; index++) {
        if (index % Math.ceil(chunks / PAUSES) === 0) await sleep(PAUSE_MS)
        yield padded({ id: call.id ?? null, index }, { padding: call.padding ?? 0, form: 'bytes' })
      }
      if (call.throws === true) throw Object.assign(new Error('as ordered'), { code: 'Ordered', data: call.id })
    } finally {
      this.#running--
    }
  }

  /** A call that ends as its operation has ordered is :ok, also with an error. */
  async invoke(call: Fields): Promise<Completion> {
    const signal = call.abortMs === undefined ? undefined : AbortSignal.timeout(Number(call.abortMs))
    const options = { timeoutMs: TIMEOUT_MS, signal }
    const seen: Record<string, Json> = {}
    try {
      if (call.kind === 'stream') await this.#read(call, options, seen)
      else if (call.kind === 'all') seen.results = await this.#askAll(call, options)
      else seen.results = [{ reply: (await this.#client.request(TOPIC, call, options)).body }]
      return { type: 'ok', value: { ...call, ...seen } }
    } catch (error) {
      const completion = completionOf(error)
      const { code, cause } = error as MeshError
      const value = { ...call, ...seen, end: code, data: (cause as { data?: Json } | undefined)?.data ?? null }
      const isOrdered = completion.type === 'info' && (code === 'Aborted' || code === 'Remote')
      return isOrdered ? { type: 'ok', value } : { ...completion, value }
    }
  }

  /** Records the number of chunks in `read`, the first one that is out of place in `misplaced`, and the `end`. */
  async #read(call: Fields, options: RequestOptions, seen: Record<string, Json>): Promise<void> {
    let read = 0
    seen.read = read
    for await (const chunk of this.#client.requestStream(TOPIC, call, options)) {
      const { fields: got, findings } = inspect(chunk)
      if (findings.corrupt === true) seen.corrupt = true
      else if (got.id !== call.id || got.index !== read) seen.misplaced ??= { ...got, at: read }
      seen.read = ++read
      if (read === call.leavesAt) break
    }
    seen.end = read === call.leavesAt ? 'left' : 'complete'
  }

  async #askAll(call: Fields, options: RequestOptions): Promise<Json> {
    const results = await this.#client.requestAll(TOPIC, call, options)
    return results.map((each): Json => {
      if (each.status === 'fulfilled') return { reply: each.value.body }
      const { type, error = '' } = completionOf(each.reason)
      return { type, error }
    })
  }
}
