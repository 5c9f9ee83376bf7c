/** Counts the messages that a pipeline has stored and rejected, for the metrics of the sender's node. */
import type { ErrorCode } from '../../../wire/errors.ts'
import type { Operation, Transaction } from '../../../wire/keyspace/operations.ts'
import type { Failure, PipelineResult } from '../../../wire/keyspace/results.ts'
import type { MessageCounts } from '../state/effect.ts'
import { messagesOf } from './validate.ts'

export function codeOfFailure(result: Failure): ErrorCode {
  if (result.failure === 'rejected') return result.code
  return result.failure === 'noKey' || result.failure === 'noGroup' ? 'NotFound' : 'Precondition'
}

/** Transactions that were neither applied nor rejected do not count, since their sender plans them again. */
export function countMessages(transactions: readonly Transaction[], { results, stop }: PipelineResult): MessageCounts {
  let accepted = 0
  const refused: Partial<Record<ErrorCode, number>> = {}
  const refuse = (operation: Operation, code: ErrorCode) => {
    if (messagesOf(operation) > 0) refused[code] = (refused[code] ?? 0) + messagesOf(operation)
  }
  for (const [number, applied] of results.entries()) {
    for (const [i, operation] of transactions[number]!.operations.entries()) {
      const result = applied[i]!
      if ('failure' in result) refuse(operation, codeOfFailure(result))
      else accepted += messagesOf(operation)
    }
  }
  if (stop !== undefined && 'code' in stop) {
    for (const operation of transactions[results.length]!.operations) refuse(operation, stop.code)
  }
  return { accepted, refused }
}
