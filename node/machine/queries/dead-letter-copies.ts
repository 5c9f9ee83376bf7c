/** The dead letters that the leader should copy into a stream next. */
import { isAllowed } from '../../../wire/model/permissions/decisions.ts'
import { forAnyValue, mapPatterns } from '../../../wire/model/permissions/placeholders.ts'
import type { MessageRange } from '../backlog/order-key.ts'
import type { State } from '../state/state.ts'

export interface CopyPlan {
  readonly stream: number
  readonly groups: ReadonlySet<string>
  /** The dead letters to copy into the stream, oldest first. Each range has one message. */
  readonly letters: readonly MessageRange[]
}

export function planCopies({ streamDeadLetters, users }: State, id: number, most: number): CopyPlan | undefined {
  const waiting = streamDeadLetters.of(id)
  if (waiting === undefined) return undefined
  const messages = waiting.messages.snapshot()!
  return {
    stream: id,
    groups: new Set(Array.from(waiting.stream.groups, ({ queue }) => queue.name)),
    letters: Array.from({ length: Math.min(most, messages.length) }, () =>
      withoutHiddenErrors(messages.take(), waiting.stream.name, users),
    ),
  }
}

/**
 * A parent in a flow has the error of its failed child. All readers of a stream get the same bytes, so the copy leaves
 * that error out if principals with claims may read the stream, but not the child's queue.
 */
function withoutHiddenErrors(letter: MessageRange, stream: string, users: State['users']): MessageRange {
  const { metadata } = letter
  if (!metadata?.deaths.some(({ child }) => child !== undefined)) return letter
  const readers = [...users]
    .filter(({ claims }) => claims.length > 0)
    .map(({ rights }) => ({ rights: mapPatterns(rights, forAnyValue) }))
    .filter((user) => isAllowed(user, 'read stream', stream))
  const deaths = metadata.deaths.map((death) => {
    const queue = (death.child?.cause ?? death.child)?.queue
    const { error: _, ...rest } = death
    return queue === undefined || readers.every((user) => isAllowed(user, 'read', queue)) ? death : rest
  })
  return { ...letter, metadata: { ...metadata, deaths } }
}
