/**
 * A responder for an adapter. Its requests are admitted, queued and cancelled like those of `client.respond`, but stay
 * encoded. A single reply is sent by the request's token (`RawClient.answer`), since it may come through another client.
 */
import { Ending, WINDOW_BYTES } from '../../wire/frames/requests.ts'
import { limits } from '../../wire/limits.ts'
import { LazyContent } from '../message/lazy-content.ts'
import type { RequestMessage } from '../message/message.ts'
import { ReceivedRequest } from '../message/request-reply-message.ts'
import type { ByteBudget, OpenRequest } from '../request/open-requests.ts'
import { EncodedAnswer, repliedElsewhere } from '../request/reply.ts'
import type { Responders } from '../request/responders.ts'
import type { Subscription } from '../subscribe/subscription.ts'

/** The `id` is the request's token. A request without a `deadline` asks for a stream. */
export type RawRequest = Pick<RequestMessage, 'id' | 'topic' | 'deadline' | 'caller' | 'signal'>

/** Keeps the request's slot until its promise resolves. For a stream, it returns the encoded chunks instead. */
export type RawHandler = (
  request: RawRequest,
  message: Uint8Array,
) => Promise<void> | Required<Pick<AsyncIterator<Uint8Array>, 'next' | 'return'>>

export interface RawRespondOptions {
  readonly concurrency: number | undefined
  /**
   * Counts the requests that wait for a slot, and the chunks that a stream keeps until its caller has read them. A request
   * that does not fit is declined, and a stream that does not fit fails.
   */
  readonly budget: ByteBudget
}

export class RawResponder {
  readonly #responders: Responders
  readonly #raw: { readonly budget: ByteBudget; isCancelled: boolean }
  #subscription: Subscription | undefined

  private constructor(responders: Responders, budget: ByteBudget) {
    this.#responders = responders
    this.#raw = { budget, isCancelled: false }
  }

  static async open(
    responders: Responders,
    pattern: string,
    { concurrency, budget }: RawRespondOptions,
    handler: RawHandler,
  ): Promise<RawResponder> {
    const responder = new RawResponder(responders, budget)
    const handle = (request: RequestMessage) => {
      const open = ReceivedRequest.requestOf(request as ReceivedRequest) as OpenRequest
      open.hold(0)
      return answerOf(handler(request, LazyContent.takeBytes(open.message)), open)
    }
    responder.#subscription = await responders.respond({ name: pattern }, handle, { concurrency }, responder.#raw)
    return responder
  }

  /** Rejects if the cluster has ended the responder, as when its permission was revoked. */
  get closed(): Promise<void> {
    return this.#subscription!.closed
  }

  /** Gives back the requests that wait, and takes no further ones. Those that have begun stay open. */
  cancel(): void {
    const { incoming } = this.#responders
    this.#raw.isCancelled = true
    for (const request of incoming.open.all()) {
      if (request.responder.raw === this.#raw && request.isQueued) this.giveBack(request.message.id)
    }
    this.#subscription!.close({ timeoutMs: limits.delayMsMax }).catch(() => {})
  }

  /** Lets the cluster try another responder, for a request that the adapter's client has not seen. */
  giveBack(token: string): void {
    this.#responders.incoming.answer([token, null, 'the responder was closed', { unseen: true }])
    this.#responders.incoming.feedback([[token, Ending.aborted]])
  }

  /** Fails the request with `Connection`, unless it has been answered. */
  lose(token: string, reason: string): void {
    this.#responders.incoming.answer([token, null, reason, { lost: true }])
    this.#responders.incoming.feedback([[token, Ending.aborted]])
  }
}

function answerOf(handled: ReturnType<RawHandler>, request: OpenRequest): unknown {
  if (handled instanceof Promise) return handled.then(() => repliedElsewhere)
  const next = async () => {
    const step = await handled.next()
    if (step.done) return step
    // A stream keeps at most its window, and the chunk that fills it.
    const mayKeep = Math.min(request.heldBytes, WINDOW_BYTES) + step.value.length
    if (mayKeep > request.heldBytes && request.isOpen) {
      if (!request.responder.raw!.budget.fits(mayKeep - request.heldBytes)) {
        void handled.return()
        throw new Error("the reply cannot be sent: too many chunks wait at the worker's node")
      }
      request.hold(mayKeep)
    }
    return { value: new EncodedAnswer(step.value) }
  }
  return { [Symbol.asyncIterator]: () => ({ next, return: () => handled.return() }) }
}
