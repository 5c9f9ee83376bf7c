/**
 * Estimates the extra disk space that a publish will need if several streams receive its messages. The log stores a
 * message once, but each stream later writes its own copy to a segment file. Only the copies after the first count.
 */
import { viewOf } from '../../../../wire/frame.ts'
import { readPublishFrame } from '../../../../wire/frames/publish.ts'
import { ROUTING_PER_ENTRY_MAX } from '../../base/constants.ts'
import { MESSAGE_HEADER_BYTES, RECORD_HEADER_BYTES } from '../../base/segment.ts'
import { route } from '../../routing/route.ts'
import type { State } from '../../state/state.ts'

/**
 * Estimates the segment bytes that a publish frame needs because several streams store its messages. The copy for the
 * first stream is left out, since it is about as large as the frame itself.
 */
export function extraCopyBytes(state: State, bytes: Uint8Array): number {
  const frame = state.streams.size > 1 ? readPublishFrame(bytes, viewOf(bytes), 0, bytes.length) : undefined
  if (frame === undefined) return 0
  /** The number of extra copies for each topic of the frame. */
  const copies: number[] = []
  let [sum, cost] = [0, 0]
  // Stop at the routing budget of one log entry, as applying the frame would. The remaining messages are sent again.
  for (let i = 0, end = 0; i < frame.count && cost <= ROUTING_PER_ENTRY_MAX; i = end) {
    const topic = frame.topicNumber(i)
    end = frame.rangeEnd(i)
    if (copies[topic] === undefined) {
      const routed = route(state, frame.topic(topic))
      const sealing = 'code' in routed ? [] : (routed.streams ?? []).filter(({ compacted }) => compacted === undefined)
      copies[topic] = Math.max(0, sealing.length - 1)
      cost += routed.cost ?? 0
    }
    const count = end - i
    const headers = MESSAGE_HEADER_BYTES * count + RECORD_HEADER_BYTES * (frame.isOrdered ? count : 1)
    sum += copies[topic]! * (frame.size(i, count) + headers)
  }
  return sum
}
