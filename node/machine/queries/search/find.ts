/** Finds one message in all queues, by its positions in the log. */
import type { FoundCopy } from '../../../../wire/frames/queries.ts'
import type { BacklogPart } from '../../backlog/backlog-snapshot.ts'
import type { DeadLetterRecord } from '../../backlog/message-metadata.ts'
import type { MessageRange } from '../../backlog/order-key.ts'
import type { RecordedActor } from '../../state/objects/recorder.ts'
import { type Consumer, currentAttachment, type Queue, type State } from '../../state/state.ts'
import { type LogPositions, messagesAt } from '../queued-messages.ts'
import { wallOf } from '../stats.ts'
import { holdersOf, isHeld, searchDeliveries, searchOfEntry } from './entries.ts'

export interface MessageCopy extends Omit<FoundCopy, 'deaths'> {
  readonly deaths: readonly DeadLetterRecord[]
  readonly index: number
  readonly position: number
}

type Whereabouts = Pick<MessageCopy, 'state'> & Partial<MessageCopy>

/**
 * Finds the copies of the wanted messages in all queues. The messages of one entry are found in one step, so a message
 * that moves between queues is found once. Yields between entries.
 */
export function* findCopies(state: State, wanted: LogPositions): Generator<undefined, MessageCopy[]> {
  const copies: MessageCopy[] = []
  let left = wanted.size
  for (const [index, positions] of wanted) {
    const addCopies = ({ name }: Queue, range: MessageRange, whereabouts: Whereabouts) => {
      for (const { position, attempts, metadata } of messagesAt(range, positions)) {
        const about = { isDead: metadata?.isDead ?? false, deaths: metadata?.deaths ?? [] }
        copies.push({ queue: name, index, position, attempt: attempts + 1, ...about, ...whereabouts })
      }
    }
    const search = searchOfEntry(index, positions)
    for (const queue of state.queues.values()) {
      if (queue.backlog.length === 0) continue
      queue.backlog.search(search, (range, part, dueMs) => addCopies(queue, range, waitingIn(state, part, dueMs)))
    }
    searchDeliveries(holdersOf(state), search, (range, consumer, row) =>
      addCopies(consumer.queue, range, isHeld(consumer, row) ? holdingAt(state, consumer, row) : { state: 'waiting' }),
    )
    if (--left > 0) yield
  }
  return copies
}

/** A copy in a known queue. `holder` is the session of the consumer that has it, unless that is an SQS receive. */
export type QueuedCopy = Whereabouts & {
  readonly origin: string | undefined
  readonly holder?: RecordedActor | undefined
}

/** Finds the copies of one message in the queue with this name and id. A dead letter names the queue that it came from. */
export function copiesInQueue(state: State, name: string, id: number, index: number, position: number): QueuedCopy[] {
  const queue = state.queues.get(name)
  if (queue?.id !== id || queue.length === 0) return []
  const copies: QueuedCopy[] = []
  const add = (range: MessageRange, whereabouts: Omit<QueuedCopy, 'origin'>) => {
    const origin = range.metadata?.isDead ? range.metadata.deaths[0]?.queue : undefined
    if (position >= range.position && position < range.position + range.count) copies.push({ ...whereabouts, origin })
  }
  const search = searchOfEntry(index, [position])
  queue.backlog.search(search, (range, part, dueMs) => add(range, waitingIn(state, part, dueMs)))
  searchDeliveries(holdersOf(state, queue), search, (range, consumer, row) => {
    const holder = consumer.isSqsReceive ? undefined : consumer.session
    add(range, isHeld(consumer, row) ? { ...holdingAt(state, consumer, row), holder } : { state: 'waiting' })
  })
  return copies
}

function waitingIn(state: State, part: BacklogPart, dueMs: number): Whereabouts {
  if (part === 'ready' || part === 'blocked') return { state: part === 'ready' ? 'waiting' : part }
  return { state: 'delayed', untilMs: part === 'scheduled' ? dueMs : wallOf(state, dueMs) }
}

function holdingAt(state: State, { id, session, open }: Consumer, row: number): Whereabouts {
  const node = currentAttachment(session)?.node
  const startMs = open.startAt(row)
  return {
    state: 'held',
    attempt: open.attemptAt(row),
    consumer: id,
    client: session.name,
    ...(node !== undefined && { node }),
    ...(startMs > 0 && { sinceMs: wallOf(state, startMs) }),
    untilMs: wallOf(state, open.deadlineAt(row)),
  }
}
