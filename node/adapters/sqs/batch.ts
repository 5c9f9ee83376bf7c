/**
 * Batch requests of SQS and SNS. If the batch itself is invalid, the whole request fails. An invalid entry does not
 * affect the other entries.
 */
import { MeshError } from '../../../wire/errors.ts'
import { AwsError, quoted } from './codec/errors.ts'
import { flag, structure, text, type ValueOf } from './codec/shapes.ts'
import { awsErrorOf } from './errors.ts'

const ENTRIES_MAX = 10

export const failedEntry = structure({ Id: text, SenderFault: flag, Code: text, Message: text })

interface Entry {
  readonly Id?: string | undefined
}

export interface BatchResult<Result> {
  readonly Successful: (Result & Entry)[]
  readonly Failed: ValueOf<typeof failedEntry>[]
}

export function checkedEntries<T extends Entry>(entries: readonly T[] = []): readonly T[] {
  if (entries.length === 0) throw new AwsError('EmptyBatchRequest', 'The batch has no entries.')
  if (entries.length > ENTRIES_MAX) {
    throw new AwsError(
      'TooManyEntriesInBatchRequest',
      `The batch has ${entries.length} entries, and may have ${ENTRIES_MAX}.`,
    )
  }
  const ids = new Set<string>()
  for (const { Id = '' } of entries) {
    if (!/^[\w-]{1,80}$/.test(Id)) {
      throw new AwsError(
        'InvalidBatchEntryId',
        'The id of an entry must have 1 to 80 letters, digits, hyphens and underscores.',
      )
    }
    if (ids.has(Id)) throw new AwsError('BatchEntryIdsNotDistinct', `Two entries have the id ${quoted(Id)}.`)
    ids.add(Id)
  }
  return entries
}

type Translate = (error: unknown) => { readonly error: AwsError; readonly code: string } | undefined

export async function runBatch<T extends Entry, Result extends object>(
  entries: readonly T[],
  run: (entry: T, index: number) => Promise<Result>,
  translate?: Translate,
): Promise<BatchResult<Result>> {
  return batchResultOf(entries, await Promise.allSettled(entries.map(run)), translate)
}

/** An error is returned instead of thrown, so that it does not fail the other entries of the batch. */
export function outcomeOf<Result>(step: () => Result): PromiseSettledResult<Result> {
  try {
    return { status: 'fulfilled', value: step() }
  } catch (reason) {
    return { status: 'rejected', reason }
  }
}

/**
 * If all entries have failed, and at least one because of a cluster error, the whole call fails with that error, since
 * clients retry only whole calls. Among several cluster errors, an error with an unknown outcome is preferred.
 */
export function batchResultOf<Result extends object>(
  entries: readonly Entry[],
  outcomes: readonly PromiseSettledResult<Result>[],
  translate: Translate = inSqs,
): BatchResult<Result> {
  const batch: BatchResult<Result> = { Successful: [], Failed: [] }
  let ofCluster: MeshError | undefined
  for (const [i, outcome] of outcomes.entries()) {
    const { Id } = entries[i]!
    if (outcome.status === 'fulfilled') {
      batch.Successful.push({ Id, ...outcome.value })
      continue
    }
    const translated = translate(outcome.reason)
    if (translated === undefined) throw outcome.reason
    const { reason } = outcome
    if (reason instanceof MeshError && (ofCluster?.outcome ?? 'not-applied') === 'not-applied') ofCluster = reason
    const { error, code } = translated
    // Clients retry an entry only if `SenderFault` is false, so a temporary error must not set it.
    const isTemporary = reason instanceof MeshError && (reason.retryable || reason.code === 'LimitExceeded')
    const SenderFault = error.isSendersFault && !isTemporary
    batch.Failed.push({ Id, SenderFault, Code: code, Message: error.message })
  }
  if (batch.Successful.length === 0 && ofCluster !== undefined) throw ofCluster
  return batch
}

function inSqs(thrown: unknown): { error: AwsError; code: string } | undefined {
  const error = awsErrorOf(thrown)
  return error && { error, code: error.codeIn('sqs') }
}
