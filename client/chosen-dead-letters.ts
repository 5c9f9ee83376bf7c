/**
 * Redrives and deletes dead letters that the dashboard or the CLI has chosen one by one. The cluster can choose only by
 * origin and reason, so a choice by error needs a list of the messages.
 */
import type { MeshError } from '../wire/errors.ts'
import type { Client } from './client.ts'
import type { DeadLetter } from './message/dead-letter.ts'
import type { FlowStatus } from './message/flow-reads.ts'
import type { LocatedDeadLetterCount } from './queue/dead-letter-counts.ts'
import type { StoredMessage } from './queue/peek.ts'
import type { RedriveOptions } from './queue/redrive.ts'

/** One dead letter, without its content. */
export interface Letter extends Pick<LocatedDeadLetterCount, 'deadLetterQueue' | 'queue'> {
  readonly id: string
  /** True if it has failed because its child in a flow has. */
  readonly isParent: boolean
}

/** A call that resolves with the number of dead letters that it has changed. */
export type Step = (options?: Pick<RedriveOptions, 'onProgress' | 'signal'>) => Promise<number>

const CONCURRENT_CALLS = 50

export function letterOf({ queue, message }: { readonly queue: string; readonly message: StoredMessage }): Letter {
  const death = message.deadLetters[0]!
  return { deadLetterQueue: queue, queue: death.queue, id: message.id, isParent: death.child !== undefined }
}

/** The text in which a search for an error looks, such as `RangeError: too large`. */
export function errorTextOf({ errorName, error }: Pick<DeadLetter, 'errorName' | 'error'>): string {
  return [errorName, error].filter(Boolean).join(': ')
}

/** Keeps the order of `letters`, but returns children first, since a parent that returns before them fails again. */
export async function stepsToRedrive(
  client: Client,
  letters: readonly Letter[],
  target: Pick<RedriveOptions, 'to' | 'onChildFailure'> = {},
): Promise<Step[]> {
  const heights = await heightsOf(client, letters)
  const heightOf = ({ id, isParent }: Letter) => heights.get(id) ?? Number(isParent)
  const sorted = [...letters].sort((a, b) => heightOf(a) - heightOf(b))
  // The origin tells apart the copies of a message that has failed in several queues.
  return byKey(sorted, (letter) => JSON.stringify([heightOf(letter), letter.deadLetterQueue, letter.queue])).map(
    (batch) => (options) =>
      client
        .queue(batch[0]!.deadLetterQueue)
        .redrive({ ...target, ...options, ids: batch.map(({ id }) => id), origin: batch[0]!.queue }),
  )
}

export function stepsToDelete(client: Client, letters: readonly Letter[]): Step[] {
  return byKey(letters, (_, i) => Math.floor(i / CONCURRENT_CALLS)).map((batch) => async (options) => {
    const removals = batch.map(({ deadLetterQueue, queue: origin, id }) =>
      client.queue(deadLetterQueue).remove(id, { origin, signal: options?.signal }),
    )
    return (await Promise.all(removals)).filter(Boolean).length
  })
}

/** For the jobs in the flows of these parents: how many levels of descendants each has. */
async function heightsOf(client: Client, letters: readonly Letter[]): Promise<Map<string, number>> {
  const heights = new Map<string, number>()
  const measure = ({ id, children }: FlowStatus): number => {
    heights.set(
      id,
      children.reduce((most, child) => Math.max(most, measure(child) + 1), 0),
    )
    return heights.get(id)!
  }
  for (const { id, queue, isParent } of letters) {
    const root =
      isParent &&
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

export function byKey<T>(items: readonly T[], keyOf: (item: T, i: number) => unknown): T[][] {
  const groups = new Map<unknown, T[]>()
  for (const [i, item] of items.entries()) {
    const key = keyOf(item, i)
    groups.get(key)?.push(item) ?? groups.set(key, [item])
  }
  return [...groups.values()]
}
