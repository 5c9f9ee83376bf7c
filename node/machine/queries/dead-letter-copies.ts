/** The dead letters that the leader should copy into a stream next. */
import type { MessageRange } from '../backlog/order-key.ts'
import type { State } from '../state/state.ts'

export interface CopyPlan {
  readonly stream: number
  readonly groups: ReadonlySet<string>
  /** The dead letters to copy into the stream, oldest first. Each range has one message. */
  readonly letters: readonly MessageRange[]
}

export function planCopies({ streamDeadLetters }: State, id: number, most: number): CopyPlan | undefined {
  const waiting = streamDeadLetters.of(id)
  if (waiting === undefined) return undefined
  const messages = waiting.messages.snapshot()!
  return {
    stream: id,
    groups: new Set(Array.from(waiting.stream.groups, ({ queue }) => queue.name)),
    letters: Array.from({ length: Math.min(most, messages.length) }, () => messages.take()),
  }
}
