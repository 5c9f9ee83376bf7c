/** The client's socket for Node, on the ws package. */
import { Socket as NetSocket } from 'node:net'
import { type ClientOptions, type RawData, WebSocket } from 'ws'
import { CLIENT_FRAME_BYTES_MAX } from '../../wire/frames/session.ts'
import type { ClientTlsOptions } from '../base/tls-options.ts'
import { soon } from '../ws/flush-queue.ts'
import { FrameWriter } from '../ws/frame-writer.ts'
import { readSmallFrames } from '../ws/read-small-frames.ts'
import { httpProblem, networkProblem, pathHint } from './connect-diagnosis.ts'
import { clientUrl } from './server-url.ts'
import type { Socket, SocketHandlers } from './socket.ts'

/** How long the node may take to answer the WebSocket close before the socket is terminated, milliseconds. */
const CLOSE_MS = 1_000

export function openWebSocket(url: string, handlers: SocketHandlers, tls?: ClientTlsOptions): Socket {
  if (tls?.certificate === undefined) return open(url, handlers, tls)
  try {
    const { cert, key } = tls.certificate()
    return open(url, handlers, { ...tls, cert, key })
  } catch (error) {
    // During a rotation, a file may be missing, or the key may not match yet. So only this attempt fails.
    setImmediate(() => handlers.onClose(`the client's certificate cannot be used: ${(error as Error).message}`))
    return { send() {}, close() {}, terminate() {} }
  }
}

function open(url: string, handlers: SocketHandlers, tls: ClientTlsOptions | undefined): Socket {
  const socket = new WebSocket(clientUrl(url), {
    perMessageDeflate: false,
    maxPayload: CLIENT_FRAME_BYTES_MAX,
    // Trust an intermediate certificate in the option `ca` even if its root certificate is not given.
    ...(tls?.ca !== undefined && { allowPartialTrustChain: true }),
    // The cast is safe: the options of ws have no type for PEM contents in a Uint8Array, but Node accepts them.
    ...(tls as ClientOptions | undefined),
  })
  let net: NetSocket | undefined
  let writer: FrameWriter | undefined
  let reason = ''
  socket.on('upgrade', (response) => {
    // Bun replaces the ws package with its own, which hides the TCP socket. Older Bun versions emit no `upgrade`.
    if (!(response.socket instanceof NetSocket)) return
    net = response.socket
    net.setNoDelay(true)
  })
  socket.on('open', () => {
    if (net !== undefined) {
      writer = new FrameWriter(socket, net, false)
      readSmallFrames(socket, net, false)
    }
    handlers.onOpen()
  })
  socket.on('message', (data: RawData) => handlers.onFrame(data as Buffer))
  // An error is only recorded, since a `close` event always follows. Without this listener it would end the process.
  socket.on('error', (error) => {
    reason ||= networkProblem(error)
  })
  socket.on('unexpected-response', (_, { statusCode }) => {
    reason = httpProblem(statusCode) + pathHint(url)
    socket.terminate()
  })
  socket.on('close', (code, text) => handlers.onClose(reason || text.toString() || `closed with code ${code}`))
  return {
    get bytesRead() {
      return net?.bytesRead
    },
    get copiesLargeFrames() {
      return writer !== undefined
    },
    send(frame) {
      if (writer !== undefined) writer.send(frame)
      else if (socket.readyState === WebSocket.OPEN) socket.send(frame)
    },
    flush: () => writer?.flush(),
    soon,
    close() {
      const closer = writer ?? socket
      closer.close(1000)
      setTimeout(() => socket.terminate(), CLOSE_MS).unref()
    },
    terminate: () => socket.terminate(),
  }
}
