/**
 * Tracks the messages that application code is handling, and the message on whose behalf the current code runs. `close`
 * and `drain` wait for running handlers. A handler that closes its own subscription would deadlock, so such a call
 * waits only for the other messages.
 *
 * Node tracks the current message across promises, with AsyncLocalStorage. A browser tracks it only up to the first
 * `await` of a handler or of a loop's body.
 */

import type { Trace } from '../tracing/trace-context.ts'

/** The handling of one message by a handler or by the body of a loop. */
export interface Task {
  readonly tasks: Tasks
  /** The number of `close` or `drain` calls that this task is awaiting. */
  waits: number
  /**
   * True if the message went to a loop. A loop settles its messages explicitly, so the end of its body settles nothing.
   */
  isLooped: boolean
  isOver: boolean
  /** The trace that the message belongs to. */
  readonly trace: Trace | undefined
}

/** The number of open tasks that belong to a trace. While it is 0, a publish can skip the lookup of the context. */
let traced = 0

/** The messages of one subscription, or the requests of all responders. */
export class Tasks {
  /** The client that the messages belong to. */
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

  /** True if all open tasks are waiting for a close themselves. */
  get isStuck(): boolean {
    return this.#open > 0 && this.#open === this.#waiting
  }

  /** True if tasks are open that do not wait for a close themselves. */
  get hasOthers(): boolean {
    return this.#open > this.#waiting
  }

  begin(trace: Trace | undefined): Task {
    this.#open++
    if (trace !== undefined) traced++
    return { tasks: this, waits: 0, isLooped: false, isOver: false, trace }
  }

  end(task: Task): void {
    if (task.isOver) return
    task.isOver = true
    this.#open--
    if (task.trace !== undefined) traced--
    if (task.waits > 0) this.#waiting--
    this.#changed()
  }

  /** Resolves when the handler has returned. */
  ended(task: Task): Promise<void> {
    return this.#until(() => task.isOver)
  }

  /** Resolves when no task is open. */
  done(): Promise<void> {
    return this.#until(() => this.#open === 0)
  }

  /** Resolves when no task is open, except those that wait themselves. */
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
      const look = () => {
        if (!isReached()) return
        this.#onChange.delete(look)
        resolve()
      }
      this.#onChange.add(look)
    })
  }

  #changed(): void {
    for (const look of this.#onChange) look()
  }
}

export function handlerDone(task: Task): Promise<void> {
  return task.tasks.ended(task)
}

/** The async context of running code: its task, and the enclosing context if handlers or loops are nested. */
export interface Purpose {
  readonly task: Task | undefined
  readonly outer: Purpose | undefined
}

/** The part of Node's AsyncLocalStorage that is needed here. */
interface Context {
  run<A, R>(purpose: Purpose, callback: (argument: A) => R, argument: A): R
  getStore(): Purpose | undefined
  enterWith(purpose: Purpose): void
}

interface NodeProcess {
  getBuiltinModule?(name: 'node:async_hooks'): { AsyncLocalStorage: new () => Context } | undefined
}

/** The replacement for AsyncLocalStorage in browsers. It keeps the context only up to the first `await`. */
class Turn {
  #purpose: Purpose | undefined

  run<A, R>(purpose: Purpose, callback: (argument: A) => R, argument: A): R {
    const outer = this.#purpose
    this.#purpose = purpose
    try {
      return callback(argument)
    } finally {
      this.#purpose = outer
    }
  }

  getStore(): Purpose | undefined {
    return this.#purpose
  }

  /** Sets the context for the next iteration of a loop, whose promise is resolved right after this call. */
  resumeWith(purpose: Purpose): void {
    queueMicrotask(() => {
      this.#purpose = purpose
      queueMicrotask(() => {
        this.#purpose = undefined
      })
    })
  }
}

const { process } = globalThis as { process?: NodeProcess }
const hooks = process?.getBuiltinModule?.('node:async_hooks')
const context = hooks === undefined ? undefined : new hooks.AsyncLocalStorage()
const turn = new Turn()

/** Calls a handler for its message. */
export function runFor<A, R>(task: Task, handler: (argument: A) => R, argument: A): R {
  return (context ?? turn).run({ task, outer: undefined }, handler, argument)
}

/** The context of a `for await` loop. Its task changes with each iteration. */
export class Loop implements Purpose {
  task: Task | undefined
  outer: Purpose | undefined
  #isOver = false

  /** Called by `next`. From here on the loop's code runs in this context. */
  asks(): void {
    this.task = undefined
    let outer = context?.getStore()
    for (let purpose = outer; purpose !== undefined; purpose = purpose.outer) if (purpose === this) return
    // Code after a loop that has ended still has that loop's context.
    while (outer instanceof Loop && outer.#isOver) outer = outer.outer
    this.outer = outer
    context?.enterWith(this)
  }

  end(): void {
    this.#isOver = true
    this.task = undefined
  }

  /** Called right before the loop's promise is resolved. */
  gets(task: Task): void {
    task.isLooped = true
    this.task = task
    if (context === undefined) turn.resumeWith(this)
  }
}

/** The open tasks on whose behalf the current code runs, innermost first. */
export function callers(): Task[] {
  const tasks: Task[] = []
  for (let purpose = (context ?? turn).getStore(); purpose !== undefined; purpose = purpose.outer) {
    if (purpose.task !== undefined && !purpose.task.isOver) tasks.push(purpose.task)
  }
  return tasks
}

/** The trace of the message on whose behalf the current code runs. */
export function callersTrace(): Trace | undefined {
  return traced === 0 ? undefined : callers()[0]?.trace
}

/**
 * Waits for `closing`, which closes the owners of all these tasks. If the caller is a task itself, it waits only for
 * the other tasks, and not for tasks that wait for a close as well. If only such tasks are left, the result is `early`,
 * and `closing` goes on in the background.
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
