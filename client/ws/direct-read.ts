/**
 * Makes each read of a socket one turn (flush-queue.ts), so that the answers leave as soon as the bytes are handled.
 *
 * Node passes the bytes of a read to the socket's `push`. A flowing stream with an empty buffer emits them at once, and
 * schedules a tick to read more. A socket needs no such tick. So this file emits the bytes itself in that case, and
 * leaves all other cases to the stream (docs/internals/adr/0016).
 */
import type { Socket } from 'node:net'
import { runTurn } from './flush-queue.ts'

export function readInTurns(net: Socket): void {
  const { push } = net
  net.push = (bytes: Buffer | null, encoding) => {
    if (bytes === null || net.readableFlowing !== true || net.readableLength > 0) return push.call(net, bytes, encoding)
    runTurn(() => net.emit('data', bytes))
    return true
  }
}
