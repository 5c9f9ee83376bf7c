/**
 * Tracks the messages that application code is handling, and the message on whose behalf the current code runs. `close`
 * and `drain` wait for running handlers. A handler that closes its own subscription would deadlock, so such a call
 * waits only for the other messages.
 *
 * Node tracks the current message across promises, with AsyncLocalStorage. A browser tracks it only up to the first
 * `await` of a handler or of a loop's body.
 */

import type { MeshError } from '../../wire/errors.ts'
import type { Trace } from '../tracing/trace-context.ts'

/** The handling of one message by a handler or by the body of a loop. */
export interface Task {
  readonly tasks: Tasks
  /** The number of `close` or `drain` calls that this task is awaiting. */
  waits: number
  /**
   * True if the message went to a `for await` loop and not to a handler. A loop settles its messages explicitly, so the
   * end of its body settles nothing.
   */
  isLooped: boolean
  isOver: boolean
  readonly trace: Trace | undefined
  /** Set if the message is a request. */
  readonly request: ParentRequest | undefined
}

/** A request that is being handled. A nested request can opt in to its deadline and its cancellation. */
export interface ParentRequest {
  /** False once the request is done with. */
  readonly isOpen: boolean
  /** On the monotonic clock. Infinity if there is none. */
  readonly deadlineMs: number
  readonly cancelledBy: MeshError | undefined
  /** Calls `callback` if the request is cancelled from now on. The returned function undoes this. */
  onCancel(callback: () => void): () => void
}

/**
 * The number of messages being handled that carry a trace context. While it is 0, a publish has no trace to continue,
 * and skips the lookup of the async context.
 */
let traced = 0
/** The number of requests being handled. While it is 0, a request has no parent, and skips that lookup too. */
let requests = 0

/** Tracks the running handlers of one subscription, or of all responders, so that a close can wait for them. */
export class Tasks {
  readonly client: object
  #open = 0
  /** The number of open tasks that are awaiting a `close` or `drain`. */
  #waiting = 0
  readonly #onChange = new Set<() => void>()

  constructor(client: object) {
    this.client = client
  }

  get open(): number {
    return this.#open
  }

  /** True if handlers are running, and each of them is awaiting a `close` or `drain`. */
  get isStuck(): boolean {
    return this.#open > 0 && this.#open === this.#waiting
  }

  /** True if at least one running handler is not awaiting a `close` or `drain`. */
  get hasOthers(): boolean {
    return this.#open > this.#waiting
  }

  begin(trace: Trace | undefined, request?: ParentRequest): Task {
    if (request !== undefined) requests++
    this.#open++
    if (trace !== undefined) traced++
    return { tasks: this, waits: 0, isLooped: false, isOver: false, trace, request }
  }

  end(task: Task): void {
    if (task.isOver) return
    task.isOver = true
    this.#open--
    if (task.trace !== undefined) traced--
    if (task.request !== undefined) requests--
    if (task.waits > 0) this.#waiting--
    this.#changed()
  }

  ended(task: Task): Promise<void> {
    return this.#until(() => task.isOver)
  }

  done(): Promise<void> {
    return this.#until(() => this.#open === 0)
  }

  /** Resolves when all handlers have returned, except those that are awaiting a `close` or `drain`. */
  othersDone(): Promise<void> {
    return this.#until(() => this.#open === this.#waiting)
  }

  startWaiting(task: Task): void {
    if (task.waits++ > 0 || task.isOver) return
    this.#waiting++
    this.#changed()
  }

  stopWaiting(task: Task): void {
    if (--task.waits === 0 && !task.isOver) this.#waiting--
  }

  #until(isReached: () => boolean): Promise<void> {
    if (isReached()) return Promise.resolve()
    return new Promise((resolve) => {
      const check = () => {
        if (!isReached()) return
        this.#onChange.delete(check)
        resolve()
      }
      this.#onChange.add(check)
    })
  }

  #changed(): void {
    for (const check of this.#onChange) check()
  }
}

export function handlerDone(task: Task): Promise<void> {
  return task.tasks.ended(task)
}

/** Records which message the running code is handling. `outer` is set if handlers or loops are nested. */
export interface TaskContext {
  readonly task: Task | undefined
  readonly outer: TaskContext | undefined
}

/** The part of Node's AsyncLocalStorage that is needed here. */
interface Context {
  run<A, R>(current: TaskContext, callback: (argument: A) => R, argument: A): R
  getStore(): TaskContext | undefined
  enterWith(current: TaskContext): void
  disable(): void
}

interface NodeProcess {
  getBuiltinModule?(name: 'node:async_hooks'): { AsyncLocalStorage: new () => Context } | undefined
}

/** The replacement for AsyncLocalStorage in browsers. It keeps the context only up to the first `await`. */
class SyncContext {
  #current: TaskContext | undefined

  run<A, R>(current: TaskContext, callback: (argument: A) => R, argument: A): R {
    const outer = this.#current
    this.#current = current
    try {
      return callback(argument)
    } finally {
      this.#current = outer
    }
  }

  getStore(): TaskContext | undefined {
    return this.#current
  }

  /**
   * Makes `current` the context for the one microtask in which a `for await` loop resumes with its next message. The
   * promise that the loop awaits must be resolved right after this call.
   */
  resumeWith(current: TaskContext): void {
    queueMicrotask(() => {
      this.#current = current
      queueMicrotask(() => {
        this.#current = undefined
      })
    })
  }
}

const { process } = globalThis as { process?: NodeProcess }
const hooks = process?.getBuiltinModule?.('node:async_hooks')
const context = hooks === undefined ? undefined : new hooks.AsyncLocalStorage()
const syncContext = new SyncContext()

/** Calls a handler with `task` as the async context, so that SDK calls in the handler know which message it handles. */
export function runFor<A, R>(task: Task, handler: (argument: A) => R, argument: A): R {
  return (context ?? syncContext).run({ task, outer: undefined }, handler, argument)
}

/** Like `runFor`, for the handler of several messages. It continues the trace of the first. */
export function runForAll<A, R>(tasks: readonly Task[], handler: (argument: A) => R, argument: A): R {
  const all = tasks.reduceRight<TaskContext | undefined>((outer, task) => ({ task, outer }), undefined)
  return (context ?? syncContext).run(all!, handler, argument)
}

/**
 * Like `runFor`, for a handler whose context matters only for traces and parent requests. Tracking a context slows down
 * every promise of the process, so this begins only when there is one of those to pass on or to keep out.
 */
export function runIsolated<A, R>(task: Task, handler: (argument: A) => R, argument: A): R {
  return traced + requests === 0 ? handler(argument) : runFor(task, handler, argument)
}

/**
 * Makes Node stop tracking the context across promises until the next handler runs. Tracking slows down every promise
 * of the process, so tests call this when a file has ended and no handler is left.
 */
export function stopTrackingContext(): void {
  context?.disable()
}

/** The async context of a `for await` loop, which tracks the message of the current iteration. */
export class Loop implements TaskContext {
  task: Task | undefined
  outer: TaskContext | undefined
  #isOver = false

  /** Called when a `for await` loop asks for its next message. Makes this object the async context of the loop. */
  onNext(): void {
    this.task = undefined
    let outer = context?.getStore()
    for (let current = outer; current !== undefined; current = current.outer) if (current === this) return
    // Code that follows a finished loop still runs in that loop's async context. Finished loops are skipped, so that
    // consecutive loops do not form a growing chain of contexts.
    while (outer instanceof Loop && outer.#isOver) outer = outer.outer
    this.outer = outer
    context?.enterWith(this)
  }

  end(): void {
    this.#isOver = true
    this.task = undefined
  }

  /** Records which message the `for await` loop is handling. Called right before the loop gets that message. */
  onMessage(task: Task): void {
    task.isLooped = true
    this.task = task
    if (context === undefined) syncContext.resumeWith(this)
  }
}

/** Returns the tasks of the unfinished handlers and loop bodies within which the current code runs, innermost first. */
export function callers(): Task[] {
  const tasks: Task[] = []
  for (let current = (context ?? syncContext).getStore(); current !== undefined; current = current.outer) {
    if (current.task !== undefined && !current.task.isOver) tasks.push(current.task)
  }
  return tasks
}

export function callersRequest(): ParentRequest | undefined {
  return requests === 0 ? undefined : callers().find(({ request }) => request !== undefined)?.request
}

/** A property is cheaper than an entry of a WeakMap, which the collector would have to visit for each request. */
const PARENT = Symbol('meshmq.request')
type RequestSignal = AbortSignal & { [PARENT]?: ParentRequest }

/** Lets the signal of a request carry its deadline. That needs no async context, and so works in browsers too. */
export function setRequestOf(signal: RequestSignal, request: ParentRequest): void {
  signal[PARENT] = request
}

/** A signal does not abort after the answer, so from then on it has no deadline either. */
export function requestOf(signal: RequestSignal | undefined): ParentRequest | undefined {
  const request = signal?.[PARENT]
  return request?.isOpen ? request : undefined
}

export function callersTrace(): Trace | undefined {
  return traced === 0 ? undefined : callers()[0]?.trace
}

/**
 * Waits for a `close` or `drain` (`closing`) without deadlocking a handler that calls it. `closing` waits for the
 * handlers that `all` tracks, and the caller may be one of them. So once each remaining handler is itself waiting for a
 * close, this function resolves with the value `early`. The close then continues in the background.
 */
export function closedFor<T>(closing: Promise<T>, all: readonly Tasks[], early: T): Promise<T> {
  const waiting = callers()
  return waiting.length === 0 ? closing : closedForOthers(waiting, closing, all, early)
}

async function closedForOthers<T>(
  waiting: readonly Task[],
  closing: Promise<T>,
  all: readonly Tasks[],
  early: T,
): Promise<T> {
  for (const task of waiting) task.tasks.startWaiting(task)
  try {
    await Promise.race([closing, Promise.all(all.map((tasks) => tasks.othersDone()))])
    return all.some(({ isStuck }) => isStuck) ? early : await closing
  } finally {
    for (const task of waiting) task.tasks.stopWaiting(task)
  }
}
