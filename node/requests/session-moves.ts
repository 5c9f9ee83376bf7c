/**
 * Keeps the pending requests and the replies of a session together with it while it moves between nodes.
 *
 * Epochs show which of two nodes knows the later attachment: the node that is behind holds an item until it has caught
 * up, and the node that is ahead forwards it. When a requester moves, its pending requests move with it (`waits`). A
 * reply that arrives first by another route is parked until they arrive. Items for a node without a connection are held
 * until the connection is up (missing-peers.ts).
 */
import type { Clock } from '../../raft/index.ts'
import { splitIntoFrames } from '../../wire/frames/split.ts'
import { type Attachment, entryIndexOf } from '../machine/index.ts'
import type { Mesh } from '../peers/mesh.ts'
import type { PeerReply, WaitsNote } from '../peers/request-codec.ts'
import type { Replica } from '../replica/replica.ts'
import { MissingPeers } from './missing-peers.ts'
import { type Outgoing, requestBytes } from './outgoing.ts'
import type { ParkedReplies } from './parked-replies.ts'
import type { ReplySender } from './responders.ts'
import type { WaitingRequests } from './waiting-requests.ts'

/**
 * The longest time that a node holds a reply while the requester is unreachable or is moving to another node,
 * in peer timeouts.
 */
const BETWEEN_NODES_TIMEOUTS = 10
/**
 * How long after a requester has arrived its previous node may still hand its requests over, in peer timeouts, if that
 * node is no longer connected. A connected one may be slow, and gets `BETWEEN_NODES_TIMEOUTS`.
 */
const HANDOVER_TIMEOUTS = 2

/**
 * A reply that cannot be forwarded yet. `untilMs` is its deadline on this node's clock, which retries do not extend.
 */
type HeldReply = PeerReply & { readonly untilMs?: number }

export interface SessionMovesOptions {
  readonly node: string
  readonly clock: Clock
  readonly peerTimeoutMs: number
  readonly replica: Pick<Replica, 'barrier' | 'machine' | 'ready'>
  readonly mesh: Pick<Mesh, 'connected' | 'sendNotes'>
  readonly waiting: WaitingRequests
  readonly parked: ParkedReplies
  readonly out: Outgoing
  readonly requests: ReplySender
}

export class SessionMoves {
  readonly #options: SessionMovesOptions
  readonly #betweenNodesMs: number
  readonly missingPeers: MissingPeers
  /**
   * When each session was attached to this node, kept for `#betweenNodesMs`. In that time a reply may arrive before
   * the session's previous node has handed over the request.
   */
  readonly #arrivedMs = new Map<number, number>()
  /** The node from which each session was detached last, and when. It is kept as long. */
  readonly #left = new Map<number, { readonly node: string; readonly atMs: number }>()
  /** Since when each requester with pending requests has been detached. */
  #detachedMs = new Map<number, number>()

  constructor(options: SessionMovesOptions) {
    const { clock, mesh, peerTimeoutMs } = options
    this.#options = options
    this.#betweenNodesMs = BETWEEN_NODES_TIMEOUTS * peerTimeoutMs
    const onConnected = (node: string) => {
      for (const to of this.attachmentsOfHeld()) if (to.node === node) this.#forward(to)
    }
    const leaveMs = 1.5 * peerTimeoutMs
    this.missingPeers = new MissingPeers({ clock, mesh, waitMs: this.#betweenNodesMs, leaveMs, onConnected })
  }

  /** Called when a session was detached from a node in order to move. */
  left({ session, node }: Attachment): void {
    this.#left.set(session, { node, atMs: this.#options.clock.now() })
  }

  attached(to: Attachment): void {
    if (to.node === this.#options.node) this.#arrivedMs.set(to.session, this.#options.clock.now())
    this.#forward(to)
  }

  /** Where the sessions are attached for which this node holds requests or replies. */
  attachmentsOfHeld(): Attachment[] {
    const { replica, waiting, parked } = this.#options
    const sessions = new Set([...waiting.requesters(), ...parked.sessions()])
    return [...sessions].flatMap((session) => replica.machine.sessions.get(session)?.attachment ?? [])
  }

  #forward(to: Attachment): void {
    if (to.node !== this.#options.node) this.#handWaiting(to)
    this.#options.parked.attached(to)
  }

  /** Until when the requester's previous node may still hand its requests over. */
  handoverEndMs(requester: number): number {
    const { mesh, peerTimeoutMs } = this.#options
    const previous = this.#left.get(requester)?.node
    const waitMs = previous && mesh.connected(previous) ? this.#betweenNodesMs : HANDOVER_TIMEOUTS * peerTimeoutMs
    return (this.#arrivedMs.get(requester) ?? Number.NEGATIVE_INFINITY) + waitMs
  }

  /**
   * Whether the requester's streams may be rebuilt from their tickets. It must have arrived lately. A previous node that
   * is connected first gets a peer timeout to hand them over, but no more, since it may have been restarted.
   */
  mayRebuild(requester: number): boolean {
    const { clock, mesh, peerTimeoutMs } = this.#options
    const arrivedMs = this.#arrivedMs.get(requester)
    const previous = this.#left.get(requester)?.node
    if (arrivedMs === undefined) return false
    return previous === undefined || !mesh.connected(previous) || clock.now() - arrivedMs >= peerTimeoutMs
  }

  /** Whether the session has ended. False for a session that this replica has not applied yet. */
  hasEnded(session: number): boolean {
    const { machine } = this.#options.replica
    return machine.sessions.get(session) === undefined && entryIndexOf(session) <= machine.appliedIndex
  }

  /**
   * Forgets old moves. Returns a function that tells whether a requester has ended or was detached for too long. It
   * must be called for each requester with pending requests, since the time of all others starts anew.
   */
  sweep(nowMs: number): (requester: number) => boolean {
    const isOld = (atMs: number) => nowMs - atMs >= this.#betweenNodesMs
    for (const [session, atMs] of this.#arrivedMs) if (isOld(atMs)) this.#arrivedMs.delete(session)
    for (const [session, { atMs }] of this.#left) if (isOld(atMs)) this.#left.delete(session)
    const detachedMs = this.#detachedMs
    this.#detachedMs = new Map()
    return (requester) => {
      if (this.#options.replica.machine.sessions.get(requester)?.attachment !== undefined) return false
      const sinceMs = detachedMs.get(requester) ?? nowMs
      this.#detachedMs.set(requester, sinceMs)
      return this.hasEnded(requester) || isOld(sinceMs)
    }
  }

  /**
   * Called after a requester's pending requests were handed over to this node. Their replies may already be here, and
   * the requester may have moved again.
   */
  tookOver(requester: number): void {
    const { replica, node } = this.#options
    const at = replica.machine.sessions.get(requester)?.attachment
    if (at?.node === node) return this.#options.parked.attached(at)
    // Catch up with the log first, to learn whether the requester has left this node or is about to attach to it.
    replica.barrier().then(
      () => {
        const to = replica.machine.sessions.get(requester)?.attachment
        if (to !== undefined) this.#forward(to)
      },
      () => {},
    )
  }

  /**
   * Whether a reply to an unknown request may be early: the requester's previous node may not have handed the request
   * over yet. Only early replies are kept. A late reply must not use up the memory for waiting replies.
   */
  mayBeEarly({ requester, epoch }: PeerReply): boolean {
    const { machine, ready } = this.#options.replica
    // A node that has just started does not know yet where the requester is attached, so assume that the reply is
    // early.
    if (!ready) return true
    if (this.hasEnded(requester)) return false
    return (
      epoch !== undefined || this.#arrivedMs.has(requester) || machine.sessions.get(requester)?.attachment === undefined
    )
  }

  /**
   * Forwards a reply if this node knows where its requester has moved. Forwarding cannot loop, since epochs only
   * increase.
   */
  follow(reply: PeerReply): boolean {
    const { replica, node } = this.#options
    const at = replica.machine.sessions.get(reply.requester)?.attachment
    if (at === undefined || at.node === node || at.epoch <= (reply.epoch ?? 0)) return false
    this.#options.out.reply(at.node, { ...reply, epoch: at.epoch })
    return true
  }

  /** Parks a reply until its requester is attached again, its request is handed over, or a missing connection is up. */
  hold(given: HeldReply): void {
    if (given.isPart && !this.#options.parked.isHalfFree) return
    const { message, untilMs = this.#options.clock.now() + this.#betweenNodesMs } = given
    // Copy the message, because a view would keep its whole frame in memory, and only the message's size is counted.
    const isCopied = message === null || given.untilMs !== undefined
    const reply = isCopied ? { ...given, untilMs } : { ...given, untilMs, message: new Uint8Array(message) }
    this.#options.parked.hold(reply.requester, {
      bytes: (message ?? given.thrown?.data)?.length ?? 0,
      expiresMs: untilMs,
      arrive: ({ node, epoch }) =>
        this.#options.requests.reply(node, node === this.#options.node ? reply : { ...reply, epoch }),
      expire: () => {},
    })
  }

  /** Hands the session's waiting requests to its new node. Requests that cannot be handed over yet wait here. */
  #handWaiting(to: Attachment): void {
    const nowMs = this.#options.clock.now()
    const notes: WaitsNote[] = []
    for (const [request, waiting] of this.#options.waiting.of(to.session)) {
      // The next node would take the ticket's word for true. It rebuilds the stream itself.
      if (waiting.isRebuilt) {
        this.#options.waiting.delete(to.session, request)
        continue
      }
      const { topic, nonce, responder, node, message = null, expiresMs } = waiting
      const { origin, isAddressed, listener, caller, windowBytes } = waiting
      const remainingMs = Math.max(0, expiresMs - nowMs)
      notes.push({
        type: 'waits',
        requester: to.session,
        request,
        nonce,
        topic,
        message,
        remainingMs,
        attempts: responder === 0 ? 0 : 1,
        responder,
        node,
        ...{ origin, isAddressed, listener, caller, windowBytes },
      })
    }
    for (const rows of splitIntoFrames(notes, requestBytes)) {
      if (!this.#options.mesh.sendNotes(to.node, rows)) return this.missingPeers.add(to.node)
      for (const { request } of rows) this.#options.waiting.delete(to.session, request)
    }
  }

  /** Handles a reply that could not be sent to the node `unreached`. It follows its requester, or is parked. */
  redirect(unreached: string, reply: PeerReply): void {
    const at = this.#options.replica.machine.sessions.get(reply.requester)?.attachment
    if (at !== undefined && at.node !== unreached && at.epoch > (reply.epoch ?? 0)) {
      return this.#options.requests.reply(at.node, { ...reply, epoch: at.epoch })
    }
    this.hold(reply)
    if (at?.node === unreached) this.missingPeers.add(unreached)
  }
}
