/** Builds the command that deletes a stream, after the checks that the state machine does not make. */
import { MeshError } from '../../../../wire/errors.ts'
import type { ControlCommand } from '../../../../wire/frames/control.ts'
import { VALUE_STORE } from '../../../../wire/model/names.ts'
import { endsOf, messageCount } from '../../../../wire/model/stream.ts'
import type { AdapterHost } from '../../shared/adapter.ts'
import { VALUE_STORE_IS_RESERVED } from '../../shared/names.ts'

type Services = Pick<AdapterHost, 'auditOf' | 'cluster' | 'viewOf'>

export interface Conditions {
  readonly ifEmpty: boolean
  readonly ifUnused: boolean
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
