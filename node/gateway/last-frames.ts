/**
 * A page that is left writes its publishes, ends its session and disconnects at once. It will not send them again, so those
 * that wait for its quotas on rates are taken all the same, and count as its identity's debt.
 */
import { isInvariantError } from '../../raft/index.ts'
import { FrameKind, LOG_HEADER_BYTES } from '../../wire/frame.ts'
import { decode } from '../../wire/values/msgpack.ts'
import type { Throttle } from '../auth/rate-quotas.ts'

/** The debt is at most what the quotas allow in this many milliseconds, so that short sessions do not evade them. */
const DEBT_MS_MAX = 5_000

/** Handles the frames that have waited at a closed socket, if the last one ends the session. */
export function receiveLastFrames(
  frames: readonly Uint8Array[],
  session: { readonly throttle: Throttle; receive(frame: Uint8Array): void },
  costOf: (frame: Uint8Array) => Readonly<Parameters<Throttle['take']>>,
): void {
  try {
    const last = frames.at(-1)
    if (last?.[0] !== FrameKind.control || Object(decode(last.subarray(LOG_HEADER_BYTES))).type !== 'closeSession')
      return
    for (const frame of frames) {
      const [kind, messages, bytes] = costOf(frame)
      if (session.throttle.take(kind, messages, bytes) > DEBT_MS_MAX)
        return void session.throttle.take(kind, -messages, -bytes)
      session.receive(frame)
    }
  } catch (error) {
    // Nobody is left to hear of a malformed frame.
    if (isInvariantError(error)) throw error
  }
}
