/** The `Message` of a request, a reply or a broadcast. */

import type { MeshError } from '../../wire/errors.ts'
import { defaults } from '../../wire/limits.ts'
import { LazyContent } from './lazy-content.ts'
import type { FlowMessage } from './message.ts'

export interface RequestReplyFields {
  readonly id: string
  readonly topic: string
  readonly wallMs: number
  readonly bytes: Uint8Array
}

/** A request, a reply or a broadcast. It was never in a queue, so there is nothing to settle. */
export class RequestReplyMessage extends LazyContent implements FlowMessage {
  readonly id: string
  readonly topic: string
  readonly exchange = undefined
  readonly attempt = 1
  readonly deadLetters = []
  readonly key = undefined
  readonly priority = defaults.priority
  readonly fencingToken = undefined
  readonly #wallMs: number
  #controller: AbortController | undefined
  #abortedBy: MeshError | undefined

  constructor({ id, topic, wallMs, bytes }: RequestReplyFields) {
    super(bytes)
    this.id = id
    this.topic = topic
    this.#wallMs = wallMs
  }

  get timestamp(): Date {
    return new Date(this.#wallMs)
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    if (this.#abortedBy !== undefined) this.#controller.abort(this.#abortedBy)
    return this.#controller.signal
  }

  abort(error: MeshError): void {
    this.#abortedBy = error
    this.#controller?.abort(error)
  }

  async ack(): Promise<void> {}
  async nack(): Promise<void> {}
  async reject(): Promise<void> {}
  async extend(): Promise<void> {}
  async progress(): Promise<void> {}
  async childResults(): Promise<never[]> {
    return []
  }
  async childOutcomes(): Promise<never[]> {
    return []
  }
}
