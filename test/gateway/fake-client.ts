/**
 * A client's session over a socket whose other end is the test. The test sees the frames that the node has sent, and
 * decides when they count as read.
 */

import { Access } from '../../node/auth/access.ts'
import { systemClock } from '../../node/base/clock.ts'
import { SendBudget } from '../../node/base/send-budget.ts'
import {
  ClientSession,
  type QueryHandler,
  type RequestHandler,
  type SessionOptions,
} from '../../node/gateway/client-session.ts'
import { SharedFrames } from '../../node/gateway/shared-frames.ts'
import { Traffic } from '../../node/gateway/traffic.ts'
import { silentLogger } from '../../node/logging/logger.ts'
import type { Attachment } from '../../node/machine/index.ts'
import { Machine } from '../../node/machine/index.ts'
import type { FrameSocket } from '../../node/net/frame-socket.ts'
import { BodyReader } from '../../node/replica/body-reader.ts'
import { Router } from '../../node/replica/router.ts'
import { decodeSessionFrame, encodeHeartbeat } from '../../wire/frames/session.ts'

export class FakeSocket implements FrameSocket {
  open = true
  readonly sent: Uint8Array[] = []
  readonly failures: unknown[] = []
  bufferedBytes = 0
  receive = () => {}
  #drained = () => {}

  /** Records the error. After that the socket accepts nothing more, as with the gateway. */
  fail = (error: unknown) => {
    this.failures.push(error)
    this.open = false
  }

  send(frame: Uint8Array): void {
    if (!this.open) return
    this.sent.push(frame)
    this.bufferedBytes += frame.length
  }

  onDrain(handler: () => void): void {
    this.#drained = handler
  }

  /** The client reads everything that waits for it. */
  read(): void {
    this.bufferedBytes = 0
    this.#drained()
  }

  /** The values of the MessagePack frames of this kind. */
  values(kind: number): unknown[] {
    return this.sent.filter((frame) => frame[0] === kind).map((frame) => decodeSessionFrame(frame))
  }

  onClose(): void {}
  pause(): void {}
  resume(): void {}
  close(): void {}
  terminate(): void {}
  watch(): void {}
}

/** Accepts requests and replies of the client, and does nothing. */
export const silentHandler: RequestHandler & QueryHandler = { ask: () => {}, answer: () => {}, unseen: () => {} }

export function sessionOn(
  socket: FakeSocket,
  {
    requests,
    queries,
    traffic = new Traffic(),
  }: { readonly requests?: Partial<RequestHandler>; readonly queries?: QueryHandler; readonly traffic?: Traffic } = {},
  {
    session = 1,
    node = 'n1',
    bufferBytesMax = 1_000_000,
    router,
    user = new Access([]).authenticateSync({})!,
  }: Partial<Attachment> &
    Partial<Pick<ClientSession, 'user'>> &
    Partial<Pick<SessionOptions, 'bufferBytesMax' | 'router'>> = {},
): ClientSession {
  const source = {
    entry: () => undefined,
    appliedIndex: () => 0,
    readEntries: () => Promise.resolve([]),
    recover: () => {},
  }
  const fail = (error: unknown) => {
    throw error
  }
  return new ClientSession({ session, node, bootId: 1, epoch: 1 }, user, 0, socket, {
    access: new Access([]),
    clock: systemClock,
    group: 0,
    bufferBytesMax,
    sendBudget: new SendBudget(systemClock),
    sharedFrames: new SharedFrames(),
    heartbeat: () => encodeHeartbeat(Date.now()),
    router:
      router ??
      new Router({
        own: node,
        pendingBytesMax: 1_000_000,
        proposer: { gather: () => {} },
        mesh: { forward: () => {} },
        node: { gateway: { throttle: () => {} } },
      }),
    bodies: new BodyReader(source, fail),
    requests: { ...silentHandler, ...requests },
    queries: queries ?? silentHandler,
    traffic,
    logger: silentLogger,
    lagMs: () => 0,
    bindings: new Machine(),
  })
}

/** Resolves in a later turn, after all code that was deferred to the end of this one. */
export function turn(): Promise<void> {
  return new Promise((resolve) => void setImmediate(resolve))
}
