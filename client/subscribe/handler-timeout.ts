/** The option `timeoutMs` of subscriptions. */
import { MeshError } from '../../wire/errors.ts'
import type { Clock } from '../base/clock.ts'
import { isThenable } from '../base/timeouts.ts'
import type { Delivery } from '../message/delivery.ts'

/** A handler as the subscription calls it: with a message, or with a batch. */
export type AnyHandler = (handled: Delivery | Delivery[]) => unknown

/**
 * Wraps a handler, so that it fails after `timeoutMs`. JavaScript cannot stop the handler itself: it gets the abort
 * through the message's signal, and whatever it returns or throws later is ignored. The timers end with `closed`, so
 * that a hung handler does not keep the process alive.
 */
export function withTimeout(handler: AnyHandler, timeoutMs: number, clock: Clock, closed: Promise<void>): AnyHandler {
  const timers = new Set<() => void>()
  let isClosed = false
  const close = () => {
    isClosed = true
    for (const cancel of timers) cancel()
  }
  closed.then(close, close)
  return (handled) => {
    const deadlineMs = clock.now() + timeoutMs
    const returned = handler(handled)
    if (!isThenable(returned) || isClosed) return returned
    return new Promise((resolve, reject) => {
      const cancel = clock.setTimer(Math.max(0, deadlineMs - clock.now()), () => {
        timers.delete(cancel)
        const error = new MeshError('Timeout', `the handler did not finish within ${timeoutMs} ms`)
        reject(error)
        for (const delivery of [handled].flat()) delivery.abortSignal(error)
      })
      timers.add(cancel)
      void Promise.resolve(returned)
        .then(resolve, reject)
        .then(() => timers.delete(cancel) && cancel())
    })
  }
}
