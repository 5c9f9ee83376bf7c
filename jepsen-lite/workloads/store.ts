/**
 * Gets, sets, deletes and increments of a few keys of one store, with and without `ifRevision`, while each process
 * watches all keys. check/store.ts checks the history.
 *
 * The keys change with each *round*, so that the history of one key is short enough for the search. Rounds follow the
 * clock, so that slots still compete for the same keys after a fault has held up some of them.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { type Client, MeshError, type Store } from '../../client/index.ts'
import { type Call, checkStore, type Entry, VALUE_STEP } from '../check/store.ts'
import type { Completion, Operation } from '../history.ts'
import { completionOf } from '../workers/completion.ts'
import type { ClientContext, GeneratorContext, OperationGenerator, Workload, WorkloadClient } from '../workload.ts'
import { connectClient } from './clients.ts'
import { DRAIN } from './draining.ts'

const STORE = 'registers'
const ROUND_MS = 10_000
const KEYS = ['a', 'b', 'c']
/** The prefix of the keys that are not checked. Only the workload's own steps use them. */
const CONTROL = 'control.'
const FIRST_ROUND = `${CONTROL}first-round`
const OPERATIONS = ['get', 'get', 'get', 'set', 'set', 'set', 'set', 'delete', 'increment', 'increment']
/** For the drain: how long one operation waits for the watcher, and how often it checks. */
const DRAIN_TIMEOUT_MS = 10_000
const POLL_MS = 20

/** The value of an invocation. The client adds the round to the key, and the revision to a conditional write. */
type Drawn = { readonly key: string; readonly value?: number; readonly isConditional?: boolean }

export const store: Workload = {
  name: 'store',
  about: 'get, set, compare-and-set, delete and increment of a store are linearizable, and watchers miss no last value',
  concurrency: 6,
  rate: 80,
  minSuccesses: { get: 100, set: 100, delete: 20, increment: 50, change: 200 },
  livenessOperation: 'set',

  async setup({ client }) {
    await client.store(STORE).declare()
    await client.store(STORE).set(FIRST_ROUND, roundNow())
  },

  generator,
  open: async (context) => new StoreClient(await connectClient(context), context),
  check: checkStore,
}

/** By the monotonic clock, which all processes of a machine share. */
function roundNow(): number {
  return Math.floor(Number(process.hrtime.bigint()) / 1e6 / ROUND_MS)
}

function generator({ random, concurrency }: GeneratorContext): OperationGenerator {
  const slots = Array.from({ length: concurrency }, (_, slot) => ({ rng: random.fork(`slot ${slot}`), sets: 0 }))
  return {
    next(slot): Operation {
      const state = slots[slot]!
      const { rng } = state
      const [f, key] = [rng.pick(OPERATIONS), rng.pick(KEYS)]
      if (f === 'get' || f === 'increment') return { f, value: { key } }
      const write = { key, isConditional: rng.chance(0.6) }
      if (f === 'delete') return { f, value: write }
      return { f, value: { ...write, value: (slot + concurrency * ++state.sets) * VALUE_STEP } }
    },
    drain: () => [DRAIN],
  }
}

class StoreClient implements WorkloadClient {
  readonly #client: Client
  readonly #context: ClientContext
  readonly #store: Store<number>
  readonly #watcher: string
  /** The revision of each key that the watcher or a conflict has told last. Conditional writes expect it. */
  readonly #revisions = new Map<string, number | null>()
  /** The last revision that the watcher has seen. Infinity once it has ended. */
  #watched = -1

  constructor(client: Client, context: ClientContext) {
    this.#client = client
    this.#context = context
    this.#store = client.store<number>(STORE)
    this.#watcher = `watcher ${context.process}`
    this.#watch()
  }

  async invoke({ f, value }: Operation): Promise<Completion> {
    try {
      if (f === 'drain') return await this.#drain()
      const { key: name, isConditional, ...rest } = value as Drawn
      const key = `${roundNow()}.${name}`
      if (f === 'get') return { type: 'ok', value: await this.#get(key) }
      const condition = isConditional ? { ifRevision: this.#revisions.get(key) ?? null } : {}
      return await this.#write(f, { key, ...rest, ...condition })
    } catch (error) {
      return completionOf(error)
    }
  }

  close(): Promise<void> {
    return this.#client.close()
  }

  async #get(key: string): Promise<Entry> {
    const { value = null, revision = null } = (await this.#store.get(key)) ?? {}
    return { key, value, revision }
  }

  /** The call is recorded before it is sent, since this process may be killed before it completes. */
  async #write(f: string, call: Call): Promise<Completion> {
    const { emit, process } = this.#context
    const { key, value, ifRevision } = call
    await emit(`writer ${process}`, 'call', call)
    try {
      if (f === 'increment') return { type: 'ok', value: { ...call, sum: await this.#store.increment(key) } }
      if (f === 'set')
        return { type: 'ok', value: { ...call, ...(await this.#store.set(key, value!, { ifRevision })) } }
      await this.#store.delete(key, { ifRevision })
      return { type: 'ok', value: call }
    } catch (error) {
      if (!(error instanceof MeshError && error.code === 'Conflict') || f === 'increment') throw error
      this.#revisions.set(key, error.offset ?? null)
      return { ...completionOf(error), value: { ...call, actual: error.offset ?? null } }
    }
  }

  async #watch(): Promise<void> {
    const { emit } = this.#context
    try {
      for await (const { key, revision, value = null } of this.#store.watch()) {
        if (!key.startsWith(CONTROL)) await emit(this.#watcher, 'change', { key, value, revision })
        this.#revisions.set(key, value === null ? null : revision)
        this.#watched = revision
      }
    } catch (error) {
      await emit(this.#watcher, 'failed', { error: completionOf(error).error! })
    }
    this.#watched = Number.POSITIVE_INFINITY
  }

  /**
   * Reads the final values, and waits until the watcher has seen a later write. It reads them again, since an
   * indeterminate write may have taken effect meanwhile.
   */
  async #drain(): Promise<Completion> {
    const lastRound = roundNow()
    const entries = await this.#getAll(lastRound)
    const { revision } = await this.#store.set(`${CONTROL}${this.#watcher}`, 0)
    const lateMs = performance.now() + DRAIN_TIMEOUT_MS
    while (this.#watched < revision) {
      if (performance.now() > lateMs) return { type: 'fail', error: `Behind: at ${this.#watched} of ${revision}` }
      await sleep(POLL_MS)
    }
    if (!isDeepStrictEqual(entries, await this.#getAll(lastRound)))
      return { type: 'fail', error: 'Changed: a late write' }
    return { type: 'ok', value: { watcher: this.#watcher, revision, entries } }
  }

  async #getAll(lastRound: number): Promise<Entry[]> {
    const entries: Entry[] = []
    const firstRound = (await this.#store.get(FIRST_ROUND))!.value
    for (let round = firstRound; round <= lastRound; round++) {
      entries.push(...(await Promise.all(KEYS.map((name) => this.#get(`${round}.${name}`)))))
    }
    return entries
  }
}
