/** Builds the command that deletes a stream. */
import { MeshError } from '../../../../wire/errors.ts'
import type { ControlCommand } from '../../../../wire/frames/control.ts'
import { VALUE_STORE } from '../../../../wire/model/names.ts'
import { endsOf, messageCount } from '../../../../wire/model/stream.ts'
import type { AdapterHost } from '../../shared/adapter.ts'
import { VALUE_STORE_IS_RESERVED } from '../../shared/names.ts'

/** With `ifEmpty`, the adapter checks a compacted stream for live keys, since the state machine cannot count them. */
export async function streamDeletion(
  { auditOf, viewOf }: Pick<AdapterHost, 'auditOf' | 'viewOf'>,
  session: number,
  stream: string,
  ifEmpty: boolean,
): Promise<ControlCommand> {
  if (stream === VALUE_STORE) {
    auditOf(session)?.rejected({ action: 'deleteStream', subject: stream, isRoutine: false }, 'Precondition')
    throw new MeshError('Precondition', VALUE_STORE_IS_RESERVED)
  }
  const command = { type: 'deleteStream', stream, ifEmpty } as const
  const info = ifEmpty ? await viewOf(session).countedStream(stream) : undefined
  if (!info?.isCompacted || messageCount(info.partitions) > 0) return command
  return { ...command, emptyAt: [info.identity, info.partitions.reduce((sum, each) => sum + endsOf(each).stable, 0)] }
}
