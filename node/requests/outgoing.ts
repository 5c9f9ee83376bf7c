/**
 * Batches the requests and replies of one event-loop turn for other nodes, in envelopes of bounded size.
 *
 * Requests and replies that a connection does not accept go to `UnsentHandler` at once, without a retry.
 */

import { queueFlush } from '../../client/ws/flush-queue.ts'
import { rowBytes, splitIntoFrames } from '../../wire/frames/split.ts'
import type { Mesh } from '../peers/mesh.ts'
import type { FeedbackNote, PeerReply, PeerRequest, WaitsNote } from '../peers/request-codec.ts'
import type { ShutdownHandover } from './shutdown-handover.ts'

/** Handles the requests and replies that could not be sent. The class `Requests` implements it. */
export interface UnsentHandler {
  /** Called for a request that was not sent because there is no connection to its destination node. */
  unsentRequest(request: PeerRequest): void
  unsentReply(node: string, reply: PeerReply): void
}

export interface OutgoingOptions {
  readonly mesh: Pick<Mesh, 'sendNotes' | 'sendReplies' | 'sendRequests'>
  readonly handover: ShutdownHandover
  readonly unsent: UnsentHandler
}

export class Outgoing {
  readonly #options: OutgoingOptions
  #requests = new Map<string, PeerRequest[]>()
  #replies = new Map<string, PeerReply[]>()
  readonly #feedback = new Map<string, FeedbackNote[]>()
  #scheduled = false

  constructor(options: OutgoingOptions) {
    this.#options = options
  }

  request(node: string, request: PeerRequest): void {
    this.#gather(this.#requests, node, request)
  }

  reply(node: string, reply: PeerReply): void {
    this.#gather(this.#replies, node, reply)
  }

  /** Feedback that cannot be sent is dropped. Credit is repeated, and a responder knows the deadline of a request. */
  feedback(node: string, note: FeedbackNote): void {
    this.#gather(this.#feedback, node, note)
  }

  flush(): void {
    this.#scheduled = false
    if (this.#requests.size > 0) this.#sendRequests()
    if (this.#replies.size > 0) this.#sendReplies()
    if (this.#feedback.size > 0) this.#sendFeedback()
  }

  #sendFeedback(): void {
    for (const [node, all] of this.#feedback) {
      for (const rows of splitIntoFrames(all, ({ token }) => rowBytes(null, token)))
        this.#options.mesh.sendNotes(node, rows)
    }
    this.#feedback.clear()
  }

  #sendRequests(): void {
    const { mesh, unsent } = this.#options
    const requests = this.#requests
    this.#requests = new Map()
    for (const [node, all] of requests) {
      for (const rows of splitIntoFrames(all, requestBytes)) {
        if (!mesh.sendRequests(node, rows)) for (const row of rows) unsent.unsentRequest(row)
      }
    }
  }

  #sendReplies(): void {
    const { handover, mesh, unsent } = this.#options
    const replies = this.#replies
    this.#replies = new Map()
    for (const [node, all] of replies) {
      const acceptsReplies = handover.stageOf(node) < 2
      for (const rows of splitIntoFrames(all, replyBytes)) {
        if (!acceptsReplies || !mesh.sendReplies(node, rows)) for (const row of rows) unsent.unsentReply(node, row)
      }
    }
  }

  #gather<T>(out: Map<string, T[]>, node: string, item: T): void {
    const items = out.get(node)
    if (items === undefined) out.set(node, [item])
    else items.push(item)
    if (this.#scheduled) return
    this.#scheduled = true
    queueFlush(() => this.flush())
  }
}

export function requestBytes({ message, topic, caller }: PeerRequest | WaitsNote): number {
  return rowBytes(message, topic, caller)
}

function replyBytes({ message, error, thrown }: PeerReply): number {
  return rowBytes(message ?? thrown?.data, error, thrown?.name)
}
