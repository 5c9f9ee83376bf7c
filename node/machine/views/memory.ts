/** Read-only access to the memory alarm. */
import { FrameKind, LOG_HEADER_BYTES, logHeader, viewOf } from '../../../wire/frame.ts'
import { readPublishFrame } from '../../../wire/frames/publish.ts'
import type { MemoryLevel } from '../../../wire/model/management/memory.ts'
import { memoryShares } from '../memory-shares.ts'
import { transactionsOf } from '../redis/checks/validate.ts'
import { isRequeue } from '../redis/resident/requeues.ts'
import { queuedCopies } from '../state/state.ts'
import { View } from './view.ts'

export class MemoryView extends View {
  readonly shares = this.query(memoryShares)
  readonly queuedMessages = this.query(queuedCopies)

  get level(): MemoryLevel {
    return this.state.memory.level
  }

  /**
   * Whether the frame is a Redis pipeline that may record a task which its user has just popped, or that requeues an
   * unfinished one. If that write were refused, the task would be lost.
   */
  followsPop(frame: Uint8Array): boolean {
    const { memory, sessions, timeMs, rules } = this.state
    if (frame[0] !== FrameKind.pipeline || frame.length < LOG_HEADER_BYTES) return false
    const session = sessions.get(logHeader.session(viewOf(frame), 0))
    if (session === undefined) return false
    if (memory.hasJustPopped(session.user, timeMs)) return true
    const read = readPublishFrame(frame, viewOf(frame), 0, frame.length)
    return (read && transactionsOf(rules, read))?.some((each) => isRequeue(this.state, each)) === true
  }

  get nodes(): ReadonlyMap<string, MemoryLevel> {
    return this.state.memory.nodes
  }
}
