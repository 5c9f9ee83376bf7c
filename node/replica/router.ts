/**
 * Routes log frames from this node to the leader. The router holds each frame until this node's machine has applied it.
 * It resends the frames in order whenever they may be lost: when the leader or the term changes, when there is a new
 * route to the leader, and after a gap. Resending is idempotent, since the machine validates sequences, tags, nonces
 * and epochs.
 *
 * A frame without an effect need not be lost: the cluster may be slow, and resending everything would slow it further.
 * So without progress the router resends only the first and the last frame, with backoff. Frames reach the log in the
 * order in which they were sent, so the last frame reveals whether an earlier one was lost. The machine then reports a
 * gap in the sequence numbers, or applies a settle frame ahead of older ones.
 *
 * After a gap the frames follow only as fast as the machine can apply them (send-window.ts). After a late write the
 * router drops the session's frames, since the client resends them with new deadlines.
 *
 * `pendingBytesMax` bounds what the router holds. Above it the gateway stops reading from its clients.
 */
import { logHeader, restampLogFrame, viewOf } from '../../wire/frame.ts'
import type { Attachment, Effect } from '../machine/index.ts'
import type { Mesh } from '../peers/mesh.ts'
import type { FrameSender } from '../peers/ports.ts'
import type { ClientEffects } from './ports.ts'
import type { Proposer } from './proposer.ts'
import { ResendBackoff } from './resend-backoff.ts'
import { SendWindow } from './send-window.ts'

export interface RouterOptions {
  readonly own: string
  readonly pendingBytesMax: number
  /** Receives the frames while this node is the leader. */
  readonly proposer: Pick<Proposer, 'gather'>
  /** Forwards the frames when another node is the leader. */
  readonly mesh: Pick<Mesh, 'forward'>
  /** The gateway is notified when the router is full, and when it has capacity again. */
  readonly node: { readonly gateway: Pick<ClientEffects, 'throttle'> }
}

interface PendingFrame {
  readonly frame: Uint8Array
  readonly last: number
}

/** The frames of one attached session that have not been applied yet. */
interface SessionFrames {
  readonly epoch: number
  readonly sequenced: PendingFrame[]
  /**
   * How many of the session's pending publish and control frames have been sent to the leader. The others are held back
   * by flow control (send-window.ts).
   */
  sent: number
  readonly window: SendWindow
  /**
   * The session's settle frames that are not applied yet, in the order in which they were sent. Each is keyed by its
   * tag, which the answer to the frame repeats.
   */
  readonly settles: Map<number, Uint8Array>
  /**
   * The sequence number from which frames were last resent, after the state machine reported a gap there. The machine
   * repeats its report for every frame after the lost frame, and this field lets the router ignore the repeats.
   */
  resentFrom: number
  /** True from a late write until the client begins to resend. Frames that were on their way are dropped meanwhile. */
  awaitsResend: boolean
  readonly sequencedBackoff: ResendBackoff
  readonly settlesBackoff: ResendBackoff
}

interface PendingCommand {
  readonly frame: Uint8Array
  readonly backoff: ResendBackoff
}

export class Router implements FrameSender {
  readonly #options: RouterOptions
  readonly #sessions = new Map<number, SessionFrames>()
  /**
   * The commands of this node that are not applied yet. Each key names the effect that completes its command: `nonce
   * N`, `detach SESSION EPOCH` or `started`.
   */
  readonly #commands = new Map<string, PendingCommand>()
  #leader: string | undefined
  #bytes = 0
  #isFull = false

  constructor(options: RouterOptions) {
    this.#options = options
  }

  get pendingBytes(): number {
    return this.#bytes
  }

  /** Called when the leader, the term or the route to the leader changes. Sends or resends all pending frames. */
  lead(leader: string | undefined): void {
    this.#leader = leader
    if (leader === undefined) return
    const resend = (isDetach: boolean) => {
      for (const [key, { frame, backoff }] of this.#commands) {
        if (key.startsWith('detach ') !== isDetach) continue
        backoff.reset()
        this.#send(frame)
      }
    }
    resend(false)
    for (const session of this.#sessions.values()) {
      session.sequencedBackoff.reset()
      session.settlesBackoff.reset()
      this.#resend(session)
    }
    // A detach voids the later frames of its session, and a page that was left does not send its last publishes again.
    resend(true)
  }

  onRoute(peer: string): void {
    if (peer === this.#leader) this.lead(peer)
  }

  /**
   * Called periodically to resend frames. For each session that makes no progress, only the first and the last of its
   * unapplied frames are resent.
   */
  resendStalled(): void {
    if (this.#leader === undefined) return
    for (const { frame, backoff } of this.#commands.values()) if (backoff.isDue(frame)) this.#send(frame)
    for (const session of this.#sessions.values()) {
      const { sequenced, settles } = session
      if (session.sequencedBackoff.isDue(sequenced[0]?.frame, sequenced.at(-1)?.frame)) {
        // The frames that were resent after a gap may be lost as well, so react again if the machine reports that gap.
        session.resentFrom = 0
        session.sent = Math.max(1, session.sent)
        this.#sendSequenced(session, 0)
        if (session.sent > 1) this.#sendSequenced(session, session.sent - 1)
      }
      const oldest = settles.values().next().value
      if (oldest !== undefined && session.settlesBackoff.isDue(oldest)) {
        let newest = oldest
        for (const frame of settles.values()) newest = frame
        this.#sendEnds(oldest, newest)
      }
    }
  }

  open(session: number, epoch: number): void {
    this.close(session)
    const backoffs = { sequencedBackoff: new ResendBackoff(), settlesBackoff: new ResendBackoff() }
    const sequenced = { sequenced: [], sent: 0, window: new SendWindow(), awaitsResend: false }
    this.#sessions.set(session, { epoch, ...sequenced, settles: new Map(), resentFrom: 0, ...backoffs })
  }

  /** Drops the pending frames of a session that is no longer attached here. The machine would reject them. */
  close(session: number): void {
    const frames = this.#sessions.get(session)
    if (frames === undefined) return
    this.#sessions.delete(session)
    let bytes = 0
    for (const { frame } of frames.sequenced) bytes += frame.length
    for (const frame of frames.settles.values()) bytes += frame.length
    this.#account(-bytes)
  }

  /** Submits a publish or control frame whose last sequence is `last`. */
  submitSequenced(session: number, last: number, frame: Uint8Array): void {
    const frames = this.#sessions.get(session)
    if (frames === undefined) return
    if (frames.awaitsResend && logHeader.sequence(viewOf(frame), 0) > frames.window.applied + 1) return
    frames.awaitsResend = false
    frames.sequenced.push({ frame, last })
    this.#account(frame.length)
    this.#fillWindow(frames)
  }

  /**
   * Records that the session's client has seen all outcomes up to the sequence number `seen`. That makes room for new
   * outcomes, so frames that were held back may now be sent.
   */
  onSeen(session: number, seen: number): void {
    const frames = this.#sessions.get(session)
    if (frames?.window.onSeen(seen)) this.#fillWindow(frames)
  }

  /**
   * Whether the router holds back the session's frames until the client acknowledges earlier outcomes. The state
   * machine keeps only a limited number of outcomes for each session.
   */
  awaitsClient(session: number): boolean {
    const frames = this.#sessions.get(session)
    return frames !== undefined && frames.sent === 0 && frames.sequenced.length > 0 && frames.window.awaitsClient
  }

  submitSettle(session: number, tag: number, frame: Uint8Array): void {
    const settles = this.#sessions.get(session)?.settles
    if (settles === undefined) return
    const previous = settles.get(tag)
    settles.delete(tag)
    settles.set(tag, frame)
    this.#account(frame.length - (previous?.length ?? 0))
    this.#send(frame)
  }

  /**
   * Sends a command of this node, such as an attach, to the leader, and keeps resending it until `done(key)` is called.
   */
  submitCommand(key: string, frame: Uint8Array): void {
    this.#commands.set(key, { frame, backoff: new ResendBackoff() })
    this.#send(frame)
  }

  /**
   * Sends a node command once, without retries. The caller checks the state to see whether the command must be sent
   * again.
   */
  offerCommand(frame: Uint8Array): void {
    this.#send(frame)
  }

  done(key: string): void {
    this.#commands.delete(key)
  }

  /**
   * Updates the pending frames after the state machine has returned an effect. Frames that are now applied are dropped.
   * After a gap in the sequence numbers or a checkpoint install, frames are resent. Effects for the sessions of other
   * nodes are ignored.
   */
  settleEffect(effect: Effect): void {
    switch (effect.type) {
      case 'confirm':
        return this.#applied(effect.to, effect.upTo)
      case 'outcome':
        this.#of(effect.to)?.window.onOutcome(effect.outcome)
        return this.#applied(effect.to, effect.outcome.sequence)
      case 'settled': {
        const frames = this.#of(effect.to)
        if (frames !== undefined) this.#settled(frames.settles, effect.notice.tag)
        return
      }
      case 'resumed': {
        const frames = this.#of(effect.to)
        this.#applied(effect.to, effect.lastSequence)
        if (frames !== undefined) this.#resend(frames)
        return
      }
      case 'late': {
        const frames = this.#of(effect.to)
        if (frames === undefined) return
        frames.awaitsResend = true
        frames.sent = 0
        return this.#account(-frames.sequenced.splice(0).reduce((sum, { frame }) => sum + frame.length, 0))
      }
      case 'gap': {
        const frames = this.#of(effect.to)
        if (frames === undefined || effect.expected <= frames.resentFrom) return
        frames.resentFrom = effect.expected
        frames.window.onGap(effect.expected)
        return this.#resend(frames)
      }
    }
  }

  #of(to: Attachment): SessionFrames | undefined {
    const frames = this.#sessions.get(to.session)
    return frames?.epoch === to.epoch ? frames : undefined
  }

  #applied(to: Attachment, upTo: number): void {
    const frames = this.#of(to)
    if (frames === undefined) return
    const { sequenced, window } = frames
    window.onApplied(upTo)
    let count = 0
    let bytes = 0
    while (count < sequenced.length && sequenced[count]!.last <= upTo) bytes += sequenced[count++]!.frame.length
    if (count === 0) return
    sequenced.splice(0, count)
    frames.sent = Math.max(0, frames.sent - count)
    this.#account(-bytes)
    this.#fillWindow(frames)
  }

  #settled(settles: Map<number, Uint8Array>, tag: number): void {
    const frame = settles.get(tag)
    if (frame === undefined) return
    const overtaken: [number, Uint8Array][] = []
    for (const older of settles) {
      if (older[0] === tag) break
      overtaken.push(older)
    }
    settles.delete(tag)
    this.#account(-frame.length)
    // Settle frames are applied in the order in which they are sent, so any older frame that is still pending was lost.
    // Resend the older frames, which moves them to the end of the list.
    for (const [lost, bytes] of overtaken) {
      settles.delete(lost)
      settles.set(lost, bytes)
      this.#send(bytes)
    }
  }

  #sendEnds(oldest: Uint8Array, newest: Uint8Array): void {
    this.#send(oldest)
    if (newest !== oldest) this.#send(newest)
  }

  #resend(session: SessionFrames): void {
    session.sent = 0
    this.#fillWindow(session)
    for (const frame of session.settles.values()) this.#send(frame)
  }

  #fillWindow(session: SessionFrames): void {
    const { sequenced, window } = session
    while (session.sent < sequenced.length && window.admits(sequenced[session.sent]!.last, session.sent === 0)) {
      this.#sendSequenced(session, session.sent++)
    }
  }

  /**
   * Sends a pending frame. While the session is throttled (send-window.ts), the frame also carries the client's latest
   * acknowledgement of errors and results, so that the state machine can free them and has room for new ones.
   */
  #sendSequenced({ epoch, sequenced, window }: SessionFrames, position: number): void {
    const { frame } = sequenced[position]!
    this.#send(window.isLimited && window.seen > 0 ? restampLogFrame(frame, epoch, window.seen) : frame)
  }

  #send(frame: Uint8Array): void {
    const { mesh, own, proposer } = this.#options
    if (this.#leader === own) proposer.gather(frame)
    else if (this.#leader !== undefined) mesh.forward(this.#leader, frame)
  }

  #account(bytes: number): void {
    this.#bytes += bytes
    const { node, pendingBytesMax } = this.#options
    const isFull = this.#bytes > (this.#isFull ? pendingBytesMax / 2 : pendingBytesMax)
    if (isFull === this.#isFull) return
    this.#isFull = isFull
    node.gateway.throttle(isFull)
  }
}
