/** Marks the messages with AMQP's properties that come from clients of other protocols, which could forge a `user_id`. */
import { viewOf } from '../../wire/frame.ts'
import { PublishFrame } from '../../wire/frames/publish.ts'
import { hasValidHeader, isPublishKind } from '../../wire/frames/publish-header.ts'
import type { ReplyItem } from '../../wire/frames/requests.ts'
import { markUnchecked, mayBeAmqp } from '../../wire/message/raw-message.ts'
import { Protocol } from '../../wire/model/protocol-defaults.ts'
import type { FrameSocket } from '../net/frame-socket.ts'

type Source = Pick<FrameSocket, 'protocol'>

/** Changes the log frame in place. The state machine rejects a frame that is malformed. */
export function withMarkedMessages({ protocol }: Source, frame: Uint8Array): Uint8Array {
  if (protocol === Protocol.amqp || !isPublishKind(frame[0])) return frame
  const view = viewOf(frame)
  if (!hasValidHeader(view, 0, frame.length)) return frame
  const messages = new PublishFrame(frame, view, 0)
  const { count } = messages
  if (messages.isStoredBatch || messages.offsetOf(0) > frame.length) return frame
  for (let i = messages.skipPlain(0, count); i < count; i++)
    if (mayBeAmqp(frame, messages.offsetOf(i))) markUnchecked(messages.message(i))
  return frame
}

export function withMarkedReplies({ protocol }: Source, items: readonly ReplyItem[]): readonly ReplyItem[] {
  if (protocol !== Protocol.amqp) for (const item of items) if (item[1] !== null && !item[2]) markUnchecked(item[1])
  return items
}
