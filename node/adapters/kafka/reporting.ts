/**
 * Reports the adapter's own rejections to the metrics and the audit log. The node itself reports the rejections that
 * come from the state machine.
 */

import type { ErrorCode } from '../../../wire/errors.ts'
import type { Need } from '../../../wire/model/permissions/decisions.ts'
import { missingPermission } from '../../../wire/model/permissions/refusals.ts'
import type { ApiName } from './codec/types.ts'
import { Code, KafkaError } from './errors.ts'
import type { RequestContext } from './request-context.ts'

const errorCodes: Partial<Record<Code, ErrorCode>> = {
  [Code.topicAuthorizationFailed]: 'Forbidden',
  [Code.groupAuthorizationFailed]: 'Forbidden',
  [Code.unknownTopicOrPartition]: 'NotFound',
  [Code.unknownTopicId]: 'NotFound',
  [Code.groupIdNotFound]: 'NotFound',
  [Code.messageTooLarge]: 'PayloadTooLarge',
  [Code.notLeaderOrFollower]: 'NoQuorum',
  [Code.notEnoughReplicas]: 'Overloaded',
  [Code.policyViolation]: 'Precondition',
  [Code.nonEmptyGroup]: 'Precondition',
}

/**
 * For each administrative request, the name of its action in the audit log. Other requests are audited as routine
 * rejections, since clients retry them forever.
 */
const actions: Partial<Record<ApiName, string>> = {
  CreateTopics: 'declareStream',
  CreatePartitions: 'growStream',
  DeleteTopics: 'deleteStream',
  DeleteRecords: 'trimStream',
  WriteTxnMarkers: 'abortTransaction',
  AlterConfigs: 'configureStream',
  IncrementalAlterConfigs: 'configureStream',
  DeleteGroups: 'deleteConsumerGroup',
  OffsetDelete: 'deleteOffsets',
}

export function errorCodeOf({ code }: KafkaError): ErrorCode {
  return errorCodes[code] ?? 'Validation'
}

/** A rejected Produce is only counted in the metrics. */
export function auditRejection({ host, raw, api }: RequestContext, subject: string, code: ErrorCode): void {
  if (api === 'Produce') return
  host.auditOf(raw.session)?.rejected({ action: actions[api] ?? api, subject, isRoutine: !(api in actions) }, code)
}

export function refusal(context: RequestContext, code: Code, need: Need, subject: string): KafkaError {
  auditRejection(context, subject, 'Forbidden')
  return new KafkaError(code, missingPermission(context.host.principalOf(context.raw.session) ?? '', need, subject))
}

/** Audits a KafkaError of the change. A denied permission was already audited where it was checked. */
export async function audited<T>(context: RequestContext, subject: string, change: Promise<T>): Promise<T> {
  try {
    return await change
  } catch (error) {
    const code = error instanceof KafkaError ? errorCodeOf(error) : undefined
    if (code !== undefined && code !== 'Forbidden') auditRejection(context, subject, code)
    throw error
  }
}
