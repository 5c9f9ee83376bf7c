/** Builds the commands that delete a queue or a stream, after the checks that the state machine does not make. */
import { MeshError } from '../../../../wire/errors.ts'
import { featureVersions } from '../../../../wire/features.ts'
import type { ControlCommand } from '../../../../wire/frames/control.ts'
import { VALUE_STORE } from '../../../../wire/model/names.ts'
import { endsOf, messageCount } from '../../../../wire/model/stream.ts'
import type { AdapterHost } from '../../shared/adapter.ts'
import { VALUE_STORE_IS_RESERVED } from '../../shared/names.ts'

type Services = Pick<AdapterHost, 'auditOf' | 'cluster' | 'publicFacts' | 'viewOf'>

export interface Conditions {
  readonly ifEmpty: boolean
  readonly ifUnused: boolean
}

/** Until the upgrade is finalized, the state machine does not count a blocked Redis pop as a use. */
export function queueDeletion(
  { auditOf, publicFacts, viewOf }: Services,
  session: number,
  queue: string,
  { ifEmpty, ifUnused }: Conditions,
): ControlCommand {
  if (ifUnused && publicFacts.version < featureVersions.sharedUse && viewOf(session).hasBlockedPops(queue)) {
    auditOf(session)?.rejected({ action: 'deleteQueue', subject: queue }, 'Precondition')
    throw new MeshError('Precondition', `the queue '${queue}' is in use: a Redis client waits for its messages`)
  }
  return { type: 'deleteQueue', queue, ifEmpty, ifUnused }
}

/**
 * With `ifEmpty`, the adapter checks a compacted stream for live keys, since the state machine cannot count them. With
 * `ifUnused`, it asks for the readers that only their own nodes know.
 */
export async function streamDeletion(
  { auditOf, cluster, viewOf }: Services,
  session: number,
  stream: string,
  { ifEmpty, ifUnused }: Conditions,
): Promise<ControlCommand> {
  const refuse = (reason: string) => {
    auditOf(session)?.rejected({ action: 'deleteStream', subject: stream }, 'Precondition')
    return new MeshError('Precondition', reason)
  }
  if (stream === VALUE_STORE) throw refuse(VALUE_STORE_IS_RESERVED)
  if (ifUnused) await cluster.catchUp()
  const use = ifUnused ? await viewOf(session).useOfStream(stream) : undefined
  if (use !== undefined) throw refuse(`the stream '${stream}' is in use: ${use}`)
  const command = { type: 'deleteStream', stream, ifEmpty, ifUnused } as const
  const info = ifEmpty ? await viewOf(session).countedStream(stream) : undefined
  if (!info?.isCompacted || messageCount(info.partitions) > 0) return command
  return { ...command, emptyAt: [info.identity, info.partitions.reduce((sum, each) => sum + endsOf(each).stable, 0)] }
}
