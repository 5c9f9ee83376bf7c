/** Uses the floor for bytes: each publish is one WebSocket message. */
import { once } from 'node:events'
import { WebSocket } from 'ws'
import type { BrokerClient } from './client.ts'

export async function openFloor(url: string): Promise<BrokerClient> {
  const socket = new WebSocket(url.replace(/^floor/, 'ws'))
  // The leader sends the number of confirmed messages: once at the start, and whenever it grows.
  let confirmed = Number(await once(socket, 'message').then(([count]) => count))
  const waiting: { resolve: () => void; reject: (error: Error) => void }[] = []
  socket.on('message', (count) => {
    for (const { resolve } of waiting.splice(0, Number(count) - confirmed)) resolve()
    confirmed = Number(count)
  })
  socket.on('close', () => {
    for (const { reject } of waiting.splice(0)) reject(new Error('the leader has closed the connection'))
  })
  const unsupported = () => Promise.reject(new Error('the floor only takes publishes'))
  return {
    publish: (_, body) =>
      new Promise<void>((resolve, reject) => {
        if (socket.readyState !== WebSocket.OPEN) throw new Error('the connection is closed')
        waiting.push({ resolve, reject })
        socket.send(body)
      }),
    consume: unsupported,
    settle: unsupported,
    request: unsupported,
    respond: unsupported,
    close: async () => socket.close(),
  }
}
