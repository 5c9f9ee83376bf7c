/**
 * Keeps a socket readable after a write has failed. A client that has closed its socket answers the next write, such as a
 * heartbeat, with a reset. Node would then destroy the socket, and with it the bytes that wait in the kernel because of
 * back pressure. With this, the socket closes when its reading side reaches the end.
 */
import type { Duplex } from 'node:stream'

type Callback = (error?: Error | null) => void

/** A write that fails calls `failed`, and counts as done. */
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
