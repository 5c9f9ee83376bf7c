/** The two ends of a WebSocket on loopback, each with its TCP socket. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { WebSocket, WebSocketServer } from 'ws'

export interface WebSocketEnd {
  readonly socket: WebSocket
  readonly net: Socket
  readonly isAccepted: boolean
}

/** Returns the end that has dialed, and the other one. `wrap` gets each end in the event-loop turn in which it opens. */
export async function webSocketPair<T>(wrap: (end: WebSocketEnd) => T): Promise<[T, T]> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const accepted = new Promise<T>((resolve) => {
    server.once('upgrade', (request, net: Socket, head) => {
      const sockets = new WebSocketServer({ noServer: true })
      sockets.handleUpgrade(request, net, head, (socket) => resolve(wrap({ socket, net, isAccepted: true })))
    })
  })
  const socket = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const dialed = new Promise<T>((resolve) => {
    socket.once('upgrade', ({ socket: net }) => {
      socket.once('open', () => resolve(wrap({ socket, net, isAccepted: false })))
    })
  })
  return Promise.all([dialed, accepted]).finally(() => server.close())
}
