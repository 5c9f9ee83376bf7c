/** Builds the command that deletes a stream. */
import type { ControlCommand } from '../../../../wire/frames/control.ts'
import { endsOf, messageCount } from '../../../../wire/model/stream.ts'
import type { SessionView } from '../../shared/session-view.ts'

/** A compacted stream is empty if all its keys are deleted. The state machine cannot know that, so the node counts. */
export async function streamDeletion(view: SessionView, stream: string, ifEmpty: boolean): Promise<ControlCommand> {
  const command = { type: 'deleteStream', stream, ifEmpty } as const
  const info = ifEmpty ? await view.countedStream(stream) : undefined
  if (!info?.isCompacted || messageCount(info.partitions) > 0) return command
  return { ...command, emptyAt: [info.identity, info.partitions.reduce((sum, each) => sum + endsOf(each).stable, 0)] }
}
