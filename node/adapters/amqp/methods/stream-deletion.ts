/** Builds the command that deletes a stream. */
import type { ControlCommand } from '../../../../wire/frames/control.ts'
import { endsOf, messageCount } from '../../../../wire/model/stream.ts'
import type { SessionView } from '../../shared/session-view.ts'

/** With `ifEmpty`, the adapter checks a compacted stream for live keys, since the state machine cannot count them. */
export async function streamDeletion(view: SessionView, stream: string, ifEmpty: boolean): Promise<ControlCommand> {
  const command = { type: 'deleteStream', stream, ifEmpty } as const
  const info = ifEmpty ? await view.countedStream(stream) : undefined
  if (!info?.isCompacted || messageCount(info.partitions) > 0) return command
  return { ...command, emptyAt: [info.identity, info.partitions.reduce((sum, each) => sum + endsOf(each).stable, 0)] }
}
