/** Decides which results and errors of its jobs a flow may keep, and counts them toward its creator's quotas. */

import { limits } from '../../../wire/limits.ts'
import type { FlowOmission } from '../../../wire/model/flow.ts'
import type { MessageMetadata } from '../backlog/message-metadata.ts'
import { FLOW_RESULTS_QUOTA_FACTOR } from '../base/constants.ts'
import { deny, isDeniedTo } from '../routing/authorize.ts'
import type { Queue, State } from '../state/state.ts'
import type { ChildResult, Flow, FlowJob } from './table.ts'

/** Whether the flow's creator may not read what a job reports in this queue. */
export function isHidden(
  state: State,
  { creator }: Flow<Queue>,
  queue: Queue,
  metadata: MessageMetadata | undefined,
): boolean {
  const { owner, name } = queue
  // Moving a job to a queue needs only `write`, so check that the flow's creator may also read results there.
  if (creator !== '' && isMovedJob(queue, metadata)) {
    if (owner === undefined ? deny(state, { user: creator }, 'read', name) : owner.user !== creator) return true
  }
  return state.rules.checksEveryPath && owner === undefined && isDeniedTo(state, creator, 'read', name)
}

/** Returns why the flow must not keep the result of a child that has completed in this queue. */
export function omissionOf(
  state: State,
  flow: Flow<Queue>,
  queue: Queue,
  metadata: MessageMetadata | undefined,
  bytes: number,
): FlowOmission | undefined {
  if (isHidden(state, flow, queue, metadata)) return 'forbidden'
  const { quotaOwner } = flow
  const quota = quotaOwner === '' ? undefined : state.users.get(quotaOwner)?.quotas.diskBytes
  const isOver = quota !== undefined && state.usage.diskBytes.of(quotaOwner) + bytes > FLOW_RESULTS_QUOTA_FACTOR * quota
  return isOver ? 'over-quota' : undefined
}

/** Whether the job with this metadata was created in another queue than this one. */
export function isMovedJob({ name }: Queue, metadata: MessageMetadata | undefined): boolean {
  return (metadata?.movedFrom ?? metadata?.deaths.find(({ isFirst }) => isFirst)?.queue ?? name) !== name
}

export function keepResult(state: State, job: FlowJob<Queue>, result: ChildResult): void {
  const { flow } = job
  const bytes = typeof result === 'object' ? result.bytes : 0
  const fits = flow.resultBytes + bytes <= limits.flowResultsBytesMax
  job.result = fits ? result : 'too-large'
  if (!fits) return
  flow.resultBytes += bytes
  countFlowUsage(state, flow, 0, bytes)
}

/** Adds jobs that no longer have a message, and bytes of stored results, to the flow creator's quota usage. */
export function countFlowUsage({ usage }: State, { quotaOwner }: Flow<Queue>, jobs: number, bytes: number): void {
  if (quotaOwner === '') return
  usage.queuedMessages.add(quotaOwner, jobs)
  usage.diskBytes.add(quotaOwner, bytes)
}
