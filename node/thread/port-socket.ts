/** The node's end of the connection to a client on the host's thread. */
import { isInvariantError } from '../../raft/index.ts'
import { collectYoungGeneration } from '../memory/process-heap.ts'
import type { FrameSocket } from '../net/frame-socket.ts'
import { FramePort, type PortEnd } from './frame-port.ts'

/**
 * The thread collects its young generation each time it has received this many bytes. It allocates little besides
 * buffers, so V8 would free them only by collecting the whole heap (docs/internals/adr/0080).
 */
const COLLECTION_BYTES = 8 * 1024 * 1024
const CAN_COLLECT = process.versions.bun === undefined && process.versions.deno === undefined
let uncollectedBytes = 0

function countReceived(bytes: number): void {
  uncollectedBytes += bytes
  if (uncollectedBytes < COLLECTION_BYTES) return
  uncollectedBytes = 0
  if (CAN_COLLECT) collectYoungGeneration()
}

export class PortSocket extends FramePort implements FrameSocket {
  readonly isLocal = true
  receive: (frame: Uint8Array) => void = () => {}
  fail: (error: unknown) => void = () => this.terminate()

  constructor(end: PortEnd) {
    super(end, (frame) => {
      countReceived(frame.length)
      try {
        this.receive(frame)
      } catch (error) {
        if (isInvariantError(error)) throw error
        this.fail(error)
      }
    })
  }

  /** Does nothing: a silent client is blocked and not dead, and host-watch.ts decides how long it may be. */
  watch(): void {}
}
