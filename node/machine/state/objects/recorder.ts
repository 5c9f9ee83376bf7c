/**
 * The port through which the journal learns what happens to messages while an entry is applied (ADR 98). A recorder is
 * no part of the state. It only listens, and must not throw.
 */
import type { PublishFrame } from '../../../../wire/frames/publish.ts'
import type { FlowOutcome } from '../../../../wire/model/flow.ts'
import type { ErrorLocation, MessageMetadata } from '../../backlog/message-metadata.ts'
import type { Consumer } from './consumer.ts'
import type { Queue } from './queue.ts'
import type { Route } from './route.ts'
import type { Session } from './session.ts'
import type { Stream } from './stream.ts'

/** A session, or a schedule that publishes. */
export type RecordedActor = Pick<Session, 'id' | 'name' | 'user' | 'protocol'>

/** Consecutive messages of one frame. */
export interface RecordedRange {
  readonly index: number
  readonly position: number
  readonly count: number
  readonly metadata?: MessageMetadata | undefined
}

/** How a delivery ends. An `unhandled` one has reached no handler, and is no attempt. */
export type DeliveryEnd =
  'acked' | 'rejected' | 'dropped' | 'failed' | 'released' | 'expired' | 'returned' | 'unhandled'

/** Why messages leave a queue. A `cancelled` job was removed with its flow's parent, by an earlier call. */
export type Departure = FlowOutcome | 'moved' | 'purged' | 'cancelled'

/** Why a Redis list is emptied, if that is no purge: its key has expired, or its elements have moved into memory. */
export type ClearingCause = 'expired' | 'moved'

/** `hasMore` means that the messages may enter further queues or streams later. */
export type RecordedRecipients = Pick<Route, 'queues' | 'streams'> & { readonly hasMore?: boolean }

export interface Recorder {
  /** The sender of the frame that is being applied. */
  actor: RecordedActor | undefined
  /** Comes before the events of each entry, with the machine's clocks as of that entry. */
  begin(index: number, data: Uint8Array, wallMs: number, timeMs: number): void
  end(): void
  /** A checkpoint has replaced the state, which is now that after the entry `index`. */
  restored(index: number, wallMs: number): void
  /**
   * The frame's messages from number `first` on, which have one destination, enter these queues and streams. A call for
   * a part of the previous call's messages is ignored.
   */
  published(frame: PublishFrame, first: number, count: number, position: number, recipients: RecordedRecipients): void
  /** The leader has written messages to the log again. They have a new position, and keep their ids. */
  relogged(range: RecordedRange, session: number, sequence: number): void
  /** Messages enter a queue other than by their publish. */
  arrived(queue: Queue, range: RecordedRange): void
  /** Messages enter a stream other than by their publish. */
  appended(stream: Stream, range: RecordedRange): void
  /** The deliveries in these rows end. With `acked` and `dropped`, their messages also leave the queue. */
  attempted(consumer: Consumer, firstRow: number, endRow: number, how: DeliveryEnd, error?: ErrorLocation): void
  left(queue: Queue, range: RecordedRange, why: Departure): void
  /** The queue is about to drop its ready messages, all that are not in flight, or all with itself. */
  cleared(queue: Queue, which: 'ready' | 'waiting' | 'queue', why?: ClearingCause): void
}
