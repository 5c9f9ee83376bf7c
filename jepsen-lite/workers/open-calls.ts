/**
 * Tracks the open SDK calls of consumers: subscribe, settle and close. It reads them from the consumers' events
 * (workloads/recording-consumer.ts). These calls are not operations. Only the consumer awaits them, so without this
 * class a call that never completes would go unnoticed.
 */
import { fields } from '../check/operations.ts'
import type { Json } from '../history.ts'

export class OpenCalls {
  readonly #open = new Set<string>()

  /** Describes each open call, for example as `settle of 12 consumer#1: message m4, attempt 1`. */
  get all(): readonly string[] {
    return [...this.#open]
  }

  /** Processes an event of a consumer. */
  see(name: string, f: string, value: Json): void {
    const { message, attempt, error } = fields(value)
    const settle = `settle of ${name}: message ${message}, attempt ${attempt}`
    const subscribe = `subscribe of ${name}`
    const close = `close of ${name}`
    switch (f) {
      case 'subscribe':
        return void this.#open.add(subscribe)
      case 'answered':
        return void this.#open.delete(subscribe)
      case 'settle':
        return void this.#open.add(settle)
      case 'settled':
        return void this.#open.delete(settle)
      case 'lost':
        // Without an error only the lease is lost, and the settle call must still complete.
        if (error !== undefined) this.#open.delete(settle)
        return
      case 'close':
        return void this.#open.add(close)
      case 'closed':
      case 'ended':
        return void this.#open.delete(close)
    }
  }

  /** Forgets all calls. Called when the process that made them is gone. */
  clear(): void {
    this.#open.clear()
  }
}
