/** The `Message` of a request, a reply or a broadcast. */

import type { MeshError } from '../../wire/errors.ts'
import type { Caller } from '../../wire/frames/requests.ts'
import { defaults } from '../../wire/limits.ts'
import { type ParentRequest, setRequestOf } from '../base/handler-context.ts'
import { LazyContent } from './lazy-content.ts'
import type { FlowMessage, RequestMessage } from './message.ts'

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

/** A request, as its responder's handler gets it. */
export class ReceivedRequest extends RequestReplyMessage implements RequestMessage {
  readonly #leftMs: number
  readonly #caller: string
  #request: ParentRequest | undefined

  /** `leftMs` is Infinity if the request has no deadline. `caller` is JSON, or empty. */
  constructor(fields: RequestReplyFields, leftMs: number, caller: string) {
    super(fields)
    this.#leftMs = leftMs
    this.#caller = caller
  }

  static requestOf(message: ReceivedRequest): ParentRequest | undefined {
    return message.#request
  }

  handledAs(request: ParentRequest): void {
    this.#request = request
  }

  override get signal(): AbortSignal {
    const signal = super.signal
    if (this.#request !== undefined) setRequestOf(signal, this.#request)
    return signal
  }

  get deadline(): Date | undefined {
    return Number.isFinite(this.#leftMs) ? new Date(this.timestamp.getTime() + this.#leftMs) : undefined
  }

  get caller(): Caller | undefined {
    return this.#caller === '' ? undefined : JSON.parse(this.#caller)
  }

  protected override shownFields(): object {
    const { deadline, caller } = this
    return { ...(deadline && { deadline }), ...(caller && { caller }) }
  }
}
