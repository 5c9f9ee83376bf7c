/** Reads the results of a batch in which a message fails. */
import { BatchError, type BatchResult } from '../../client/index.ts'

/** Rejects if the batch resolves. */
export function failedBatch(batch: Promise<unknown>): Promise<readonly BatchResult[]> {
  return batch.then(
    () => Promise.reject(new Error('the batch has resolved')),
    (error) => (error instanceof BatchError ? error.results : Promise.reject(error)),
  )
}
