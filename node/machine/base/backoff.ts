/**
 * The backoff before a failed message is redelivered. It has jitter, so that messages which failed together are not
 * redelivered together. Replicas must agree, so the jitter is a hash and the result an integer.
 */
import { defaultRetryRule, type RetryRule } from '../../../wire/model/queue-settings.ts'

/** Returns a delay in milliseconds that is between half and all of the rule's backoff after this many failures. */
export function retryBackoffMs(rule: RetryRule, failures: number, index: number, position: number): number {
  const { initialMs, factor, maxMs } = { ...defaultRetryRule, ...rule }
  let backoffMs = Math.min(initialMs, maxMs)
  for (let i = 1; i < failures && backoffMs < maxMs && backoffMs > 0 && factor > 1; i++) {
    backoffMs = Math.min(maxMs, backoffMs * factor)
  }
  const half = Math.ceil(backoffMs / 2)
  return half + (hashOf(index, position, failures) % (backoffMs - half + 1))
}

function hashOf(...values: readonly number[]): number {
  let bits = 0x811c9dc5
  for (const value of values) {
    bits = Math.imul(bits ^ ((value % 2 ** 32) | 0), 0x01000193)
    bits ^= bits >>> 15
  }
  return bits >>> 0
}
