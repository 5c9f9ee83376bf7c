/**
 * A fake node behind the client's socket interface. It records the frames that arrive, and responds as the test
 * directs. To frames that do not matter to the test it responds like a healthy node.
 */

import type { ClientSocketHandlers, OpenClientSocket } from '../../../client/index.ts'
import { joinParts } from '../../../wire/collections/byte-parts.ts'
import type { ErrorCode } from '../../../wire/errors.ts'
import { FrameKind, LOG_HEADER_BYTES, logHeader, PROTOCOL_VERSION, viewOf } from '../../../wire/frame.ts'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { encodeDeliverFrame, type IncomingDelivery } from '../../../wire/frames/deliver.ts'
import { readPublishFrame } from '../../../wire/frames/publish.ts'
import type { Query } from '../../../wire/frames/queries.ts'
import type { ReplyItem, RequestItem } from '../../../wire/frames/requests.ts'
import {
  decodeSessionFrame,
  encodeConfirmFrame,
  encodeHeartbeat,
  encodeSessionFrame,
  type Hello,
  type Leave,
  type OutcomeNotice,
  partedFrame,
  type SessionFrames,
  type Welcome,
} from '../../../wire/frames/session.ts'
import { readSettleItem, type SettleItem, settleFailure, settleItemCount } from '../../../wire/frames/settle.ts'
import type { ReadDeliveryAck } from '../../../wire/frames/transaction-acks.ts'
import { MACHINE_VERSION_MIN } from '../../../wire/machine-version.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import { decodeBody, decodeMessage, encodeMessage } from '../../../wire/message/message.ts'
import { topicMatches } from '../../../wire/model/topic-match.ts'
import { decode } from '../../../wire/values/msgpack.ts'

interface LogStamp {
  readonly session: number
  readonly epoch: number
  readonly sequence: number
  readonly seen: number
}

export interface ReceivedPublish extends LogStamp {
  readonly topics: readonly string[]
  readonly bodies: readonly unknown[]
  readonly headers: readonly (Readonly<Record<string, string>> | undefined)[]
  readonly attributes: readonly (MessageAttributes | undefined)[]
  /** Undefined: this is no transaction. */
  readonly acks: readonly ReadDeliveryAck[] | undefined
  readonly bytes: number
}

export interface ReceivedSettle extends LogStamp {
  readonly items: readonly SettleItem[]
  readonly bytes: number
}

export interface ReceivedControl extends LogStamp {
  readonly command: ControlCommand
}

/** The node's end of one socket. */
export class ScriptedSocket {
  readonly url: string
  readonly #handlers: ClientSocketHandlers
  readonly #node: ScriptedNode
  isOpen = false
  /** True once the client's `onClose` was called. */
  isOver = false
  /** The test raises it to show that a part of a large frame has arrived. */
  bytesRead = 0
  /** How the client ended the socket, if it did. */
  ended: 'closed' | 'terminated' | undefined

  constructor(url: string, handlers: ClientSocketHandlers, node: ScriptedNode) {
    this.url = url
    this.#handlers = handlers
    this.#node = node
  }

  open(): void {
    this.isOpen = true
    this.#handlers.onOpen()
  }

  /** Ends the socket as if a connection had never been possible, or the process had died. */
  break(reason = 'ECONNREFUSED'): void {
    this.isOpen = false
    this.isOver = true
    this.#handlers.onClose(reason)
  }

  give(frame: Uint8Array): void {
    this.#handlers.onFrame(frame)
  }

  say<K extends keyof SessionFrames>(kind: K, value: SessionFrames[K]): void {
    this.give(encodeSessionFrame(kind, value))
  }

  /** Passes requests without a deadline to the client, each for the newest listener that matches its topic. */
  requested(requests: readonly (readonly [token: string, topic: string, message: Uint8Array])[]): void {
    const listenerOf = (topic: string) =>
      [...this.#node.listeners].findLast(([, pattern]) => topicMatches(pattern, topic))?.[0] ?? 0
    this.say(
      FrameKind.requested,
      requests.map((row) => [...row, Number.POSITIVE_INFINITY, listenerOf(row[1]), '', 0] as const),
    )
  }

  /** Announces that the node is about to stop. */
  goodbye(graceMs = 5_000, redial = false): void {
    this.say(FrameKind.goodbye, { graceMs, ...(redial && { redial }) })
  }

  parted(): void {
    this.give(partedFrame)
  }

  heartbeat(): void {
    this.give(encodeHeartbeat(0))
  }

  confirm(upTo: number): void {
    this.give(encodeConfirmFrame(0, upTo))
  }

  outcome(notice: OutcomeNotice): void {
    this.say(FrameKind.outcome, notice)
  }

  fault(code: ErrorCode, message = 'said the node'): void {
    this.say(FrameKind.fault, { code, message })
  }

  welcome(fields: Partial<Welcome> = {}): void {
    this.say(FrameKind.welcome, {
      version: PROTOCOL_VERSION,
      node: 'n1',
      session: 4096,
      epoch: ++this.#node.epoch,
      lastSequence: 0,
      outcomes: [],
      consumers: [],
      heartbeatMs: this.#node.heartbeatMs,
      machineVersion: MACHINE_VERSION_MIN,
      clockMs: 0,
      ...this.#node.welcomeFields,
      ...fields,
    })
  }

  deliver(
    consumer: number,
    first: number,
    bodies: readonly unknown[],
    { fence, waitedMs, ...fields }: Partial<IncomingDelivery> = {},
  ): void {
    const deliveries = bodies.map((body, i) => ({
      session: 8192,
      sequence: first + i,
      wallMs: 1_700_000_000_000,
      topic: 'orders.created',
      attempt: 1,
      message: encodeMessage(body, undefined),
      ...fields,
    }))
    this.give(joinParts(encodeDeliverFrame(0, consumer, first, deliveries, fence, false, waitedMs)))
  }

  receive(frame: Uint8Array): void {
    this.#node.receive(this, frame)
  }
}

export class ScriptedNode {
  readonly sockets: ScriptedSocket[] = []
  readonly hellos: Hello[] = []
  readonly publishes: ReceivedPublish[] = []
  readonly controls: ReceivedControl[] = []
  readonly settles: ReceivedSettle[] = []
  readonly requests: RequestItem[] = []
  readonly replies: ReplyItem[] = []
  readonly queries: Query[] = []
  /** The pattern of each listener that was ever registered, by its id. */
  readonly listeners = new Map<number, string>()
  readonly leaves: Leave[] = []
  /** The heartbeat interval in the welcome. It is long, so that tests need not keep a connection alive. */
  heartbeatMs = 3_600_000
  heartbeats = 0
  /** More fields of each welcome. */
  welcomeFields: Partial<Welcome> = {}
  frames = 0
  epoch = 0
  /** The names of the kinds of all frames, in the order of their arrival. */
  readonly order: string[] = []
  /** The events that the node triggers automatically. */
  auto = { open: true, welcome: true, confirm: false, control: true, settle: true, part: true }
  /** Whether new sockets copy what they send. */
  copiesLargeFrames = false
  /** The publish frames as the client has passed them to its sockets. */
  readonly publishFrames: Uint8Array[] = []
  #lastId = 100

  readonly openSocket: OpenClientSocket = (url, handlers) => {
    const socket = new ScriptedSocket(url, handlers, this)
    this.sockets.push(socket)
    if (this.auto.open) queueMicrotask(() => socket.open())
    return {
      get bytesRead() {
        return socket.bytesRead
      },
      copiesLargeFrames: this.copiesLargeFrames,
      send: (frame) => {
        if (frame[0] === FrameKind.publish) this.publishFrames.push(frame)
        if (socket.isOpen) socket.receive(this.copiesLargeFrames ? frame.slice() : frame)
      },
      close: () => this.#end(socket, 'closed'),
      terminate: () => this.#end(socket, 'terminated'),
    }
  }

  /** The latest socket. */
  get socket(): ScriptedSocket {
    return this.sockets.at(-1)!
  }

  /** The id of the consumer or listener that was created last. */
  get lastId(): number {
    return this.#lastId
  }

  get commands(): string[] {
    return this.controls.map(({ command }) => command.type)
  }

  receive(socket: ScriptedSocket, frame: Uint8Array): void {
    this.frames++
    const name = Object.entries(FrameKind).find(([, kind]) => kind === frame[0])?.[0] ?? 'unknown'
    this.order.push(name)
    switch (frame[0]) {
      case FrameKind.hello:
        this.hellos.push(decodeSessionFrame(frame) as Hello)
        if (this.auto.welcome) queueMicrotask(() => socket.welcome())
        return
      case FrameKind.publish:
        return this.#publish(socket, frame)
      case FrameKind.control:
        return this.#control(socket, frame)
      case FrameKind.settle:
        return this.#settle(socket, frame)
      case FrameKind.request:
        this.requests.push(...(decodeSessionFrame(frame) as RequestItem[]))
        return
      case FrameKind.reply:
        this.replies.push(...(decodeSessionFrame(frame) as ReplyItem[]))
        return
      case FrameKind.query:
        this.queries.push(decodeSessionFrame(frame) as Query)
        return
      case FrameKind.broadcast:
        return
      case FrameKind.leave:
        this.leaves.push(decodeSessionFrame(frame) as Leave)
        if (this.auto.part) queueMicrotask(() => socket.parted())
        return
      case FrameKind.heartbeat:
        this.heartbeats++
        return
      default:
        throw new Error(`a client may not send ${name}`)
    }
  }

  #publish(socket: ScriptedSocket, frame: Uint8Array): void {
    const view = viewOf(frame)
    const whole = readPublishFrame(frame, view, 0, frame.length)
    if (whole === undefined) throw new Error('a publish frame that is not whole')
    const topics: string[] = []
    const bodies: unknown[] = []
    const headers: ReceivedPublish['headers'][number][] = []
    const attributes: ReceivedPublish['attributes'][number][] = []
    for (let i = 0; i < whole.count; i++) {
      if (whole.size(i) === 0) continue
      topics.push(whole.topic(whole.topicNumber(i)))
      const { body, properties } = decodeMessage(whole.message(i))
      bodies.push(decodeBody(body))
      headers.push(properties?.headers)
      attributes.push(whole.attributesOf(i))
    }
    this.publishes.push({
      ...stampOf(view),
      topics,
      bodies,
      headers,
      attributes,
      acks: whole.acks,
      bytes: frame.length,
    })
    const last = logHeader.sequence(view, 0) + whole.count - 1
    if (this.auto.confirm) queueMicrotask(() => socket.confirm(last))
  }

  #control(socket: ScriptedSocket, frame: Uint8Array): void {
    const view = viewOf(frame)
    if (logHeader.length(view, 0) !== frame.length) throw new Error('a control frame that is not whole')
    const command = decode(frame.subarray(LOG_HEADER_BYTES)) as ControlCommand
    const stamp = stampOf(view)
    this.controls.push({ ...stamp, command })
    if (!this.auto.control) return
    const { sequence } = stamp
    if (command.type === 'consume' || command.type === 'receive')
      socket.outcome({ sequence, result: { consumer: ++this.#lastId } })
    else if (command.type === 'listen') {
      this.listeners.set(++this.#lastId, command.pattern)
      socket.outcome({ sequence, result: { listener: this.#lastId } })
    } else socket.outcome({ sequence })
  }

  #settle(socket: ScriptedSocket, frame: Uint8Array): void {
    const view = viewOf(frame)
    const count = settleItemCount(view, 0, frame.length, true)
    if (count === undefined) throw new Error('a settle frame that is not whole')
    const items = Array.from({ length: count }, (_, i) => {
      const { error, ...item } = readSettleItem(view, 0, i)
      return error === 0 ? item : { ...item, error: settleFailure(frame, view, 0, error)?.error }
    })
    const stamp = stampOf(view)
    this.settles.push({ ...stamp, items, bytes: frame.length })
    if (this.auto.settle) queueMicrotask(() => socket.say(FrameKind.settled, { tag: stamp.sequence, stale: [] }))
  }

  #end(socket: ScriptedSocket, how: 'closed' | 'terminated'): void {
    if (socket.ended !== undefined) return
    socket.ended = how
    socket.isOpen = false
    queueMicrotask(() => socket.break(how))
  }
}

function stampOf(view: DataView): LogStamp {
  return {
    session: logHeader.session(view, 0),
    epoch: logHeader.epoch(view, 0),
    sequence: logHeader.sequence(view, 0),
    seen: logHeader.seen(view, 0),
  }
}
