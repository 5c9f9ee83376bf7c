/** The first bytes of an AMQP client: the name of the protocol, and its version. */
import type { Socket } from 'node:net'
import type { Clock } from '../shared/adapter.ts'

const HEADER = Buffer.from('AMQP\x00\x00\x09\x01')
/** The header of AMQP 0-9. Such clients continue like 0-9-1 clients, so RabbitMQ accepts them too. */
const LEGACY_HEADER = Buffer.from('AMQP\x01\x01\x00\x09')

/** As the specification requires, a wrong header is answered with the header of the supported version. */
export function awaitHeader(
  socket: Socket,
  clock: Clock,
  timeoutMs: number,
  accept: () => void,
  refuse: (reply: Buffer) => void,
): void {
  const destroy = () => void socket.destroy()
  const cancel = clock.setTimer(timeoutMs, destroy)
  const onReadable = () => {
    const header: Buffer | null = socket.read(HEADER.length)
    if (header === null) return
    cancel()
    socket.off('readable', onReadable).off('error', destroy).off('close', cancel)
    if (header.equals(HEADER) || header.equals(LEGACY_HEADER)) accept()
    else refuse(HEADER)
  }
  socket.on('readable', onReadable).on('error', destroy).on('close', cancel)
}
