import { BatchError, type BatchResult } from '../../client/index.ts'

/** Resolves with the results of a batch that must reject, because a message fails. */
export function failedBatch(batch: Promise<unknown>): Promise<readonly BatchResult[]> {
  return batch.then(
    () => Promise.reject(new Error('the batch has resolved')),
    (error) => (error instanceof BatchError ? error.results : Promise.reject(error)),
  )
}
