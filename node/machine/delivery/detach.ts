/**
 * A take is a receive whose deliveries are detached. While it waits, it belongs to its session. When it has got its
 * messages, it passes to `State.detached`, a session that is never attached and never ends. So deadlines, retries, dead
 * letters, queries and checkpoints treat its deliveries like all others, and no connection affects them.
 */
import { limits } from '../../../wire/limits.ts'
import type { TakenRow } from '../../../wire/model/detached.ts'
import { handleOf } from '../backlog/backlog.ts'
import type { DeadLetterRecord } from '../backlog/message-metadata.ts'
import type { Consumer, Queue, State } from '../state/state.ts'

export function detach(state: State, consumer: Consumer): void {
  const { id, session, open } = consumer
  session.consumers.delete(id)
  session.open -= open.size
  consumer.session = state.detached
  state.detached.consumers.set(id, consumer)
  state.detached.open += open.size
  if (consumer.requestId === '') return
  const former = state.takesByRequest.get(requestKey(consumer.queue, consumer.requestId))
  if (former !== undefined) forgetRequest(state, former)
  rememberRequest(state, consumer)
}

export function takenRows({ id, queue, open }: Consumer): TakenRow[] {
  const rows: TakenRow[] = []
  for (let row = open.startRow; row < open.endRow; row++) {
    const run = open.runAt(row, row + 1)
    rows.push({
      queue: queue.id,
      consumer: id,
      delivery: open.deliveryAt(row),
      attempt: run.attempts,
      message: handleOf(run),
      firstTakenMs: run.metadata!.firstTakenMs,
      failures: run.metadata!.failures,
      ...(run.metadata!.isDead && { sourceAttempts: sourceAttemptsOf(run.metadata!.deaths) }),
    })
  }
  return rows
}

/** The records are newest first. Each one names the queue in which the message had failed before, if any. */
function sourceAttemptsOf(deaths: readonly DeadLetterRecord[]): number {
  let attempts = 0
  let source = deaths[0]?.queue
  for (const record of deaths) {
    if (record.queue !== source) continue
    attempts += record.attempts
    source = record.origin
  }
  return attempts
}

/** The take that a new one with this id repeats. Undefined: there is none, or its deliveries have changed. */
export function repeatedTake({ takesByRequest, timeMs }: State, queue: Queue, requestId: string): Consumer | undefined {
  const take = takesByRequest.get(requestKey(queue, requestId))
  if (take === undefined || take.open.size !== take.nextDelivery - 1) return undefined
  return timeMs < take.open.startAt(take.open.startRow) + limits.takeRepeatMs ? take : undefined
}

export function rememberRequest({ takesByRequest }: State, take: Consumer): void {
  takesByRequest.set(requestKey(take.queue, take.requestId), take)
}

export function forgetRequest({ takesByRequest, detached }: State, take: Consumer): void {
  if (take.session === detached && take.requestId !== '') takesByRequest.delete(requestKey(take.queue, take.requestId))
  take.requestId = ''
}

export function requestKey({ id }: Queue, requestId: string): string {
  return `${id} ${requestId}`
}
