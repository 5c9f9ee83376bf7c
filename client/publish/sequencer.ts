/**
 * Assigns sequences to publishes and control commands in the order of the calls, and keeps each frame until all its
 * outcomes are known. A sent item keeps its sequence, by which the cluster deduplicates it. It is resent unchanged on
 * each new attachment until it has an outcome, even after its call has timed out (TRAPS.md, no. 48). A deletion
 * (wire/frames/deletions.ts) and a write to a store carry their deadline, so the cluster refuses them then. A write that
 * the cluster finds late is resent with a renewed deadline, so only the end of its call makes the cluster refuse it.
 *
 * Invariants:
 * 1. Frames cover consecutive sequences that end at `lastSequence`. Every sequence up to `seen` has a known outcome.
 * 2. An item gets its sequence when its frame is first sent, never before. So an unsent item can still be withdrawn.
 *
 * A node that rejects a frame disconnects the client without saying which frame it was. The sequencer then *probes*: it
 * resends the frames one at a time until all have their outcomes. If the node rejects a frame again, the sequencer has
 * found the bad frame, and its calls fail.
 *
 * publisher.ts enforces the deadlines.
 */

import { releaseBuffer, takeBuffer } from '../../wire/collections/buffer-pool.ts'
import { Deque } from '../../wire/collections/deque.ts'
import { MeshError } from '../../wire/errors.ts'
import { restampLogFrame, viewOf } from '../../wire/frame.ts'
import { type ControlCommand, encodeControlFrame } from '../../wire/frames/control.ts'
import { isStoreWrite, needsDeadline } from '../../wire/frames/deletions.ts'
import { PublishFrame, PublishFrameBuilder } from '../../wire/frames/publish.ts'
import { publishHeader } from '../../wire/frames/publish-header.ts'
import type { OutcomeNotice } from '../../wire/frames/session.ts'
import { limits, outcomeFlow } from '../../wire/limits.ts'
import { featureVersions } from '../../wire/machine-version.ts'
import { DEADLINE_BIT, type MessageAttributes } from '../../wire/message/attributes.ts'
import { meshErrorOf, unencodable } from '../base/errors.ts'
import type { FeatureGate } from '../connection/feature-gate.ts'
import type { Pacer } from '../connection/pacer.ts'
import { GROUP, type SessionIdentity } from '../connection/session-identity.ts'
import { emptyFrame, splitFrame } from './placeholder-frame.ts'

/** The errors of the CLI and of the HTTP route come from the SDK too, so the text names their options. */
const UNROUTABLE_REMEDIES =
  'Subscribe or bind a queue first, use broadcast, or allow the loss with requireQueue: false ' +
  '(HTTP: ?requireQueue=false, CLI: --no-require-queue)'

/**
 * The maximum number of bytes in sent frames without an outcome. It equals what the leader may have in flight to one
 * follower. More would only wait in the leader's memory, ahead of the messages of other clients.
 */
const IN_FLIGHT_BYTES_MAX = 4 * 1024 * 1024

/** Publishes and commands that time out or are aborted stay in the send queue, until this many have accumulated. */
const WITHDRAWN_MAX = 1024

/** A publish, transaction, adapter's batch or control command that waits to be sent, or waits for its outcome. */
export interface Outgoing {
  readonly command: ControlCommand | undefined
  readonly topic: string
  /** The encoded message. Undefined once a frame holds it, or once the publish was withdrawn before it was sent. */
  message: Uint8Array | undefined
  readonly attributes: MessageAttributes | undefined
  /**
   * The frame builder of a transaction or an adapter's batch. Cleared when the frame is sent or the call is withdrawn.
   */
  builder?: PublishFrameBuilder | undefined
  /** Set only for a transaction or an adapter's batch, which use several sequence numbers: one item per number. */
  readonly parts?: readonly Outgoing[]
  /** The index of a transaction's first write to a store. */
  readonly firstStoreWrite?: number | undefined
  /** The bytes that the item counts against the client's buffer. */
  readonly bufferUsage: number
  readonly deadlineMs: number
  /** True once the promise of this publish or command is settled. */
  readonly isOver: boolean
  /** The item's position in call order, set by the sequencer. `barrier` uses it to wait only for earlier items. */
  ordinal: number
  /** The outcome is a success if `error` is undefined. Only the first call has an effect. */
  complete(sequence: number, error: MeshError | undefined, result: OutcomeNotice['result']): void
}

interface SentFrame {
  readonly first: number
  readonly items: readonly Outgoing[]
  readonly bytes: Uint8Array
  readonly isControl: boolean
  /** True if the frame's messages are applied atomically, so that the frame cannot be split. */
  readonly isTransaction?: true
  /** How many of the frame's publishes or commands have an outcome. */
  completed: number
}

/**
 * The cluster can report a single outcome for `count` stream appends with consecutive offsets. This function resolves
 * the second and later appends, each with its own offset. `sequence` is the sequence number of the first append.
 */
function completeAppends(
  { first, items }: SentFrame,
  sequence: number,
  result: Readonly<Record<string, unknown>>,
): void {
  const { partition, offset, count } = result as Readonly<Record<string, number>>
  for (let i = 1; i < count!; i++)
    items[sequence - first + i]?.complete(sequence + i, undefined, { partition, offset: offset! + i })
}

function isAdmitted({ topic, message, builder, parts }: Outgoing, pacer: Pacer): boolean {
  return pacer.admits(parts?.length ?? 1, builder?.length ?? topic.length + (message?.length ?? 0))
}

export class Sequencer {
  readonly #identity: SessionIdentity
  readonly #machineVersion: Pick<FeatureGate, 'isInForce'>
  readonly #inFlightMax: number
  readonly #expire: (item: Outgoing) => void
  readonly #unsent = new Deque<Outgoing>()
  /**
   * Counts the unsent calls that have timed out or were aborted since the send queue was last cleaned up. The count may
   * be too high, because a flush also drops such calls.
   */
  #withdrawn = 0
  readonly #frames = new Deque<SentFrame>()
  #lastSequence = 0
  #inFlight = 0
  #inFlightBytes = 0
  #bufferUsage = 0
  /** True after a reconnect or a late write, until the client has resent its unconfirmed frames. */
  #resend = false
  /**
   * True while frames are resent one at a time, to find out which one the node has rejected. This mode ends when all
   * sent frames have their outcomes.
   */
  #isProbing = false
  /** The frame that was last resent alone, to test whether the node rejects it. Cleared on each new attachment. */
  #probe: SentFrame | undefined
  #pushed = 0
  /**
   * The sequence numbers of the results and errors that the cluster still stores for this session. The cluster forgets
   * them when the client confirms them in a frame's field `seen`. The list is ascending, except for repeated outcomes.
   */
  #retained: number[] = []
  /**
   * Counts the outcomes with a result or an error since the sequence number `#countedFrom`. The cluster must store each
   * such outcome, so the client lowers its in-flight limit when the count is high.
   */
  #outcomes = 0
  #countedFrom = 0
  /**
   * The in-flight limit stays lowered until this sequence number is sent (see `#window`). The limit is lowered when
   * many messages get a result or an error, because the cluster stores only a limited number of those per session.
   */
  #limitedUntil = 0
  readonly #barriers: { readonly ordinal: number; readonly resolve: () => void }[] = []
  #onProgress: (() => void)[] = []

  /** `expire` must fail and withdraw an unsent item. */
  constructor(
    identity: SessionIdentity,
    machineVersion: Pick<FeatureGate, 'isInForce'>,
    inFlightMax: number,
    expire: (item: Outgoing) => void,
  ) {
    this.#expire = expire
    this.#identity = identity
    this.#machineVersion = machineVersion
    this.#inFlightMax = inFlightMax
  }

  /** The buffer space used by all publishes and commands that are unsent or have no outcome yet, in bytes. */
  get bufferUsage(): number {
    return this.#bufferUsage
  }

  get hasUnsent(): boolean {
    return this.#unsent.size > 0
  }

  /**
   * True while frames are resent one at a time, to find the one that the node has rejected. No other frame may be sent
   * then, or the next rejection would be ambiguous.
   */
  get isProbing(): boolean {
    return this.#isProbing
  }

  get hasPublishes(): boolean {
    for (const { item } of this.outstanding()) if (item.command === undefined && !item.isOver) return true
    return false
  }

  /** Whether some publishes or commands were sent without an outcome, and no caller waits for any of them any more. */
  get isUnanswered(): boolean {
    return this.#frames.size > 0 && this.#oldestPending() === undefined
  }

  /** Whether the cluster has answered every item, including those for which no caller waits any more. */
  get isIdle(): boolean {
    return this.#frames.size === 0 && this.#oldestPending() === undefined
  }

  isSent(item: Outgoing): boolean {
    for (const { items } of this.#frames) if (items.includes(item)) return true
    return false
  }

  /** Resolves when every item pushed so far has its outcome or was withdrawn. */
  barrier(): Promise<void> {
    return new Promise((resolve) => {
      this.#barriers.push({ ordinal: this.#pushed, resolve })
      this.resolveBarriers()
    })
  }

  /** Resolves the next time that a pending publish or command ends, which may free buffer space. */
  progress(): Promise<void> {
    return new Promise((resolve) => this.#onProgress.push(resolve))
  }

  /** The sequence number up to which the client has received the outcomes of all publishes and commands. */
  get seen(): number {
    const oldest = this.#frames.first
    return oldest === undefined ? this.#lastSequence : oldest.first - 1 + oldest.completed
  }

  /** Returns the sequence number up to which the client has all outcomes. The caller must send it to the cluster. */
  reportSeen(): number {
    const seen = this.seen
    if (this.#retained.length > 0) this.#retained = this.#retained.filter((sequence) => sequence > seen)
    return seen
  }

  /**
   * True if the client must tell the cluster which outcomes it has received, in a frame's field `seen`. The cluster
   * stores outcomes until then, and stops applying the session's frames if there are too many.
   */
  get owesSeen(): boolean {
    return this.#retained.length >= outcomeFlow.reportedFrom && this.#retained[0]! <= this.seen
  }

  push(item: Outgoing): void {
    this.#bufferUsage += item.bufferUsage
    item.ordinal = ++this.#pushed
    this.#unsent.push(item)
  }

  /** Takes an unsent publish or command out of the send queue, because its call has failed. */
  withdraw(item: Outgoing): void {
    item.message = undefined
    item.builder = undefined
    this.#bufferUsage -= item.bufferUsage
    this.#withdrawn++
    // Clean up the send queue. A flush also drops failed calls, but no flush runs during a long outage.
    if (this.#withdrawn >= WITHDRAWN_MAX || this.#withdrawn >= this.#unsent.size) {
      this.#unsent.retain((each) => !each.isOver)
      this.#withdrawn = 0
    }
    this.resolveBarriers()
  }

  /**
   * Sends as many waiting publishes and commands as the in-flight limits and `pacer` allow. The session must be
   * attached. `isCopied` means that `send` keeps no reference to a large frame, whose buffer can then be reused once the
   * frame has its outcomes.
   */
  flush(send: (frame: Uint8Array) => void, isCopied = false, pacer?: Pacer): void {
    if (this.#isProbing) {
      const oldest = this.#frames.first
      if (oldest !== undefined) return this.#sendAlone(oldest, send)
      this.#isProbing = false
    }
    if (this.#resend) {
      this.#resend = false
      for (const frame of this.#frames) send(this.#repeatOf(frame))
    }
    while (this.#inFlight < this.#window && this.#inFlightBytes < IN_FLIGHT_BYTES_MAX) {
      const item = this.#unsent.first
      if (item === undefined) return
      if (item.isOver) this.#unsent.shift()
      else if (pacer?.isTooLate(item.deadlineMs)) this.#expire(item)
      else if (pacer !== undefined && !isAdmitted(item, pacer)) return
      else if (item.builder !== undefined) this.#sendFrame(this.#transactionFrame(item, item.builder), send)
      else if (item.command !== undefined) this.#sendCommand(item, send)
      else this.#sendFrame(this.#publishFrame(isCopied, pacer), send)
    }
  }

  /** Called when the node has disconnected the client because it rejected one of the client's frames. */
  rejected(error: MeshError): void {
    const oldest = this.#frames.first
    if (oldest !== undefined && oldest === this.#probe) this.#replace(oldest, error)
    this.#isProbing = true
  }

  /**
   * Resolves the publishes up to the sequence number `upTo` as stored. Any rejected publishes in that range have
   * already failed, because the node reports rejections first.
   */
  confirm(upTo: number): void {
    if (upTo > this.#lastSequence)
      throw new MeshError('Protocol', 'the node confirmed a publish that this client has not sent')
    for (const frame of this.#frames) {
      if (frame.first > upTo) break
      if (!frame.isControl) this.#complete(frame, upTo)
    }
    this.#trim()
  }

  outcome({ sequence, code, message, result }: OutcomeNotice): void {
    for (const frame of this.#frames) {
      const item = frame.items[sequence - frame.first]
      if (item === undefined) continue
      const text = code === 'Unroutable' && !frame.isControl ? `${message}. ${UNROUTABLE_REMEDIES}` : message
      const error = code === undefined ? undefined : meshErrorOf(code, text, { outcome: 'not-applied' })
      if (code === 'Conflict') Object.assign(error!, { offset: result?.keyEnd ? Number(result.keyEnd) - 1 : null })
      if (code !== undefined || result !== undefined) this.#countOutcome(sequence)
      item.complete(sequence, error, result)
      if (!frame.isControl && typeof result?.offset === 'number') completeAppends(frame, sequence, result)
      if (frame.isControl) this.#complete(frame, sequence)
      this.#trim()
      return
    }
  }

  /**
   * Called after a re-attachment. Every sequence up to `lastSequence` has an outcome; `outcomes` lists those that are
   * not plain success.
   */
  attached(lastSequence: number, outcomes: readonly OutcomeNotice[]): void {
    if (lastSequence > this.#lastSequence)
      throw new MeshError('Protocol', 'the node reports more publishes for this session than this client has sent')
    for (const notice of outcomes) this.outcome(notice)
    // The node's welcome frame lists the outcomes that the cluster still stores. Use that list, because the client's
    // confirmations of these outcomes may have been lost with the previous connection.
    this.#retained = outcomes.map(({ sequence }) => sequence)
    for (const frame of this.#frames) if (frame.first <= lastSequence) this.#complete(frame, lastSequence)
    this.#trim()
    this.resendAll()
  }

  /** Makes the next flush resend every frame that has no outcome. */
  resendAll(): void {
    this.#resend = true
    this.#probe = undefined
  }

  /** Fails the sent publishes and commands, whose outcomes are lost. Unsent ones wait for the next session. */
  sessionLost(error: MeshError): void {
    const frames = [...this.#frames]
    this.#frames.clear()
    this.#retained = []
    this.#lastSequence = 0
    this.#countedFrom = 0
    this.#limitedUntil = 0
    this.#inFlight = 0
    this.#inFlightBytes = 0
    this.#isProbing = false
    for (const { first, items, completed } of frames) {
      for (let i = completed; i < items.length; i++) this.#giveUp(items[i]!, first + i, error)
    }
    this.resolveBarriers()
  }

  /** Called when the client closes. Wakes all callers that wait for outcomes or for buffer space. */
  end(): void {
    for (const { resolve } of this.#barriers.splice(0)) resolve()
    this.notifyProgress()
  }

  *outstanding(): IterableIterator<{ readonly item: Outgoing; readonly isSent: boolean }> {
    for (const { items } of this.#frames) for (const item of items) yield { item, isSent: true }
    for (const item of this.#unsent) yield { item, isSent: false }
  }

  /**
   * The current limit on publishes and commands in flight, normally `maxInFlight`. The cluster stores an outcome for
   * each duplicate or rejected message, up to a maximum per session. After many such outcomes, the limit is capped at
   * that maximum. Further messages would be written to the log without effect, and would have to be sent again.
   */
  get #window(): number {
    if (this.#lastSequence >= this.#limitedUntil) return this.#inFlightMax
    return Math.min(this.#inFlightMax, limits.outcomesPerSessionMax)
  }

  #countOutcome(sequence: number): void {
    this.#retained.push(sequence)
    if (sequence - this.#countedFrom >= limits.outcomesPerSessionMax) {
      this.#countedFrom = sequence
      this.#outcomes = 0
    }
    if (++this.#outcomes >= outcomeFlow.reportedFrom)
      this.#limitedUntil = this.#lastSequence + outcomeFlow.limitedMessages
  }

  #sendAlone(frame: SentFrame, send: (frame: Uint8Array) => void): void {
    if (frame === this.#probe) return
    this.#probe = frame
    send(this.#repeatOf(frame))
  }

  /** Deadlines are renewed, since a call may have been aborted meanwhile, or the cluster's clock may have been set. */
  #repeatOf({ bytes, isControl, first, items }: SentFrame): Uint8Array {
    if (isControl && needsDeadline(items[0]!.command!)) return this.#encodeCommand(items[0]!, first)
    const repeat = restampLogFrame(bytes, this.#identity.epoch, this.reportSeen())
    const view = viewOf(repeat)
    if (!isControl && (publishHeader.attributeBits(view, 0) & DEADLINE_BIT) !== 0) {
      const frame = new PublishFrame(repeat, view, 0)
      for (const [i, item] of items.entries()) frame.renewDeadline(i, this.#deadlineOf(item)!)
    }
    return repeat
  }

  #encodeCommand(item: Outgoing, sequence: number): Uint8Array {
    const deadlineMs = needsDeadline(item.command!) ? this.#deadlineOf(item) : undefined
    return encodeControlFrame(this.#stamp(sequence), item.command!, deadlineMs)
  }

  /** The call's deadline by the cluster's clock, which is unknown only before the first welcome. */
  #deadlineOf({ deadlineMs, isOver }: Outgoing): number | undefined {
    return isOver ? 0 : this.#identity.clusterTime.at(deadlineMs)
  }

  /** A write does not wait for the machine version that has deadlines, but goes without one. */
  #addDeadline(builder: PublishFrameBuilder, i: number, item: Outgoing): void {
    if (this.#machineVersion.isInForce(featureVersions.writeDeadlines)) builder.addDeadline(i, this.#deadlineOf(item)!)
  }

  /**
   * Replaces a frame that the node has rejected. A publish frame with several messages is split into one frame per
   * message, so that only the bad message fails. For any other frame, the calls fail now, and placeholder frames use up
   * its sequence numbers.
   */
  #replace(frame: SentFrame, error: MeshError): void {
    const { first, items, isControl, isTransaction, bytes } = frame
    const parts = items.length === 1 || isControl || isTransaction ? undefined : splitFrame(bytes, this.#stamp(first))
    const frames = items.map((item, i): SentFrame => {
      const part = parts?.[i]
      if (part === undefined) item.complete(first + i, error, undefined)
      const replacement = part ?? emptyFrame(this.#stamp(first + i))
      return {
        first: first + i,
        items: [item],
        bytes: replacement,
        isControl: false,
        completed: Number(i < frame.completed),
      }
    })
    const others = [...this.#frames].slice(1)
    this.#frames.clear()
    for (const each of [...frames, ...others]) this.#frames.push(each)
    this.#inFlightBytes += frames.reduce((sum, each) => sum + each.bytes.length, -bytes.length)
  }

  #giveUp(item: Outgoing, sequence: number, error: MeshError): void {
    this.#bufferUsage -= item.bufferUsage
    item.complete(sequence, error, undefined)
  }

  /** `pacer` has already admitted the first message. */
  #publishFrame(isCopied: boolean, pacer: Pacer | undefined): SentFrame {
    const builder = new PublishFrameBuilder()
    const items: Outgoing[] = []
    const capacity = this.#window - this.#inFlight
    for (let item = this.#unsent.first; item !== undefined && items.length < capacity; item = this.#unsent.first) {
      if (!item.isOver) {
        if (item.command !== undefined || item.builder !== undefined || !builder.fits(item.topic, item.message!.length))
          break
        if (pacer !== undefined && items.length > 0 && (pacer.isTooLate(item.deadlineMs) || !isAdmitted(item, pacer)))
          break
        builder.add(item.topic, item.message!, item.attributes)
        if (isStoreWrite(item.topic, item.attributes)) this.#addDeadline(builder, items.length, item)
        item.message = undefined
        items.push(item)
      }
      this.#unsent.shift()
    }
    const first = this.#lastSequence + 1
    const bytes = builder.finish(this.#stamp(first), isCopied ? takeBuffer(builder.length) : undefined)
    builder.releaseMessages()
    return { first, items, bytes, isControl: false, completed: 0 }
  }

  #transactionFrame(item: Outgoing, builder: PublishFrameBuilder): SentFrame {
    this.#unsent.shift()
    item.builder = undefined
    if (item.firstStoreWrite !== undefined) this.#addDeadline(builder, item.firstStoreWrite, item)
    const first = this.#lastSequence + 1
    const bytes = builder.finish(this.#stamp(first))
    return { first, items: item.parts!, bytes, isControl: false, isTransaction: true, completed: 0 }
  }

  #sendCommand(item: Outgoing, send: (frame: Uint8Array) => void): void {
    const [first, retained] = [this.#lastSequence + 1, this.#retained]
    let bytes: Uint8Array
    this.#unsent.shift()
    try {
      bytes = this.#encodeCommand(item, first)
    } catch (cause) {
      // No frame has reported these outcomes as seen.
      this.#retained = retained
      this.#giveUp(item, 0, unencodable(item.command!.type, cause))
      return this.resolveBarriers()
    }
    this.#sendFrame({ first, items: [item], bytes, isControl: true, completed: 0 }, send)
  }

  #stamp(sequence: number) {
    const { session, epoch } = this.#identity
    return { group: GROUP, session, epoch, sequence, seen: this.reportSeen() }
  }

  #sendFrame(frame: SentFrame, send: (frame: Uint8Array) => void): void {
    this.#lastSequence += frame.items.length
    this.#inFlight += frame.items.length
    this.#inFlightBytes += frame.bytes.length
    this.#frames.push(frame)
    send(frame.bytes)
  }

  #complete(frame: SentFrame, upTo: number): void {
    const { first, items } = frame
    const end = Math.min(items.length, upTo - first + 1)
    for (let i = frame.completed; i < end; i++) {
      const item = items[i]!
      this.#bufferUsage -= item.bufferUsage
      item.complete(first + i, undefined, undefined)
    }
    if (end <= frame.completed) return
    this.#inFlight -= end - frame.completed
    frame.completed = end
  }

  #trim(): void {
    for (let frame = this.#frames.first; frame?.completed === frame?.items.length; frame = this.#frames.first) {
      if (frame === undefined) break
      this.#inFlightBytes -= frame.bytes.length
      releaseBuffer(frame.bytes)
      this.#frames.shift()
    }
    this.resolveBarriers()
  }

  /** Wakes the callers that wait for buffer space. */
  notifyProgress(): void {
    if (this.#onProgress.length > 0) for (const notify of this.#onProgress.splice(0)) notify()
  }

  /** Call it also when items have timed out: a barrier does not wait for those, although they may still be applied. */
  resolveBarriers(): void {
    this.notifyProgress()
    if (this.#barriers.length === 0) return
    const passed = (this.#oldestPending()?.ordinal ?? this.#pushed + 1) - 1
    while (this.#barriers.length > 0 && this.#barriers[0]!.ordinal <= passed) this.#barriers.shift()!.resolve()
  }

  #oldestPending(): Outgoing | undefined {
    for (const { item } of this.outstanding()) if (!item.isOver) return item
    return undefined
  }
}
