/**
 * Lets many calls share one abort signal, with only one event listener per signal. Applications often use a single
 * signal for the whole process, and Node warns of a leak if a signal has more than ten listeners.
 */
import { MeshError } from '../../wire/errors.ts'

/** The options of calls that take only a signal. */
export interface CallOptions {
  /** Aborts the call with `Aborted`. The error's `outcome` says whether the call may have taken effect. */
  readonly signal?: AbortSignal | undefined
}

interface Watch {
  readonly callbacks: Set<() => void>
  readonly listener: () => void
}

const watches = new WeakMap<AbortSignal, Watch>()

/** Calls `callback` once if the signal is aborted from now on. The returned function cancels this. */
export function onAbort(signal: AbortSignal, callback: () => void): () => void {
  // Each call registers a wrapper of its own, so that the same callback can be registered twice.
  const call = () => callback()
  const { callbacks } = watches.get(signal) ?? watch(signal)
  callbacks.add(call)
  return () => {
    if (callbacks.delete(call) && callbacks.size === 0) unwatch(signal)
  }
}

function watch(signal: AbortSignal): Watch {
  const callbacks = new Set<() => void>()
  const listener = () => {
    watches.delete(signal)
    for (const call of callbacks) call()
  }
  const made = { callbacks, listener }
  watches.set(signal, made)
  signal.addEventListener('abort', listener, { once: true })
  return made
}

function unwatch(signal: AbortSignal): void {
  const { listener } = watches.get(signal) ?? {}
  if (listener !== undefined) signal.removeEventListener('abort', listener)
  watches.delete(signal)
}

export function aborted(signal: AbortSignal, outcome: 'unknown' | 'not-applied'): MeshError {
  return new MeshError('Aborted', 'the caller aborted', { outcome, cause: signal.reason })
}

/**
 * Runs the operation `start`, and returns its result. If the signal is aborted, rejects at once. An operation that has
 * started is not stopped, so the error's outcome is `unknown`.
 */
export function abortable<T>(signal: AbortSignal | undefined, start: () => Promise<T>): Promise<T> {
  if (signal === undefined) return start()
  if (signal.aborted) return Promise.reject(aborted(signal, 'not-applied'))
  return new Promise((resolve, reject) => {
    const cancel = onAbort(signal, () => reject(aborted(signal, 'unknown')))
    start().then(resolve, reject).finally(cancel)
  })
}
