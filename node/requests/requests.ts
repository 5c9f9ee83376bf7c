/**
 * Request-reply, which bypasses the log. The requester's node picks a responder from its own replica and sends the
 * request to the responder's node; the reply returns by the same route. Delivery is at-most-once. A node stores only
 * the pending requests and their deadlines.
 *
 * A request goes to a second responder only if the first one has not received it. The first responder's node reports
 * that (`unseen`) before it delivers the request to a client, never after.
 *
 * Sessions may move to another node while requests are pending (session-moves.ts).
 *
 * The requester gets NoResponders only after a ReadIndex barrier and a second lookup, since the replica may be behind.
 * If a responder has just disconnected or temporarily rejects the request, the request is retried for a short while
 * (retry-queue.ts). The requester also gets an error when its responder does not come back (absent-sessions.ts).
 *
 * A requester's feedback follows its request to the responder: a cancellation, or the credit of a streamed reply. The
 * two clients recover lost parts of a stream themselves, so a node may drop parts and credit. A stream outlasts the
 * death of either node: it waits for its responder to reconnect, and its requester's next node rebuilds it from a
 * ticket (rebuilt-streams.ts).
 */
import type { Clock } from '../../raft/index.ts'
import type { ErrorCode } from '../../wire/errors.ts'
import {
  Ending,
  type Feedback,
  type FeedbackItem,
  isAnswer,
  type ReplyItem,
  type RequestedItem,
  type RequestItem,
  readFeedback,
  STREAM_SILENCE_MS,
  UNKNOWN_STREAM,
} from '../../wire/frames/requests.ts'
import { encodeRows } from '../../wire/frames/rows.ts'
import { limits } from '../../wire/limits.ts'
import { Outcome, type RequestMetrics } from '../../wire/model/management/request-counts.ts'
import type { ListenerRow } from '../../wire/model/management/services.ts'
import { topicProblem } from '../../wire/model/names.ts'
import { missingPermission } from '../../wire/model/permissions/refusals.ts'
import { every } from '../base/clock.ts'
import type { ClientSession, RequestHandler } from '../gateway/client-session.ts'
import type { Gateway } from '../gateway/gateway.ts'
import type { Attachment, Effect } from '../machine/index.ts'
import type { Mesh } from '../peers/mesh.ts'
import type { RequestInbox } from '../peers/ports.ts'
import type { PeerNote, PeerReply, PeerRequest, WaitsNote } from '../peers/request-codec.ts'
import type { SessionWatcher } from '../replica/ports.ts'
import type { Replica } from '../replica/replica.ts'
import { AbsentSessions, type Cause } from './absent-sessions.ts'
import { CutOffs } from './cut-offs.ts'
import { Outgoing, type UnsentHandler } from './outgoing.ts'
import { ParkedReplies } from './parked-replies.ts'
import { CUSTOMER_REBUILT_MAX, rebuildStream } from './rebuilt-streams.ts'
import { RequestStats } from './request-stats.ts'
import { writeToken } from './request-token.ts'
import { listResponders } from './responder-list.ts'
import { ResponderPicker } from './responder-picker.ts'
import { type ReplySender, Responders } from './responders.ts'
import { RetryQueue } from './retry-queue.ts'
import { SessionMoves } from './session-moves.ts'
import { ShutdownHandover } from './shutdown-handover.ts'
import { errorOfPart } from './stream-error.ts'
import { readTicket, writeTicket } from './stream-ticket.ts'
import { Waiting, WaitingRequests } from './waiting-requests.ts'

/** A node forgets an unanswered request after this time, since clients wait no longer. Milliseconds. */
const REQUEST_MS_MAX = limits.delayMsMax
/** Interval of the sweep for expired requests, milliseconds. */
const SWEEP_MS = 1_000
/**
 * The longest time that a request waits for a responder that has just disconnected, in peer timeouts. A client that
 * moves or reconnects is back by then. The wait is at most `RESPONDER_WAIT_SHARE` of the requester's timeout, so that
 * the requester still learns that the request was not delivered.
 */
const RESPONDER_WAIT_TIMEOUTS = 3
const RESPONDER_WAIT_SHARE = 0.8
/** The longest time that a request is on its way, in peer timeouts. Each node that it passes may park it for one. */
const TRANSIT_TIMEOUTS = 3
/** A request fails with `Overloaded` once this many responders have declined it. */
const DECLINES_MAX = 2
/** A part without chunks, which carries the ticket of a stream that has not begun. */
const EMPTY_PART = new Uint8Array(encodeRows([[0, 0, false]]))

const outcomeOfEnding: Readonly<Record<Ending, Outcome>> = {
  [Ending.aborted]: Outcome.cancelled,
  [Ending.timedOut]: Outcome.timeout,
  [Ending.completed]: Outcome.answered,
  [Ending.failed]: Outcome.failed,
  [Ending.answeredWithError]: Outcome.answered,
}

export interface RequestsOptions {
  readonly node: string
  readonly clock: Clock
  /** The time for one answer of a peer (config/peer-timeout.ts). */
  readonly peerTimeoutMs: number
  /** How long a session without a socket may take to reconnect and continue, milliseconds. */
  readonly graceMs: number
  /** Bounds the number of waiting requests. */
  readonly heapBudgetBytes?: number
  /** Generates the unguessable safe integer that ties a reply to one attempt to deliver its request. */
  readonly generateNonce: () => number
  readonly replica: Pick<Replica, 'barrier' | 'machine' | 'ready'>
  readonly gateway: Pick<Gateway, 'session'>
  readonly mesh: Pick<Mesh, 'connected' | 'mayOvertake' | 'sendNotes' | 'sendReplies' | 'sendRequests'>
}

export class Requests implements RequestHandler, RequestInbox, SessionWatcher, ReplySender, UnsentHandler {
  readonly stats: RequestStats
  readonly #options: RequestsOptions
  readonly #waiting: WaitingRequests
  readonly #parked: ParkedReplies
  readonly #handover: ShutdownHandover
  readonly #picker: ResponderPicker
  readonly #absent: AbsentSessions
  readonly #retries: RetryQueue
  readonly #moves: SessionMoves
  readonly #responders: Responders
  readonly #out: Outgoing
  readonly #endSweeps: () => void
  /** The last topic that passed validation. Consecutive requests usually have the same topic. */
  #goodTopic = ''

  constructor(options: RequestsOptions) {
    const { clock, gateway, replica, mesh, node, peerTimeoutMs } = options
    const { machine } = replica
    this.#options = options
    this.#waiting = new WaitingRequests(options.heapBudgetBytes, (requester, topic) =>
      gateway.session(requester)?.isCustomer ? '' : machine.sessions.serviceOf(topic),
    )
    this.#parked = new ParkedReplies(clock)
    this.#handover = new ShutdownHandover({ clock, peerTimeoutMs, mesh })
    this.#out = new Outgoing({ mesh, handover: this.#handover, unsent: this })
    this.stats = new RequestStats(clock, new CutOffs(replica, peerTimeoutMs))
    this.#picker = new ResponderPicker(node, machine, this.#handover, this.stats)
    this.#responders = new Responders({
      node,
      machine,
      clock,
      peerTimeoutMs,
      gateway,
      picker: this.#picker,
      parked: this.#parked,
      out: this.#out,
      requests: this,
    })
    this.#absent = new AbsentSessions({
      clock,
      graceMs: options.graceMs,
      expectedMs: RESPONDER_WAIT_TIMEOUTS * peerTimeoutMs,
      onGone: (sessions) => this.#respondersGone(sessions),
    })
    this.#retries = new RetryQueue(clock, (...held) => this.#retryHeld(...held))
    this.#moves = new SessionMoves({
      node,
      clock,
      peerTimeoutMs,
      replica,
      mesh,
      waiting: this.#waiting,
      parked: this.#parked,
      out: this.#out,
      requests: this,
    })
    this.#endSweeps = every(clock, SWEEP_MS, () => this.#sweep(clock.now()))
  }

  /** The memory of the requests that wait for replies. */
  get waitingBytes(): number {
    return this.#waiting.bytes
  }

  #sweep(nowMs: number): void {
    const isGone = this.#moves.sweep(nowMs)
    this.#waiting.sweep(isGone, (requester, request, waiting, hasGone) => {
      const isStream = waiting.windowBytes > 0
      if (!isStream && waiting.expiresMs <= nowMs) this.#feedback(requester, request, [Ending.timedOut])
      else if (hasGone && (!isStream || this.#options.replica.ready)) {
        this.#feedback(requester, request, [Ending.aborted])
        if (!this.#moves.hasEnded(requester)) this.#lost(requester, request, 'the requester was away for too long')
      } else if (isStream && nowMs - waiting.heardMs >= STREAM_SILENCE_MS) {
        // This node may have been cut off or stalled, while another one has rebuilt the stream. So it tells nobody. The
        // responder notices a real silence itself, and the requester's next credit is answered with an error.
        waiting.end(Outcome.cancelled, nowMs)
        this.#waiting.delete(requester, request)
      }
    })
    if (this.stats.sweep(nowMs)) this.#picker.forgetRotations()
  }

  stop(): void {
    this.#endSweeps()
    this.#parked.stop()
    this.#absent.stop()
    this.#retries.stop()
    this.#moves.missingPeers.stop()
  }

  /**
   * Runs the shutdown handover with the other nodes, after this node's sessions have moved. Never rejects, and takes at
   * most three seconds.
   */
  async leave(nodes: readonly string[]): Promise<void> {
    this.#out.flush()
    const missing = this.#moves.missingPeers.nodes
    if (missing.length > 0) await this.#moves.missingPeers.connected()
    const all = [...new Set([...nodes, ...missing])]
    await this.#handover.leave(all)
    // This node may have forwarded replies during the shutdown handover. Wait once more for the peers'
    // acknowledgements, so that these replies arrive before the connections close.
    this.#out.flush()
    await this.#handover.repeat(all)
  }

  ask(session: ClientSession, items: readonly (RequestItem | FeedbackItem)[]): void {
    const requester = session.attachment.session
    const nowMs = this.#options.clock.now()
    let hasRebuilt = false
    for (const row of items) {
      const item = row as RequestItem
      const [request, topic, timeoutMs, message] = item
      if (timeoutMs === 0 && topic === '') {
        const feedback = readFeedback(row.slice(4))
        if (this.#takeTicket(session, request, message, nowMs)) hasRebuilt = true
        this.#feedback(requester, request, feedback)
        if (feedback[0] === 0) this.#offerTicket(session, request)
        continue
      }
      const problem = this.#problem(session, item)
      if (problem !== undefined) {
        session.replied([request, null, ...problem])
        continue
      }
      const waiting = new Waiting(topic, message, nowMs + Math.min(timeoutMs, REQUEST_MS_MAX))
      waiting.caller = session.callerOf(item)
      if (item.length > 4) {
        const [, , , , windowBytes = 0, listener = 0] = item
        Object.assign(waiting, { listener, isAddressed: listener > 0 })
        waiting.stream(windowBytes, nowMs)
      }
      if (!this.#waiting.add(requester, request, waiting)) {
        session.replied([request, null, 'Overloaded', 'too many requests are waiting for replies'])
      } else if (!this.#tryResponder(requester, request, waiting, nowMs))
        this.#pickAfterBarrier(requester, request, waiting)
    }
    if (hasRebuilt) this.#moves.tookOver(requester)
  }

  /** Reads the ticket that comes with feedback. Returns true if the stream was unknown, and is rebuilt now. */
  #takeTicket(session: ClientSession, request: number, ticket: Uint8Array, nowMs: number): boolean {
    const requester = session.attachment.session
    const known = this.#waiting.get(requester, request)
    if (known !== undefined) {
      known.isTicketKept ||= readTicket(ticket)?.nonce === known.nonce && known.responder !== 0
      return false
    }
    if (!this.#moves.mayRebuild(requester)) return false
    if (session.isCustomer && this.#waiting.countOf(requester) >= CUSTOMER_REBUILT_MAX) return false
    const waiting = rebuildStream(session, ticket, this.#options.replica.machine, nowMs)
    if (waiting === undefined || !this.#waiting.add(requester, request, waiting)) return false
    waiting.isTicketKept = true
    this.#watch(waiting.responder)
    return true
  }

  /** Answers credit with the ticket while no part has brought it, since a handler may take long for its first chunk. */
  #offerTicket(session: ClientSession, request: number): void {
    const waiting = this.#waiting.get(session.attachment.session, request)
    if (waiting === undefined || waiting.isTicketKept || waiting.hasParts) return
    if (waiting.windowBytes > 0 && waiting.responder !== 0) this.#sendPart(session, request, EMPTY_PART, waiting)
  }

  /** Passes a requester's feedback on to the responder. Any feedback but credit ends the request. */
  #feedback(requester: number, request: number, feedback: Feedback): void {
    const waiting = this.#waiting.get(requester, request)
    if (waiting === undefined) return this.#feedbackForUnknown(requester, request, feedback)
    const { responder, nonce, origin, windowBytes } = waiting
    if (feedback[0] === 0 && windowBytes === 0) return
    if (responder !== 0) {
      const token = writeToken({ node: origin, requester, request, nonce })
      this.#responders.relay({ type: 'feedback', responder, epoch: 0, token, feedback })
    }
    const nowMs = this.#options.clock.now()
    const [ending] = feedback
    if (ending === 0) this.#credited(requester, request, waiting, nowMs)
    else {
      const outcome = ending === Ending.timedOut && waiting.wasLate(nowMs) ? Outcome.cancelled : outcomeOfEnding[ending]
      waiting.end(outcome, nowMs, ending === Ending.failed || ending === Ending.answeredWithError)
      this.#waiting.delete(requester, request)
    }
  }

  /** Fails a stream once its credit has been dropped for so long that the responder has given it up. */
  #credited(requester: number, request: number, waiting: Waiting, nowMs: number): void {
    const { mesh, node, replica } = this.#options
    const at = replica.machine.sessions.get(waiting.responder)?.attachment?.node ?? node
    waiting.heardMs = nowMs
    if (at === node || mesh.connected(at)) waiting.reachedMs = nowMs
    else if (nowMs - waiting.reachedMs >= STREAM_SILENCE_MS) this.#unreachable(requester, request, at)
  }

  /** The request has ended, or was lost with the requester's previous node, or that node is still handing it over. */
  #feedbackForUnknown(requester: number, request: number, feedback: Feedback): void {
    const { clock, gateway } = this.#options
    const park = (expiresMs: number, arrive: () => void) => {
      if (this.#parked.isHalfFree) this.#parked.hold(requester, { bytes: 0, expiresMs, arrive, expire: () => {} })
    }
    const expiresMs = this.#moves.handoverEndMs(requester)
    if (expiresMs > clock.now()) return park(expiresMs, () => this.#feedback(requester, request, feedback))
    if (feedback[0] !== 0) return
    const problem = 'the stream was lost'
    gateway.session(requester)?.replied([request, null, 'Connection', problem])
    // If the stream is handed over after all, it must end at its responder too.
    park(clock.now() + STREAM_SILENCE_MS, () => this.#lost(requester, request, problem))
  }

  responders(pattern: string): Promise<ListenerRow[]> {
    const { replica, clock } = this.#options
    return listResponders(pattern, replica.machine, clock, (session) => this.#absent.isExpected(session))
  }

  metrics(): Promise<RequestMetrics> {
    return this.stats.metrics(this.#options.replica.machine.sessions.allListeners(), this.#options.node)
  }

  answer(items: readonly ReplyItem[], responder?: number): void {
    this.#responders.answer(items, responder)
  }

  /**
   * Called for requests that were never delivered because the responder's socket closed. Tells each requester's node to
   * pick another responder.
   */
  unseen(items: readonly RequestedItem[]): void {
    this.#responders.unseen(items)
  }

  onRequests(from: string, requests: readonly PeerRequest[]): void {
    for (const request of requests) this.#responders.deliver(request.origin || from, request)
  }

  /** Handles replies from another node for requesters that are, or recently were, attached here. */
  onReplies(replies: readonly PeerReply[]): void {
    for (const reply of replies) this.#receive(reply)
  }

  onNotes(from: string, notes: readonly PeerNote[]): void {
    const requesters = new Set<number>()
    for (const note of notes) {
      if (note.type === 'waits') {
        this.#takeOver(from, note)
        requesters.add(note.requester)
      } else if (note.type === 'feedback') this.#responders.relay(note)
      else if (note.type !== 'disk') this.#handover.receive(from, note, () => this.#out.flush())
    }
    for (const requester of requesters) this.#moves.tookOver(requester)
  }

  perform(effect: Effect): void {
    if (effect.type === 'attached') this.#attached(effect.to)
    else if (effect.type === 'detached') {
      if (effect.reason === 'moved') this.#moves.left(effect.to)
      const { to, reason } = effect
      const hasEnded = reason === 'closed' || reason === 'expired' || reason === 'slowConsumer'
      const mayMove = reason === 'nodeLost' && !this.#options.replica.machine.sessions.isLocal(to.session)
      this.#absent.detached(to.session, hasEnded ? 'ended' : mayMove ? 'nodeLost' : 'disconnected')
    }
  }

  #attached(to: Attachment): void {
    this.#absent.attached(to.session)
    this.#moves.attached(to)
  }

  /** Called when a checkpoint was installed. Sessions may have been attached elsewhere in the skipped entries. */
  resync(): void {
    for (const to of this.#moves.attachmentsOfHeld()) this.#attached(to)
    // A checkpoint does not tell why a session is detached, so the responder gets the longer time.
    for (const [, , { responder }] of this.#waiting.filter(() => true)) this.#watch(responder, 'nodeLost')
  }

  /**
   * Called when a peer is unreachable. Fails the requests that were sent to it, although they may have been delivered.
   * Requests whose responders have moved to another node keep waiting, since these will still answer. So do streams,
   * whose responders send again what was lost once they have reconnected.
   */
  onLost(node: string): void {
    const hasLeft = this.#handover.stageOf(node) > 0
    this.#handover.lost(node)
    for (const [requester, request, waiting] of this.#waiting.filter((each) => each.node === node)) {
      const responder = this.#options.replica.machine.sessions.get(waiting.responder)
      const at = responder?.attachment?.node ?? ''
      const mayAnswer = hasLeft || waiting.windowBytes > 0 || (at !== '' && at !== node)
      if (responder !== undefined && mayAnswer) waiting.node = at
      else this.#unreachable(requester, request, node)
    }
  }

  #unreachable(requester: number, request: number, node: string): void {
    // A customer learns no names of nodes (ADR 89), and a requester that is not attached here may be one.
    const name = this.#options.gateway.session(requester)?.isCustomer === false ? ` ${node}` : ''
    this.#lost(requester, request, `the responder's node${name} cannot be reached`)
  }

  /** Fails the requests of responders that did not come back. Whether they were processed is unknown. */
  #respondersGone(sessions: ReadonlySet<number>): void {
    for (const [requester, request] of this.#waiting.filter(({ responder }) => sessions.has(responder))) {
      this.#lost(requester, request, 'the responder was lost before it answered')
    }
  }

  #lost(requester: number, request: number, problem: string): void {
    const waiting = this.#waiting.get(requester, request)
    waiting?.end(Outcome.lost, this.#options.clock.now())
    // The handler may still be running, and its client may come back.
    if (waiting !== undefined) this.#feedback(requester, request, [Ending.aborted])
    this.#deliver({ requester, request, nonce: 0, message: null, code: 'Connection', error: problem })
  }

  /**
   * Records a responder as absent if its session is already detached. The state machine will not report that detachment
   * again.
   */
  #watch(responder: number, cause: Cause = 'disconnected'): void {
    const { machine } = this.#options.replica
    if (responder === 0 || machine.sessions.get(responder)?.attachment !== undefined) return
    if (this.#moves.hasEnded(responder)) this.#absent.detached(responder, 'ended')
    else if (!this.#absent.isAwaited(responder)) this.#absent.detached(responder, cause)
  }

  #problem(
    session: ClientSession,
    [, topic, timeoutMs, message, , listener = 0]: RequestItem,
  ): [ErrorCode, string] | undefined {
    if (!(timeoutMs > 0)) return ['Validation', 'the timeout must be above 0']
    if (message.length > limits.smallMessageBytesMax) return ['PayloadTooLarge', 'the request is above the size limit']
    if (topic !== this.#goodTopic) {
      const nameProblem = topicProblem(topic)
      if (nameProblem !== undefined) return ['Validation', nameProblem]
      this.#goodTopic = topic
    }
    if (!session.may('publish', topic)) return ['Forbidden', missingPermission(session.principal, 'publish', topic)]
    if (listener > 0 && !session.seesResponders) return ['Forbidden', missingPermission(session.principal, 'observe')]
    if (!session.hasRoomForRequests) return ['Overloaded', 'the client reads too slowly']
    return undefined
  }

  /** Returns false when no responder is available. */
  #tryResponder(requester: number, request: number, waiting: Waiting, nowMs = this.#options.clock.now()): boolean {
    const { generateNonce, node } = this.#options
    const { message, topic, caller, windowBytes } = waiting
    if (message === undefined) return false
    const nonce = generateNonce()
    const picked = this.#picker.pick(waiting, nonce, nowMs)
    if (picked === undefined) return false
    const { to, record } = picked
    waiting.sentTo(to, nonce)
    waiting.origin = node
    waiting.begin(record, nowMs)
    const sent: PeerRequest = {
      requester,
      request,
      nonce,
      responder: to.session,
      epoch: to.epoch,
      origin: '',
      topic,
      message,
      leftMs: Math.max(1, Math.round(waiting.expiresMs - nowMs)),
      listener: record.listener,
      caller,
      windowBytes,
    }
    if (to.node === node) this.#responders.deliver(node, sent)
    else this.#out.request(to.node, sent)
    return true
  }

  #pickAfterBarrier(requester: number, request: number, waiting: Waiting): void {
    // Without a majority no barrier passes. The requests of an embedding service then go to the responders known here.
    if (!this.#options.replica.ready && this.#tryResponder(requester, request, waiting)) return
    this.#options.replica.barrier().then(
      () => {
        if (this.#waiting.get(requester, request) !== waiting || this.#tryResponder(requester, request, waiting)) return
        if (this.#mayWait(waiting)) return this.#retries.hold(requester, request, waiting)
        const error = waiting.isAddressed ? 'the responder is gone' : `nobody responds to '${waiting.topic}'`
        this.stats.countWithoutResponder(waiting.isAddressed ? undefined : waiting.topic)
        this.#finish({ requester, request, nonce: 0, message: null, code: 'NoResponders', error })
      },
      // Without a quorum it is unknown whether another responder exists. If none is known, the request times out.
      () => this.#waiting.get(requester, request) === waiting && this.#tryResponder(requester, request, waiting),
    )
  }

  /** Whether the request should wait for a responder that is temporarily unavailable. */
  #mayWait(waiting: Waiting): boolean {
    const { clock, replica } = this.#options
    const { machine } = replica
    const nowMs = clock.now()
    const waitMs = RESPONDER_WAIT_TIMEOUTS * this.#options.peerTimeoutMs
    waiting.retryUntilMs ??= nowMs + Math.min(waitMs, RESPONDER_WAIT_SHARE * (waiting.expiresMs - nowMs))
    if (waiting.message === undefined || nowMs >= waiting.retryUntilMs) return false
    // Wait if the topic has attached responders. They are unavailable only for now: they have just rejected the
    // request, or their node is about to stop.
    const fits = ({ listener }: { readonly listener: number }) => !waiting.isAddressed || listener === waiting.listener
    if (machine.sessions.listeners(waiting.topic).some(fits)) return true
    const away = machine.sessions.detachedListeners(waiting.topic)
    return away.some((each) => fits(each) && this.#absent.isExpected(each.session))
  }

  #retryHeld(requester: number, request: number, waiting: Waiting): boolean {
    if (this.#waiting.get(requester, request) !== waiting || this.#tryResponder(requester, request, waiting))
      return true
    if (this.#mayWait(waiting)) return false
    this.#pickAfterBarrier(requester, request, waiting)
    return true
  }

  reply(node: string, reply: PeerReply): void {
    if (node === this.#options.node) this.#receive(reply)
    else this.#out.reply(node, reply)
  }

  /** Handles a reply for a requester of this node. A reply whose request is not waiting here is forwarded or held. */
  #receive(reply: PeerReply): void {
    const { requester, request } = reply
    if (reply.checked) return this.#deliver(reply)
    const waiting = this.#waiting.get(requester, request)
    if (waiting === undefined) {
      if (!this.#moves.follow(reply) && this.#moves.mayBeEarly(reply)) this.#moves.hold(reply)
      return
    }
    // Ignore a reply with the wrong nonce. It answers an earlier attempt, or comes from a client that never got the
    // request.
    if (reply.nonce !== waiting.nonce || (reply.responder ?? waiting.responder) !== waiting.responder) return
    const nowMs = this.#options.clock.now()
    if (reply.isPart) return this.#passPart(reply, waiting, nowMs)
    // While a session moves, credit can overtake its request. A later credit is answered again if the stream is lost.
    const isUnknownStream = reply.code === 'Connection' && reply.error === UNKNOWN_STREAM
    if (isUnknownStream && nowMs - waiting.sentMs < TRANSIT_TIMEOUTS * this.#options.peerTimeoutMs) return
    if (reply.message !== null && this.#options.gateway.session(requester)?.hasRoomForReplies === false) {
      // The requester is too slow, and not the responder.
      waiting.end(Outcome.cancelled, nowMs)
      return this.#lost(
        requester,
        request,
        'the reply was dropped, since too many others wait for the client to read them',
      )
    }
    if (!reply.unseen) {
      if (reply.code === 'Remote') waiting.threw(reply.error ?? '', reply.thrown ?? {}, nowMs)
      waiting.end(outcomeOf(reply), nowMs, reply.message === null)
      return this.#finish(reply)
    }
    // Without its message, the request can go to no other responder.
    if (waiting.message === undefined && !reply.busy) return this.#lost(requester, request, 'the stream was lost')
    const record = waiting.release()
    waiting.refused(nowMs)
    if (!reply.busy) return this.#pickAfterBarrier(requester, request, waiting)
    // A responder that declines fast must not attract requests.
    record?.load.failed()
    // Neither a barrier nor the retry queue is used here, since both would add work in proportion to the overload.
    if (++waiting.declines < DECLINES_MAX && this.#tryResponder(requester, request, waiting, nowMs)) return
    if (record !== undefined) waiting.countAt(record, Outcome.overloaded, nowMs)
    const error = `the responders of '${waiting.topic}' cannot answer in time`
    this.#finish({ requester, request, nonce: 0, message: null, code: 'Overloaded', error })
  }

  /** Drops a part that the requester cannot take now. The requester asks for it again when it has caught up. */
  #passPart({ requester, request, message }: PeerReply, waiting: Waiting, nowMs: number): void {
    if (waiting.windowBytes === 0 || message === null) return
    if (waiting.isRebuilt) waiting.resume(this.#picker.recordOf(waiting.topic, waiting.listener, nowMs))
    else waiting.gotPart(nowMs)
    const error = errorOfPart(message)
    if (error !== undefined) waiting.threw(...error, nowMs)
    this.#sendPart(this.#options.gateway.session(requester), request, message, waiting)
  }

  /** Any part may be lost, so each has the ticket until the requester has shown it. */
  #sendPart(session: ClientSession | undefined, request: number, part: Uint8Array, waiting: Waiting): void {
    if (!session?.socket.open || session.isSlow) return
    session.replied(waiting.isTicketKept ? [request, part, true] : [request, part, true, writeTicket(waiting)])
  }

  #finish(reply: PeerReply): void {
    this.#waiting.delete(reply.requester, reply.request)
    this.#deliver(reply)
  }

  /** Delivers a reply whose nonce was checked. If the requester is not connected here, forwards or parks the reply. */
  #deliver(reply: PeerReply): void {
    const { requester, request, message, code, error, thrown } = reply
    const session = this.#options.gateway.session(requester)
    if (session?.socket.open) {
      if (message !== null) session.replied([request, message])
      else session.replied(thrown === undefined ? [request, null, code, error] : [request, null, code, error, thrown])
      return
    }
    const checked = { ...reply, checked: true }
    if (!this.#moves.follow(checked)) this.#moves.hold(checked)
  }

  #takeOver(from: string, note: WaitsNote): void {
    const { requester, request, nonce, topic, message, remainingMs, attempts, responder, node } = note
    const { isAddressed, listener, caller, windowBytes } = note
    const nowMs = this.#options.clock.now()
    const waiting = new Waiting(topic, message ?? undefined, nowMs + remainingMs)
    Object.assign(waiting, { nonce, responder, node, isAddressed, listener, caller })
    waiting.origin = note.origin || from
    waiting.stream(windowBytes, nowMs)
    if (!this.#waiting.add(requester, request, waiting)) {
      const error = 'the requester has moved to a node where too many requests are waiting already'
      this.#finish({ requester, request, nonce, message: null, code: 'Connection', error })
    } else if (attempts === 0) this.#pickAfterBarrier(requester, request, waiting)
    else {
      const record = this.#picker.recordOf(topic, listener, nowMs)
      if (record !== undefined) waiting.begin(record, nowMs)
      this.#watch(responder)
    }
  }

  /** Handles a request that could not be sent to its responder's node: the requester's node picks another responder. */
  unsentRequest({ requester, request, nonce, origin }: PeerRequest): void {
    this.reply(origin || this.#options.node, { requester, request, nonce, message: null, unseen: true })
  }

  unsentReply(unreached: string, reply: PeerReply): void {
    this.#moves.redirect(unreached, reply)
  }
}

function outcomeOf({ message, code, thrown }: PeerReply): Outcome {
  if (message !== null || isAnswer(thrown)) return Outcome.answered
  return code === 'Remote' ? Outcome.failed : Outcome.lost
}
