import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { expect, it, onTestFinished, vi } from 'vitest'
import { WebSocketServer } from 'ws'
import { openWebSocket } from '../../client/connection/ws-socket.ts'

vi.mock('ws', async (original) => {
  const ws = await original<typeof import('ws')>()
  /** Behaves like the `ws` that is built into Bun. */
  class WebSocket extends ws.WebSocket {
    override emit(event: string, ...values: unknown[]): boolean {
      return event === 'upgrade' ? super.emit(event, { socket: null }) : super.emit(event, ...values)
    }
  }
  return { ...ws, WebSocket }
})

it('sends and receives frames where ws hides its TCP socket', async () => {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  onTestFinished(() => server.close())
  server.on('connection', (socket) => socket.on('message', (frame) => socket.send(frame)))
  await once(server, 'listening')
  const echoed = await new Promise<Uint8Array>((onFrame, onClose) => {
    const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`
    const socket = openWebSocket(url, { onOpen: () => socket.send(Uint8Array.of(1, 2)), onFrame, onClose })
    onTestFinished(() => socket.terminate())
  })
  expect([...echoed]).toEqual([1, 2])
})
