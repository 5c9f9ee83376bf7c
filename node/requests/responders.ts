/**
 * Delivers requests to the responders that are attached to this node, and returns their replies.
 *
 * A request that the responder would not answer is rejected (`unseen`), so that the requester's node can pick another
 * responder (requests.ts).
 */
import type { Clock } from '../../raft/index.ts'
import type { ReplyItem, RequestedItem } from '../../wire/frames/requests.ts'
import type { Gateway } from '../gateway/gateway.ts'
import { entryIndexOf, type Machine } from '../machine/index.ts'
import type { FeedbackNote, PeerReply, PeerRequest } from '../peers/request-codec.ts'
import type { Outgoing } from './outgoing.ts'
import type { ParkedReplies } from './parked-replies.ts'
import { type RequestAddress, readToken, writeToken } from './request-token.ts'
import type { ResponderPicker } from './responder-picker.ts'

/** Routes replies to their requesters. The class `Requests` implements it. */
export interface ReplySender {
  /** Sends the reply to the node that waits for it, which may be this one. */
  reply(node: string, reply: PeerReply): void
}

export interface RespondersOptions {
  readonly node: string
  readonly machine: Machine
  readonly clock: Clock
  /**
   * The longest time that a request waits for its responder's session to be attached to this node. A request can arrive
   * too early if this node has applied less of the log than the requester's node.
   */
  readonly peerTimeoutMs: number
  readonly gateway: Pick<Gateway, 'session'>
  readonly picker: ResponderPicker
  readonly parked: ParkedReplies
  readonly out: Outgoing
  readonly requests: ReplySender
}

export class Responders {
  readonly #options: RespondersOptions

  constructor(options: RespondersOptions) {
    this.#options = options
  }

  /**
   * Delivers a request to its responder if that is attached here. No responder has received it before. `origin` is the
   * node that waits for the reply.
   */
  deliver(origin: string, request: PeerRequest): void {
    const { requester, nonce, responder, epoch, topic, message } = request
    const { picker, clock, gateway, machine, node, out, parked } = this.#options
    const session = gateway.session(responder)
    // A client whose responder for a topic was cancelled gets no more requests on that topic.
    if (session?.acceptsRequests && picker.responds(responder, topic)) {
      if (!session.hasRoomForRequests) return this.#refuse(origin, request, true)
      const token = writeToken({ node: origin, requester, request: request.request, nonce })
      session.requested([token, topic, message, request.leftMs, request.listener, request.caller, request.windowBytes])
      return
    }
    const refuse = () => this.#refuse(origin, request)
    const at = machine.sessions.get(responder)?.attachment
    if (machine.appliedIndex < entryIndexOf(epoch)) {
      const expiresMs = clock.now() + this.#options.peerTimeoutMs
      const arrive = () => this.deliver(origin, request)
      parked.hold(responder, { bytes: message.length, expiresMs, arrive, expire: refuse })
    } else if (at !== undefined && at.epoch > epoch && at.node !== node) {
      out.request(at.node, { ...request, origin, epoch: at.epoch })
    } else refuse()
  }

  #refuse(origin: string, { requester, request, nonce }: RequestAddress | PeerRequest, busy = false): void {
    this.#options.requests.reply(origin, { requester, request, nonce, message: null, unseen: true, busy })
  }

  /** Passes a requester's feedback to its responder, wherever that is attached now or in a moment. */
  relay(note: FeedbackNote): void {
    const { clock, gateway, machine, node, out, parked, peerTimeoutMs } = this.#options
    const session = gateway.session(note.responder)
    if (session?.socket.open) return session.feedback([note.token, ...note.feedback])
    const at = machine.sessions.get(note.responder)?.attachment
    if (at !== undefined && at.epoch > note.epoch && at.node !== node)
      out.feedback(at.node, { ...note, epoch: at.epoch })
    // Credit is repeated anyway.
    else if (note.feedback[0] !== 0) {
      if (!parked.isHalfFree) return
      const expiresMs = clock.now() + peerTimeoutMs
      parked.hold(note.responder, { bytes: 0, expiresMs, arrive: () => this.relay(note), expire: () => {} })
    }
  }

  answer(items: readonly ReplyItem[], responder: number | undefined): void {
    for (const item of items) {
      const to = readToken(item[0])
      if (to !== undefined) this.#options.requests.reply(to.node, replyOf(to, item, responder))
    }
  }

  /** Has the requesters' nodes pick another responder for requests that a closed socket never delivered. */
  unseen(items: readonly RequestedItem[]): void {
    for (const [token] of items) {
      const address = readToken(token)!
      this.#refuse(address.node, address)
    }
  }
}

function replyOf({ requester, request, nonce }: RequestAddress, item: ReplyItem, responder?: number): PeerReply {
  const reply = { requester, request, nonce, message: item[1] }
  if (item[1] !== null) return item[2] ? { ...reply, responder, isPart: true } : reply
  const [, , error = '', about] = item
  if (about?.unseen) return { ...reply, responder, unseen: true, busy: about.busy }
  if (about?.lost) return { ...reply, responder, code: 'Connection', error }
  // An AMQP worker may publish its error on another connection. A stream's requester could fail its own stream anyway.
  return { ...reply, code: 'Remote', error, ...(about && { thrown: about }) }
}
