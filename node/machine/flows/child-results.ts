/** Decides which results and errors of its jobs a flow may keep, and counts them toward its creator's quotas. */

import { limits } from '../../../wire/limits.ts'
import type { FlowOmission } from '../../../wire/model/flow.ts'
import type { MessageMetadata } from '../backlog/message-metadata.ts'
import { FLOW_RESULTS_QUOTA_FACTOR } from '../base/constants.ts'
import { deny, isDeniedTo } from '../routing/authorize.ts'
import type { Queue, State } from '../state/state.ts'
import { customerOf, shareOf } from '../state/usage/shares.ts'
import type { ChildResult, Flow, FlowJob } from './table.ts'

/** Results may take a customer beyond its share by this factor, which leaves the others a quarter. */
const SHARE_FACTOR = 1.5

/**
 * Whether a job's result or error must be hidden from the flow's creator, for lack of permission on the job's queue.
 */
export function isHidden(
  state: State,
  { creator }: Flow<Queue>,
  queue: Queue,
  metadata: MessageMetadata | undefined,
): boolean {
  const { owner, name } = queue
  // A user with only `write` can move a job into a queue. Seeing its result there must still require `read`.
  if (creator !== '' && isMovedJob(queue, metadata)) {
    if (owner === undefined ? deny(state, { user: creator }, 'read', name) : owner.user !== creator) return true
  }
  return state.rules.checksEveryPath && owner === undefined && isDeniedTo(state, creator, 'read', name)
}

/** Returns why a completed child's result cannot be stored for its parent, or undefined if it can be stored. */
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
  if (quota === undefined) return undefined
  if (state.usage.diskBytes.of(quotaOwner) + bytes > FLOW_RESULTS_QUOTA_FACTOR * quota) return 'over-quota'
  if (!state.rules.widensShares || customerOf(state, quotaOwner, 'diskBytes') === undefined) return undefined
  const { used, limit } = shareOf(state, quotaOwner, 'diskBytes')
  return used + bytes > SHARE_FACTOR * limit ? 'over-quota' : undefined
}

/** Whether the job was originally published to a different queue, and was moved or dead-lettered here. */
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

/**
 * Adds to the quota usage of the flow's creator. `jobs` counts jobs that the flow still tracks although their messages
 * are gone. `bytes` is the size of stored results.
 */
export function countFlowUsage({ usage }: State, { quotaOwner }: Flow<Queue>, jobs: number, bytes: number): void {
  if (quotaOwner === '') return
  usage.queuedMessages.add(quotaOwner, jobs)
  usage.diskBytes.add(quotaOwner, bytes)
}
