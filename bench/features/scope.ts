/** One feature at one size on one server: its names, its checks in the background, and its cleanup. */
import { equal } from 'node:assert/strict'
import type { Server } from '../protocols/servers.ts'

/** The limit for a setup, a step or a cleanup, after which an answer counts as lost. */
const TIMEOUT_MS = 180_000

/** Runs some operations, checks their answers, and resolves with their number. */
export type Step = () => Promise<number>

export interface Scope {
  readonly server: Server
  /** The host and port of the node for clients. */
  readonly address: string
  readonly size: number
  /** Unused so far, and valid as the name of a queue, topic or key in every protocol. */
  readonly name: string
  /** The cleanups run in reverse order. */
  defer(cleanup: () => unknown): void
  /** The row fails if this does before the cleanup. */
  background(work: () => Promise<unknown>): void
  /** Counts a delivery. The row fails if it has the wrong content, or was not expected. */
  arrived(actual: unknown, expected: unknown): void
  /** Like `calls`, but the step also waits for `copies` deliveries for each call. */
  delivered(count: number, send: (i: number) => unknown, copies?: number): Step
}

export interface OpenScope {
  readonly scope: Scope
  /** Rejects if `work` does, if it takes too long, if a check in the background fails, or if the benchmark is stopped. */
  guard<T>(work: () => Promise<T>): Promise<T>
  close(): Promise<void>
}

/** A step of `count` concurrent calls. Their numbers continue from step to step. */
export function calls(count: number, call: (i: number) => unknown): Step {
  let next = 0
  return async () => (await Promise.all(Array.from({ length: count }, () => call(next++)))).length
}

let scopes = 0

export function openScope(server: Server, size: number, stopped: AbortSignal): OpenScope {
  const cleanups: (() => unknown)[] = []
  const failure = new AbortController()
  let missing = 0
  let onComplete = () => {}
  const scope: Scope = {
    server,
    address: server.addresses[0]!,
    size,
    name: `f${++scopes}`,
    defer: (cleanup) => void cleanups.unshift(cleanup),
    background: (work) => void work().catch((error) => failure.abort(error)),
    arrived(actual, expected) {
      try {
        equal(actual, expected)
        if (--missing < 0) throw new Error('a delivery was not expected')
        if (missing === 0) onComplete()
      } catch (error) {
        failure.abort(error)
      }
    },
    delivered(count, send, copies = 1) {
      const sendAll = calls(count, send)
      return async () => {
        missing += count * copies
        const complete = new Promise<void>((resolve) => {
          onComplete = resolve
        })
        return (await Promise.all([sendAll(), complete]))[0]
      }
    },
  }
  return {
    scope,
    guard: (work) => within([stopped, failure.signal], work),
    async close() {
      for (const cleanup of cleanups) await within([stopped], async () => cleanup())
    },
  }
}

async function within<T>(signals: readonly AbortSignal[], work: () => Promise<T>): Promise<T> {
  for (const signal of signals) signal.throwIfAborted()
  const done = new AbortController()
  const failed = new Promise<never>((_, reject) => {
    const timer = setTimeout(() => reject(new Error(`no answer within ${TIMEOUT_MS} ms`)), TIMEOUT_MS)
    done.signal.addEventListener('abort', () => clearTimeout(timer))
    for (const signal of signals) signal.addEventListener('abort', () => reject(signal.reason), { signal: done.signal })
  })
  return Promise.race([work(), failed]).finally(() => done.abort())
}
