/**
 * Records the history: gives each event an index and a time, and enforces the rules that a history must follow to be
 * checked.
 *
 * Invariants (if one is broken, the recorder throws, since the fault is in the harness, not in the cluster, and there
 * must be no verdict):
 * 1. A process has one open operation at a time, and completes only its own operations.
 * 2. A process whose operation ended as info is never reused, since the operation may still be in flight.
 * 3. Times never go back, and indexes have no gaps.
 */
import { type Completion, type Event, type EventType, type Json, NEMESIS, type Operation } from '../history.ts'

export class Recorder {
  readonly #now: () => number
  readonly #onEvent: (event: Event) => void
  readonly #events: Event[] = []
  readonly #open = new Map<number, Operation>()
  readonly #retired = new Set<number>()
  #lastTime = 0
  #completed = 0
  #succeeded = 0

  /** `now` returns the nanoseconds since the run began (monotonic). `onEvent` is called with each event, in order. */
  constructor(now: () => number, onEvent: (event: Event) => void = () => {}) {
    this.#now = now
    this.#onEvent = onEvent
  }

  get events(): readonly Event[] {
    return this.#events
  }

  /** The number of completed operations, with any outcome. */
  get completed(): number {
    return this.#completed
  }

  get succeeded(): number {
    return this.#succeeded
  }

  /** Records an invocation. Call this before the operation is sent. */
  invoke(process: number, operation: Operation): void {
    if (this.#retired.has(process)) throw new Error(`process ${process} invokes ${operation.f} although it is retired`)
    const open = this.#open.get(process)
    if (open !== undefined) throw new Error(`process ${process} invokes ${operation.f} while ${open.f} is open`)
    this.#open.set(process, operation)
    this.#add(process, 'invoke', operation.f, operation.value)
  }

  /**
   * Records the outcome of an operation, after it has arrived. Returns true if the process is now retired, and so must
   * be replaced.
   */
  complete(process: number, { type, value, error }: Completion): boolean {
    const operation = this.#open.get(process)
    if (operation === undefined) throw new Error(`process ${process} completes an operation that it did not invoke`)
    this.#open.delete(process)
    if (type === 'info') this.#retired.add(process)
    this.#completed++
    if (type === 'ok') this.#succeeded++
    const result = value === undefined ? operation.value : value
    this.#add(process, type, operation.f, result, error === undefined ? {} : { error })
    return type === 'info'
  }

  /**
   * Records an event without an invocation, such as a delivery to a consumer. `at` is when it was reported, by the same
   * clock; default: now.
   */
  emit(name: string, f: string, value: Json, at?: number): void {
    this.#add(name, 'ok', f, value, at === undefined ? {} : { at })
  }

  /** Records that a fault begins or ends. */
  fault(f: string, value: Json, error?: string): void {
    this.#add(NEMESIS, 'info', f, value, error === undefined ? {} : { error })
  }

  #add(
    process: number | string,
    type: EventType,
    f: string,
    value: Json,
    also: Pick<Event, 'at' | 'error'> = {},
  ): void {
    const time = this.#now()
    if (!(time >= this.#lastTime)) throw new Error(`the time went back from ${this.#lastTime} to ${time}`)
    this.#lastTime = time
    const event: Event = { index: this.#events.length, time, process, type, f, value, ...also }
    this.#events.push(event)
    this.#onEvent(event)
  }
}
