/** Builds the commands that delete a queue or a stream, after the checks that the state machine does not make. */
import { MeshError } from '../../../../wire/errors.ts'
import type { ControlCommand } from '../../../../wire/frames/control.ts'
import { VALUE_STORE } from '../../../../wire/model/names.ts'
import { endsOf, messageCount } from '../../../../wire/model/stream.ts'
import type { AdapterHost } from '../../shared/adapter.ts'
import { VALUE_STORE_IS_RESERVED } from '../../shared/names.ts'

type Services = Pick<AdapterHost, 'auditOf' | 'viewOf'>

export interface Conditions {
  readonly ifEmpty: boolean
  readonly ifUnused: boolean
}

/** With `ifUnused`, a blocked Redis pop counts as a consumer. */
export function queueDeletion(
  { auditOf, viewOf }: Services,
  session: number,
  queue: string,
  { ifEmpty, ifUnused }: Conditions,
): ControlCommand {
  if (ifUnused && viewOf(session).hasBlockedPops(queue)) {
    auditOf(session)?.rejected({ action: 'deleteQueue', subject: queue }, 'Precondition')
    throw new MeshError('Precondition', `the queue '${queue}' is in use: a Redis client waits for its messages`)
  }
  return { type: 'deleteQueue', queue, ifEmpty, ifUnused }
}

/**
 * With `ifEmpty`, the adapter checks a compacted stream for live keys, since the state machine cannot count them. As in
 * RabbitMQ, `ifUnused` ignores a stream's AMQP consumers.
 */
export async function streamDeletion(
  { auditOf, viewOf }: Services,
  session: number,
  stream: string,
  { ifEmpty, ifUnused }: Conditions,
): Promise<ControlCommand> {
  const refuse = (reason: string) => {
    auditOf(session)?.rejected({ action: 'deleteStream', subject: stream }, 'Precondition')
    return new MeshError('Precondition', reason)
  }
  if (stream === VALUE_STORE) throw refuse(VALUE_STORE_IS_RESERVED)
  if (ifUnused && (await viewOf(session).hasOtherReaders(stream)))
    throw refuse(`the stream '${stream}' is in use: it has groups or readers of Kafka, Redis or the SDK`)
  const command = { type: 'deleteStream', stream, ifEmpty } as const
  const info = ifEmpty ? await viewOf(session).countedStream(stream) : undefined
  if (!info?.isCompacted || messageCount(info.partitions) > 0) return command
  return { ...command, emptyAt: [info.identity, info.partitions.reduce((sum, each) => sum + endsOf(each).stable, 0)] }
}
