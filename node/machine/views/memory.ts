/** Read-only access to the memory alarm. */
import { FrameKind, LOG_HEADER_BYTES, logHeader, viewOf } from '../../../wire/frame.ts'
import type { MemoryLevel } from '../../../wire/model/management/memory.ts'
import { memoryShares } from '../memory-shares.ts'
import { queuedCopies } from '../state/state.ts'
import { View } from './view.ts'

export class MemoryView extends View {
  readonly shares = this.query(memoryShares)
  readonly queuedMessages = this.query(queuedCopies)

  get level(): MemoryLevel {
    return this.state.memory.level
  }

  /**
   * Whether the frame is a Redis pipeline from a user who has just popped a list element. A worker first pops a task,
   * and then records the task with a second write. If the memory alarm rejected that write, the task would be lost.
   */
  followsPop(frame: Uint8Array): boolean {
    const { memory, sessions, timeMs } = this.state
    if (frame[0] !== FrameKind.pipeline || frame.length < LOG_HEADER_BYTES) return false
    const session = sessions.get(logHeader.session(viewOf(frame), 0))
    return session !== undefined && memory.hasJustPopped(session.user, timeMs)
  }

  /** The size of the heap that the node has reported, or 0. */
  heapBytesOf(node: string): number {
    return this.state.boots.get(node)?.heapBytes ?? 0
  }

  get nodes(): ReadonlyMap<string, MemoryLevel> {
    return this.state.memory.nodes
  }
}
