/** Gives a simulated socket the interface of a TCP socket of Node.js, as far as adapters and their clients use it. */
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import type { PeerSocket } from '../../../node/peers/mesh-options.ts'

/** A longer write arrives in parts, so a connection can break within a request or a pipeline. */
const PACKET_BYTES = 1_400

export function byteSocket(socket: PeerSocket): Socket {
  const stream = new Duplex({
    read() {},
    writev(chunks, done) {
      const bytes = Buffer.concat(chunks.map(({ chunk }) => chunk))
      for (let at = 0; at < bytes.length; at += PACKET_BYTES) socket.send(bytes.subarray(at, at + PACKET_BYTES))
      done()
    },
    final(done) {
      socket.close(1000, '')
      done()
    },
    destroy(error, done) {
      socket.terminate()
      done(error)
    },
  })
  socket.receive = (bytes) => void stream.push(bytes)
  socket.fail = (error) => {
    throw error
  }
  socket.onClose(() => stream.destroy())
  // A cluster without users accepts only clients on loopback.
  const tcp = {
    remoteAddress: '127.0.0.1',
    setNoDelay: () => stream,
    setKeepAlive: () => stream,
    destroySoon: () => stream.end(),
  }
  return Object.assign(stream, tcp) as unknown as Socket
}
