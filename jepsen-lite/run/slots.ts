/**
 * The clients' side of a run. A *slot* is Jepsen's worker thread: it runs one operation after another until it is
 * stopped, and then its drain. A slot keeps its number. Its process is retired when an operation is indeterminate (the
 * client may still be sending it), or when its worker was killed.
 */
import { setMaxListeners } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Completion, Operation } from '../history.ts'
import type { OpenProcess } from '../workers/pool.ts'
import type { OperationGenerator } from '../workload.ts'
import type { Pacing } from './pacing.ts'
import type { Recorder } from './recorder.ts'

export interface SlotsOptions {
  readonly concurrency: number
  readonly generator: OperationGenerator
  readonly pacing: Pacing
  readonly recorder: Recorder
  readonly open: (slot: number, process: number) => Promise<OpenProcess>
  /** An operation, or the opening of a client, is hung if it takes longer than this. */
  readonly hangsMs: number
  /** Monotonic milliseconds. */
  readonly now: () => number
}

/** The backoff after a client could not connect. */
const REOPEN_MS = 200
/** The delay before an idle slot polls the generator again. */
const IDLE_MS = 20
/** The backoff before an unsuccessful operation of the drain is retried. */
const DRAIN_BACKOFF_MS = 100
/** The wait for a hanging operation is divided into this many parts. */
const HANG_PARTS = 10

export class Slots {
  readonly #options: SlotsOptions
  readonly #slots: readonly Slot[]
  readonly #stop = new AbortController()
  #running: Promise<unknown> = Promise.resolve()

  constructor(options: SlotsOptions) {
    this.#options = options
    this.#slots = Array.from({ length: options.concurrency }, (_, slot) => new Slot(slot, options))
  }

  /** Describes each operation or connection attempt that hung, in one sentence. */
  get hung(): readonly string[] {
    return this.#slots.flatMap((slot) => slot.hung)
  }

  /** Resolves when every slot has its first client. Rejects if one has none after `withinMs`. */
  async open(withinMs: number): Promise<void> {
    const late = timeout(withinMs)
    await Promise.all(this.#slots.map((slot) => slot.ensure(late)))
    const without = this.#slots.filter((slot) => !slot.isOpen).length
    if (without > 0) throw new Error(`${without} clients could not connect within ${withinMs} ms`)
  }

  start(): void {
    const beganMs = this.#options.now()
    setMaxListeners(0, this.#stop.signal)
    this.#running = Promise.all(this.#slots.map((slot) => slot.run(beganMs, this.#stop.signal)))
    // Avoid an unhandled rejection here. `stop` reports the error later.
    this.#running.catch(() => {})
  }

  /**
   * Resolves when the last operation is complete. Rejects if a slot failed because of a defect in the harness or the
   * workload.
   */
  async stop(): Promise<void> {
    this.#stop.abort()
    await this.#running
  }

  /** Resolves with the number of slots that have not finished their drain after `withinMs`. */
  async drain(withinMs: number): Promise<number> {
    const end = new AbortController()
    setMaxListeners(0, end.signal)
    void pause(withinMs, end.signal).then(() => end.abort())
    const done = await Promise.all(this.#slots.map((slot) => slot.drain(end))).finally(() => end.abort())
    return done.filter((isDone) => !isDone).length
  }

  async close(): Promise<void> {
    await Promise.all(this.#slots.map((slot) => slot.close()))
  }
}

class Slot {
  readonly #number: number
  readonly #options: SlotsOptions
  readonly hung: string[] = []
  #process: number
  #client: OpenProcess | undefined

  constructor(number: number, options: SlotsOptions) {
    this.#number = number
    this.#options = options
    this.#process = number
  }

  get isOpen(): boolean {
    return this.#client?.isAlive === true
  }

  async run(beganMs: number, stopped: AbortSignal): Promise<void> {
    const { generator, pacing, now } = this.#options
    while (!stopped.aborted) {
      await pause(pacing.waitMs(this.#number, now() - beganMs), stopped)
      await this.ensure(stopped)
      if (stopped.aborted) return
      const operation = generator.next(this.#number)
      if (operation === undefined) await pause(IDLE_MS, stopped)
      else await this.#invoke(operation)
    }
  }

  /** Resolves with true if all operations of the drain succeeded. */
  async drain(end: AbortController): Promise<boolean> {
    const [{ generator }, late] = [this.#options, end.signal]
    for (const operation of generator.drain(this.#number)) {
      for (;;) {
        await this.ensure(late)
        if (late.aborted) return false
        const completion = await this.#invoke(operation)
        if (generator.endsDrain?.(operation, completion)) end.abort()
        if (completion.type === 'ok') break
        await pause(DRAIN_BACKOFF_MS, late)
      }
    }
    return true
  }

  async close(): Promise<void> {
    await this.#client?.close()
    this.#client = undefined
  }

  /** Makes sure that the slot has a process with a client, however long that takes. */
  async ensure(stopped: AbortSignal): Promise<void> {
    if (this.#client !== undefined && !this.#client.isAlive) this.#retire()
    while (this.#client === undefined && !stopped.aborted) {
      try {
        const open = this.#options.open(this.#number, this.#process)
        this.#client = await this.#unlessItHangs(`the opening of process ${this.#process}`, open)
        // The client may still open later, but is never used.
        if (this.#client === undefined) this.#retire()
      } catch {
        // During faults there may be no node to connect to, or the worker was killed just now.
        await pause(REOPEN_MS, stopped)
      }
    }
  }

  async #invoke(operation: Operation): Promise<Completion> {
    const { recorder, hangsMs } = this.#options
    recorder.invoke(this.#process, operation)
    const invoked = (this.#client as OpenProcess).invoke(operation)
    const outcome = await this.#unlessItHangs(`${operation.f} of process ${this.#process}`, invoked)
    const completion = outcome ?? { type: 'info', error: `Hung: no outcome within ${hangsMs} ms` }
    if (recorder.complete(this.#process, completion)) this.#retire()
    return completion
  }

  /**
   * Waits in several steps. If this process itself was stalled, only one step elapses, so the results that arrived
   * meanwhile are read before the timeout.
   */
  async #waitInSteps(ms: number, stopped: AbortSignal): Promise<undefined> {
    for (let part = 0; part < HANG_PARTS; part++) await pause(ms / HANG_PARTS, stopped)
  }

  /** Awaits `outcome`. If it takes too long, reports it as hung and resolves with undefined. */
  async #unlessItHangs<T>(what: string, outcome: Promise<T>): Promise<T | undefined> {
    const { hangsMs } = this.#options
    const over = new AbortController()
    const hangs = this.#waitInSteps(hangsMs, over.signal)
    try {
      const first = await Promise.race([outcome, hangs])
      if (first === undefined) this.hung.push(`${what} had no outcome within ${hangsMs} ms`)
      return first
    } finally {
      over.abort()
    }
  }

  #retire(): void {
    // The close is not awaited: it takes seconds if the cluster does not respond.
    this.#client?.close()
    this.#client = undefined
    this.#process += this.#options.concurrency
  }
}

/** A timeout signal that any number of slots may listen to. */
function timeout(ms: number): AbortSignal {
  const signal = AbortSignal.timeout(ms)
  setMaxListeners(0, signal)
  return signal
}

/** Resolves after `ms`, or as soon as the signal aborts. */
async function pause(ms: number, signal: AbortSignal): Promise<void> {
  if (ms <= 0 || signal.aborted) return
  await sleep(ms, undefined, { signal }).catch(() => {})
}
