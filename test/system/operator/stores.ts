/** The object stores of a run. A bucket exists at one endpoint, and its listings give the true age of each object. */
import { BucketError, type ObjectStore } from '../../../node/bucket/store.ts'
import type { Clock } from '../../../raft/index.ts'
import { SimulatedBucket } from '../../bucket/simulated.ts'
import { Violation } from '../../simulation/violation.ts'
import type { Simulation } from './simulation.ts'

export type Endpoint = 'real' | 'test'
type Fault = SimulatedBucket['fault']

export const isSegmentKey = (key: string) => key.includes('.seg.')

export class Stores {
  /** The name of the bucket that has production's objects. */
  name = 'east'
  /** The original bytes of each object that the simulation has damaged or removed, and not put back. */
  readonly damaged = new Map<string, Uint8Array>()
  readonly #simulation: Simulation
  readonly #buckets = new Map<string, SimulatedBucket>()
  readonly #faults = new Set<Fault>()
  readonly #writtenMs = new Map<string, number>()
  readonly #readMs = new Map<string, number>()

  constructor(simulation: Simulation) {
    this.#simulation = simulation
    this.create('real', this.name)
  }

  get url(): string {
    return `s3://${this.name}/prod`
  }

  /** The objects in production's bucket. */
  get objects(): Map<string, Uint8Array> {
    return this.#buckets.get(`real/${this.name}`)!.objects
  }

  create(endpoint: Endpoint, name: string, objects: Iterable<[string, Uint8Array]> = []): void {
    const bucket = new SimulatedBucket()
    for (const [key, bytes] of objects) bucket.objects.set(key, bytes)
    bucket.fault = (call) => [...this.#faults].map((fault) => fault(call)).find(Boolean) ?? false
    this.#buckets.set(`${endpoint}/${name}`, bucket)
  }

  /** Destroys production's bucket. The other one takes its place. */
  loseFor(name: string): void {
    this.#buckets.delete(`real/${this.name}`)
    this.name = name
  }

  /** Returns the function that ends the fault. */
  inject(fault: Fault): () => void {
    this.#faults.add(fault)
    return () => void this.#faults.delete(fault)
  }

  isIntact(key: string): boolean {
    return this.objects.has(key) && !this.damaged.has(key)
  }

  /** Whether a node may have verified the object a moment ago, and be about to remove its file. */
  wasJustRead(key: string): boolean {
    return this.#simulation.now - (this.#readMs.get(key) ?? Number.NEGATIVE_INFINITY) < 100
  }

  open(endpoint: Endpoint, name: string, node: string, clock: Clock): ObjectStore {
    const [simulation, writtenMs] = [this.#simulation, this.#writtenMs]
    const store = async () => {
      const bucket = this.#buckets.get(`${endpoint}/${name}`)
      if (bucket !== undefined) return bucket.open(node, clock)
      await new Promise<void>((resolve) => clock.setTimer(4, resolve))
      throw new BucketError(`there is no bucket ${name} at the ${endpoint} endpoint`)
    }
    const change = async (key: string, call: (opened: ObjectStore) => Promise<void>) => {
      writtenMs.set(key, simulation.now)
      await call(await store())
      if (endpoint === 'real' || !isSegmentKey(key)) return
      simulation.failures[0]!.push(new Violation('a node changes no segment in another store', `${node}: ${key}`))
    }
    return {
      endpoint: () => `the ${endpoint} endpoint`,
      put: (key, parts, signal) => change(key, (opened) => opened.put(key, parts, signal)),
      copy: (from, to, signal) => change(to, (opened) => opened.copy(from, to, signal)),
      delete(key, signal) {
        if (isSegmentKey(key)) simulation.counts.deletedObjects++
        return change(key, (opened) => opened.delete(key, signal))
      },
      get: async (key, ...range) => {
        this.#readMs.set(key, simulation.now)
        return (await store()).get(key, ...range)
      },
      async *list(prefix, signal) {
        for await (const page of (await store()).list(prefix, signal))
          yield page.map((each) => ({ ...each, ageMs: simulation.now - writtenMs.get(each.key)! }))
      },
    }
  }
}
