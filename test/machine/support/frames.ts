/** Frames as plain objects for tests, and their encoding. */

import {
  type Backfill,
  type BackfilledMessages,
  encodeBackfillFrame,
} from '../../../node/machine/entry/backfill-frame.ts'
import { encodeFireFrame, type FiredMessage, type Firing } from '../../../node/machine/entry/fire-frame.ts'
import { encodeEntry, encodeNodeCommand, type NodeCommand } from '../../../node/machine/index.ts'
import { LOG_HEADER_BYTES, viewOf } from '../../../wire/frame.ts'
import type { BatchHeader } from '../../../wire/frames/batch.ts'
import { type ControlCommand, encodeControlFrame } from '../../../wire/frames/control.ts'
import type { HandlerError } from '../../../wire/frames/error-table.ts'
import type { JobShape } from '../../../wire/frames/flow.ts'
import { PublishFrameBuilder } from '../../../wire/frames/publish.ts'
import { publishHeader } from '../../../wire/frames/publish-header.ts'
import { refusePublishFrame } from '../../../wire/frames/refused-publish.ts'
import { encodeSettleFrame, type SettleItem } from '../../../wire/frames/settle.ts'
import type { DeliveryAck } from '../../../wire/frames/transaction-acks.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import { encodeProperties } from '../../../wire/message/message.ts'
import { encodeBytes } from '../../../wire/message/raw-message.ts'
import { toVersion5 } from './version-5.ts'

/** The session and epoch of a frame's sender. */
export interface Sender {
  readonly session: number
  readonly epoch: number
}

interface Published extends Sender {
  readonly sequence: number
  readonly seen: number
  readonly topics: readonly string[]
  /** The bytes of each message. */
  readonly sizes?: readonly number[]
  /** The messages come from the adapter of this protocol: `sizes` are those of their bodies. */
  readonly protocol?: string | undefined
  /** What all messages of the frame have, or a list with what each of them has. */
  readonly attributes?: MessageAttributes | readonly MessageAttributes[]
  /** Makes the frame a batch. */
  readonly batch?: BatchHeader
  /** Makes the frame a pipeline. */
  readonly pipeline?: Uint8Array
  /** Makes the frame a flow. */
  readonly flow?: readonly JobShape[]
}

/** A leader's proposal for a group. */
export interface FeedFrame {
  readonly kind: 'feed'
  readonly feed: Backfill
  readonly fed?: BackfilledMessages | undefined
  /** Some number of `feed` is no count. */
  readonly isMalformed?: boolean
}

export type TestFrame =
  /** With `acks` it is a transaction. */
  | ({ readonly kind: 'publish'; readonly acks?: readonly DeliveryAck[] | undefined } & Published)
  /** What a leader makes of a publish frame when the disks are full. */
  | ({ readonly kind: 'refused' } & Published)
  | ({
      readonly kind: 'control'
      readonly sequence: number
      readonly seen: number
      readonly command: ControlCommand
    } & Sender)
  | ({
      readonly kind: 'settle'
      readonly tag: number
      readonly seen: number
      readonly items: readonly SettleItem[]
    } & Sender)
  /** A leader's proposal for a schedule, whose generated id and revision stand for session and epoch. */
  | ({ readonly kind: 'fire'; readonly sequence: number; readonly message?: FiredMessage | undefined } & Sender &
      Pick<Firing, 'dueMs' | 'nextMs' | 'scheduledForMs' | 'isSkipped'>)
  | FeedFrame
  | { readonly kind: 'node'; readonly command: NodeCommand }

/** The errors of a settle frame or a transaction, in the order in which its table has them. */
export function errorsOf(items: readonly HandlerError[]): string[] {
  return [...new Set(items.flatMap(({ error }) => (error === undefined ? [] : [error])))]
}

/** What message number `i` of the frame has. */
export function attributesOf({ attributes = {} }: Pick<Published, 'attributes'>, i: number): MessageAttributes {
  return 'length' in attributes ? attributes[i]! : attributes
}

/** The same messages, each in a frame of its own. A transaction has no parts. */
export function partsOf(frame: TestFrame): TestFrame[] {
  if (frame.kind !== 'publish' || frame.acks !== undefined) return [frame]
  const { sequence, topics, sizes } = frame
  return topics.map((topic, i) => ({
    ...frame,
    sequence: sequence + i,
    topics: [topic],
    attributes: [attributesOf(frame, i)],
    ...(sizes && { sizes: [sizes[i]!] }),
  }))
}

export function messageOf({ sizes, protocol }: Published, i: number): Uint8Array {
  const bytes = sizes === undefined ? Uint8Array.of(0, 1) : new Uint8Array(sizes[i]!)
  if (protocol === undefined) return bytes
  return encodeBytes(encodeProperties({ [protocol]: new Uint8Array(50) }), bytes, (length) => new Uint8Array(length))
}

export function encodeFrame(frame: TestFrame, group = 0): Uint8Array {
  if (frame.kind === 'node') return encodeNodeCommand(group, frame.command)
  if (frame.kind === 'feed') return encodeBackfillFrame(group, frame.feed, frame.fed)
  if (frame.kind === 'fire') {
    return encodeFireFrame(
      group,
      { ...frame, id: frame.session, revision: frame.epoch, run: frame.sequence },
      frame.message,
    )
  }
  const { session, epoch, seen } = frame
  switch (frame.kind) {
    case 'publish':
    case 'refused': {
      const builder = new PublishFrameBuilder(
        frame.pipeline ??
          frame.batch ??
          (frame.flow && { flow: frame.flow }) ??
          (frame.kind === 'publish' ? frame.acks : undefined),
      )
      // The machine never looks into a stored batch, so the bytes of its first message can stand for it.
      if (frame.batch?.stored !== undefined) builder.add(frame.topics[0]!, messageOf(frame, 0))
      else
        for (const [i, topic] of frame.topics.entries()) builder.add(topic, messageOf(frame, i), attributesOf(frame, i))
      const published = builder.finish({ group, session, epoch, sequence: frame.sequence, seen })
      return frame.kind === 'publish' ? published : refusePublishFrame(published, 'DiskFull')
    }
    case 'control':
      return encodeControlFrame({ group, session, epoch, sequence: frame.sequence, seen }, frame.command)
    case 'settle':
      return encodeSettleFrame({ group, session, epoch, tag: frame.tag, seen }, frame.items)
  }
}

/**
 * Encodes a frame in one of the forms that may reach a machine of this version. Before version 6 that is the old form,
 * to which the gateway converts. From then on one `draw` in three gives the rarer form: the old one for a batch or a
 * pipeline, and an extended header for other frames with messages.
 */
export function encodeFrameFor(version: number, draw: number, frame: TestFrame): Uint8Array {
  const bytes = encodeFrame(frame)
  const isExtended = publishHeader.isExtended(viewOf(bytes), 0)
  if (version >= 6 && draw % 3 > 0) return bytes
  if (isExtended) return toVersion5(bytes) ?? bytes
  return version >= 6 && frame.kind === 'publish' ? withExtendedHeader(bytes) : bytes
}

/** Returns a frame with messages as a later release would write it if it had the attributes with the bits `moreBits`. */
export function withExtendedHeader(frame: Uint8Array, moreBits = 0): Uint8Array {
  const view = viewOf(frame)
  const rest = frame.subarray(publishHeader.topicsAt(view, 0))
  const extended = new Uint8Array(LOG_HEADER_BYTES + 4 + rest.length)
  extended.set(frame.subarray(0, LOG_HEADER_BYTES))
  extended.set(rest, LOG_HEADER_BYTES + 4)
  const to = viewOf(extended)
  to.setUint8(1, 2)
  to.setUint32(4, extended.length, true)
  to.setUint32(44, view.getUint32(44, true) & 0x801f_ffff, true)
  to.setUint32(LOG_HEADER_BYTES, publishHeader.attributeBits(view, 0) + moreBits, true)
  return extended
}

/** The wall clock of the tests runs a fixed time ahead of the machine's. */
export const WALL_AHEAD_MS = 1_700_000_000_000

export function entryOf(
  timeMs: number,
  frames: readonly Uint8Array[],
  clockMs = timeMs + WALL_AHEAD_MS,
  wallMs = timeMs + WALL_AHEAD_MS,
): Uint8Array {
  return encodeEntry({ timeMs, wallMs, clockMs }, frames)
}
