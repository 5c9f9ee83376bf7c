/**
 * A Kafka record batch (wire/frames/batch.ts) or a Redis pipeline (wire/frames/pipeline.ts) that waits for its outcome.
 * Only protocol adapters send them.
 */
import type { MeshError } from '../../wire/errors.ts'
import type { PublishFrameBuilder } from '../../wire/frames/publish.ts'
import { PendingCall, type Result } from './pending-items.ts'
import type { Outgoing } from './sequencer.ts'

/**
 * The offset of a Kafka batch's first record, and the time when the batch was stored. A batch that a producer has sent
 * twice gets the result of its first copy.
 */
export interface BatchAck {
  readonly offset: number
  readonly wallMs: number
}

/**
 * The sequencer needs one pending item for each message of a frame. This placeholder stands for every message of a
 * batch but the first, whose item alone reports the batch's outcome.
 */
const FOLLOWER = {
  command: undefined,
  topic: '',
  message: undefined,
  attributes: undefined,
  bufferUsage: 0,
  deadlineMs: Number.POSITIVE_INFINITY,
  isOver: true,
  ordinal: 0,
  complete() {},
  fail() {},
}

export class PendingBatch extends PendingCall<BatchAck> implements Outgoing {
  /** Holds the messages until they are sent. Undefined once the frame has been built. */
  builder: PublishFrameBuilder | undefined
  readonly parts: readonly Outgoing[]
  /** What error messages call this batch. */
  readonly kind: 'batch' | 'pipeline'

  constructor(builder: PublishFrameBuilder, deadlineMs: number, kind: PendingBatch['kind']) {
    super(builder.length, deadlineMs)
    this.kind = kind
    this.builder = builder
    this.parts = new Array<Outgoing>(builder.count).fill(FOLLOWER).fill(this, 0, 1)
  }

  complete(_sequence: number, error: MeshError | undefined, result: Result | undefined): void {
    if (error !== undefined) this.fail(error)
    else this.succeed({ offset: result?.firstOffset as number, wallMs: result?.wallMs as number })
  }
}
