/** The node's end of the connection to a client on the host's thread. */
import { isInvariantError } from '../../raft/index.ts'
import type { FrameSocket } from '../net/frame-socket.ts'
import { FramePort, type PortEnd } from './frame-port.ts'

export class PortSocket extends FramePort implements FrameSocket {
  readonly isLocal = true
  receive: (frame: Uint8Array) => void = () => {}
  fail: (error: unknown) => void = () => this.terminate()

  constructor(end: PortEnd) {
    super(end, (frame) => {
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
