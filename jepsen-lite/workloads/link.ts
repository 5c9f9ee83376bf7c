/**
 * Appends to a stream while every process runs the same link from it, and sometimes aborts its runner. Both streams are
 * in the one cluster of the run, so each fault hits the source and the destination. check/link/check.ts checks the history.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, type LinkStats, runLink } from '../../client/index.ts'
import { checkLink, type LinkDrain } from '../check/link/check.ts'
import type { Completion, Operation } from '../history.ts'
import { completionOf } from '../workers/completion.ts'
import type { ClientContext, Workload, WorkloadClient } from '../workload.ts'
import { connectAll, connectClient } from './clients.ts'
import { DRAIN } from './draining.ts'
import { slotsOf } from './slots.ts'

const [SOURCE, COPY] = ['original', 'copy']
const LINKS_STORE = 'meshmq.links'
const PARTITIONS = 3
const DRAIN_TIMEOUT_MS = 10_000
const POLL_MS = 100

/** The fields of the link's record that the drain reads. */
type LinkRecord = Pick<LinkStats, 'problem'> & { readonly offsets: readonly number[] }

export const link: Workload = {
  name: 'link',
  about: 'competing runners of a link copy each message once, in the order of its partition',
  concurrency: 4,
  rate: 80,
  minSuccesses: { append: 200, restart: 10 },
  livenessOperation: 'append',

  async setup({ client }) {
    for (const name of [SOURCE, COPY])
      await client.stream(name).declare({ retention: 'forever', partitions: PARTITIONS })
  },

  generator(context) {
    const slots = slotsOf(context)
    return {
      next(slot): Operation {
        const { rng, nextId } = slots[slot]!
        if (rng.chance(0.08)) return { f: 'restart', value: null }
        return { f: 'append', value: { id: nextId(), key: rng.pick([null, null, 'a', 'b', 'c', 'd']) } }
      },
      drain: () => [DRAIN],
    }
  },

  open: async (context) =>
    new LinkClient(...(await connectAll(connectClient(context), connectClient(context))), context),
  check: checkLink,
}

class LinkClient implements WorkloadClient {
  readonly #from: Client
  readonly #to: Client
  readonly #context: ClientContext
  #stop = new AbortController()

  constructor(from: Client, to: Client, context: ClientContext) {
    this.#from = from
    this.#to = to
    this.#context = context
    this.#restart()
  }

  async invoke({ f, value }: Operation): Promise<Completion> {
    try {
      if (f === 'drain') return await this.#drain()
      if (f === 'restart') this.#restart()
      else {
        const { id, key } = value as { readonly id: number; readonly key: string | null }
        await this.#from.stream(SOURCE).append('events', id, { key: key ?? undefined })
      }
      return { type: 'ok' }
    } catch (error) {
      return completionOf(error)
    }
  }

  async close(): Promise<void> {
    this.#stop.abort()
    await Promise.all([this.#from.close(), this.#to.close()])
  }

  #restart(): void {
    const { emit, process } = this.#context
    this.#stop.abort()
    this.#stop = new AbortController()
    const options = {
      name: 'link',
      from: this.#from,
      stream: SOURCE,
      to: this.#to,
      into: COPY,
      signal: this.#stop.signal,
    }
    runLink(options).catch((error: unknown) => emit(`runner ${process}`, 'failed', String(error)))
  }

  /** Waits until the link has the position of the source's end, or has stopped. */
  async #drain(): Promise<Completion> {
    for (const lateMs = performance.now() + DRAIN_TIMEOUT_MS; performance.now() < lateMs; await sleep(POLL_MS)) {
      const record = (await this.#to.store<LinkRecord>(LINKS_STORE).get('link'))?.value
      const [copy, source] = [await this.#read(COPY), await this.#read(SOURCE)]
      const problem = record?.problem?.message ?? null
      const isDone = source.every((ids, partition) => (record?.offsets[partition] ?? 0) >= ids.length)
      if (isDone || problem !== null) return { type: 'ok', value: { source, copy, problem } satisfies LinkDrain }
    }
    return { type: 'fail', error: 'Behind: the link has not reached the end of its source' }
  }

  async #read(name: string): Promise<number[][]> {
    const ids = Array.from({ length: PARTITIONS }, (): number[] => [])
    for await (const { partition, body } of this.#from.stream<number>(name).read({ follow: false }))
      ids[partition]!.push(body)
    return ids
  }
}
