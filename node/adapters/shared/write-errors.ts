/**
 * Keeps a socket readable after a failed write. A client that has closed its socket responds to the next write, such as
 * a heartbeat, with a reset. Node would then destroy the socket, and lose the client's last data if that is still
 * unread in the kernel's buffer. With this patch, the socket closes only when all its input was read.
 */
import type { Duplex } from 'node:stream'

type Callback = (error?: Error | null) => void

/**
 * Patches the socket so that a failed write calls `failed` and is reported to Node's stream as successful, which keeps
 * the socket open for reading.
 */
export function surviveWriteErrors(socket: Duplex, failed: () => void): void {
  const guard =
    (callback: Callback): Callback =>
    (error) => {
      if (error) failed()
      callback()
    }
  const write = socket._write.bind(socket)
  const writev = socket._writev?.bind(socket)
  socket._write = (chunk, encoding, callback) => write(chunk, encoding, guard(callback))
  if (writev !== undefined) socket._writev = (chunks, callback) => writev(chunks, guard(callback))
}
