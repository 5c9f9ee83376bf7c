/**
 * Registers a consumer of a stream with the cluster. The cluster then rejects changes after which the consumer could
 * not resume, such as adding partitions.
 */

import type { RawClient } from '../../../../client/raw/index.ts'

/** Each connection numbers the stream consumers that it registers. This map has the last number of each connection. */
const lastNumbers = new WeakMap<object, number>()

export interface StreamRegistration {
  add(): Promise<void>
  remove(): void
}

/** A registration's number is unique within `connection`, since all channels of a connection share one session. */
export function streamRegistration(
  connection: object,
  raw: RawClient,
  stream: string,
  name: string,
): StreamRegistration {
  const reader = (lastNumbers.get(connection) ?? 0) + 1
  lastNumbers.set(connection, reader)
  /** `sent` means that the command is in flight or has failed, so the cluster may or may not have the registration. */
  let state: 'none' | 'sent' | 'added' = 'none'
  return {
    async add() {
      if (state === 'added') return
      state = 'sent'
      await raw.command({ type: 'addStreamReader', stream, reader, name })
      if (state === 'sent') state = 'added'
    },
    remove() {
      // A failure to unregister is ignored, since the registration also ends with the session.
      if (state !== 'none') raw.command({ type: 'removeStreamReader', reader }).catch(() => {})
      state = 'none'
    },
  }
}
