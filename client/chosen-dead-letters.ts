/**
 * Redrives and deletes dead letters that the dashboard or the CLI has chosen one by one. The cluster can choose only by
 * origin and reason, so a choice by error needs a list of the messages.
 */
import { groupsOf } from '../wire/collections/groups-of.ts'
import { MeshError } from '../wire/errors.ts'
import type { Client } from './client.ts'
import type { DeadLetter } from './message/dead-letter.ts'
import type { FlowStatus } from './message/flow-reads.ts'
import type { LocatedDeadLetterCount } from './queue/dead-letter-counts.ts'
import type { StoredMessage } from './queue/peek.ts'
import type { RedriveOptions } from './queue/redrive.ts'

/** One dead letter, without its content. */
export interface DeadLetterRef extends Pick<LocatedDeadLetterCount, 'deadLetterQueue' | 'queue'> {
  readonly id: string
  /** True if it has failed because its child in a flow has. */
  readonly failedByChild: boolean
}

/** A call that resolves with the number of dead letters that it has changed. */
export type Step = (options?: Pick<RedriveOptions, 'onProgress' | 'signal'>) => Promise<number>

const CONCURRENT_CALLS = 50

export function deadLetterRefOf({
  queue,
  message,
}: {
  readonly queue: string
  readonly message: StoredMessage
}): DeadLetterRef {
  const death = message.deadLetters[0]!
  return { deadLetterQueue: queue, queue: death.queue, id: message.id, failedByChild: death.child !== undefined }
}

/** The text in which a search for an error looks, such as `RangeError: too large`. */
export function errorTextOf({ errorName, error }: Pick<DeadLetter, 'errorName' | 'error'>): string {
  return [errorName, error].filter(Boolean).join(': ')
}

/** Keeps the order of `letters`, but returns children first, since a parent that returns before them fails again. */
export async function stepsToRedrive(
  client: Client,
  letters: readonly DeadLetterRef[],
  target: Pick<RedriveOptions, 'to' | 'onChildFailure'> = {},
): Promise<Step[]> {
  const heights = await heightsOf(client, letters)
  const heightOf = ({ id, failedByChild }: DeadLetterRef) => heights.get(id) ?? Number(failedByChild)
  const sorted = [...letters].sort((a, b) => heightOf(a) - heightOf(b))
  // The origin tells apart the copies of a message that has failed in several queues.
  return groupsOf(sorted, (letter) => JSON.stringify([heightOf(letter), letter.deadLetterQueue, letter.queue])).map(
    (batch) => (options) =>
      client
        .queue(batch[0]!.deadLetterQueue)
        .redrive({ ...target, ...options, ids: batch.map(({ id }) => id), origin: batch[0]!.queue }),
  )
}

export function stepsToDelete(client: Client, letters: readonly DeadLetterRef[]): Step[] {
  return groupsOf(letters, (_, i) => Math.floor(i / CONCURRENT_CALLS)).map((batch) => async (options) => {
    const removals = batch.map(({ deadLetterQueue, queue: origin, id }) =>
      client.queue(deadLetterQueue).remove(id, { origin, signal: options?.signal }),
    )
    const results = await Promise.allSettled(removals)
    const deleted = results.filter((each) => each.status === 'fulfilled' && each.value).length
    const errors = results.flatMap((each): MeshError[] => (each.status === 'rejected' ? [each.reason] : []))
    const error = errors.find(({ outcome }) => outcome === 'unknown') ?? errors[0]
    if (error === undefined) return deleted
    if (deleted === 0 || error.outcome === 'unknown') throw error
    throw new MeshError(error.code, `only some were deleted: ${error.message}`, { outcome: 'applied', cause: error })
  })
}

/** For the jobs in the flows of these parents: how many levels of descendants each has. */
async function heightsOf(client: Client, letters: readonly DeadLetterRef[]): Promise<Map<string, number>> {
  const heights = new Map<string, number>()
  const measure = ({ id, children }: FlowStatus): number => {
    heights.set(
      id,
      children.reduce((most, child) => Math.max(most, measure(child) + 1), 0),
    )
    return heights.get(id)!
  }
  for (const { id, queue, failedByChild } of letters) {
    const root =
      failedByChild &&
      !heights.has(id) &&
      (await client
        .queue(queue)
        .flowOf(id)
        .catch((error: MeshError) => {
          if (error.code !== 'Forbidden' && error.code !== 'NotFound') throw error
        }))
    if (root) measure(root)
  }
  return heights
}
