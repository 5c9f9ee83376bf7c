/** The promise `closed` of a subscription, responder or listener. */
import type { MeshError } from '../../wire/errors.ts'

export class ClosedPromise {
  /** The SDK reads the promise here. The application gets it through `observe`, which records the access. */
  readonly promise: Promise<void>
  /** Whether the application has asked for the promise, and so may be waiting for it. */
  isObserved = false
  settle!: (error: MeshError | undefined) => void

  constructor() {
    this.promise = new Promise((resolve, reject) => {
      this.settle = (error) => (error === undefined ? resolve() : reject(error))
    })
    // The rejection must not end the process if the application ignores `closed`.
    this.promise.catch(() => {})
  }

  observe(): Promise<void> {
    this.isObserved = true
    return this.promise
  }
}
