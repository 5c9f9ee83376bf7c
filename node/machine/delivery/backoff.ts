/**
 * The pause before a failed message comes again. It is a little different for each message, so that messages which
 * failed together do not come back together. Replicas must agree, so there is no chance in it and no fraction.
 */
import { defaultRetryRule, type RetryRule } from '../../../wire/model/queue-settings.ts'

/** Returns milliseconds: at least half of the rule's pause after this failure, and at most the whole. */
export function retryPauseMs(rule: RetryRule, failures: number, index: number, position: number): number {
  const { initialMs, factor, maxMs } = { ...defaultRetryRule, ...rule }
  let pauseMs = Math.min(initialMs, maxMs)
  for (let i = 1; i < failures && pauseMs < maxMs && pauseMs > 0 && factor > 1; i++) {
    pauseMs = Math.min(maxMs, pauseMs * factor)
  }
  const half = Math.ceil(pauseMs / 2)
  return half + (mixed(index, position, failures) % (pauseMs - half + 1))
}

/** Returns a number of 32 bits that looks like chance. */
function mixed(...values: readonly number[]): number {
  let bits = 0x811c9dc5
  for (const value of values) {
    bits = Math.imul(bits ^ ((value % 2 ** 32) | 0), 0x01000193)
    bits ^= bits >>> 15
  }
  return bits >>> 0
}
