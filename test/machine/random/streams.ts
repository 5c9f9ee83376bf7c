/** Streams in random logs: the commands about them, and the streams that appends name. */
import type { AmqpDeclaration } from '../../../wire/model/queue-settings.ts'
import type { RetentionLimits } from '../../../wire/model/stream.ts'
import { mayBeEmpty, type StreamCommand } from '../model/streams.ts'
import { type Chooser, type Draw, PATTERNS, type Rows, withoutUndefined } from './draws.ts'

/** Some are names of queues too, or begin with the prefix of a virtual host. */
export const STREAMS = ['s', 's', 'b.s', 'b.s', 'z.s', 'd', 'f', 'no good']
const WRONG_RETENTIONS = [{ count: 0 }, { ageMs: 0.5 }, { bytes: -1 }, { size: 1 }] as RetentionLimits[]
const DECLARATIONS: AmqpDeclaration[] = [{}, { 'x-queue-type': 'stream', durable: true, 'x-max-length-bytes': 42 }]
const WRONG_DECLARATION = { nested: {} } as unknown as AmqpDeclaration

/** Mostly a stream that exists. */
export function streamOf({ random, model }: Pick<Draw, 'random' | 'model'>): string {
  return random.maybe(0.85, ...model.streams)?.name ?? random.pick(STREAMS)
}

export function drawRetention(random: Chooser): RetentionLimits {
  return withoutUndefined({
    ageMs: random.maybe(0.4, 30, 400, 1500),
    bytes: random.maybe(0.4, 1, 42, 200, 1500),
    count: random.maybe(0.4, 1, 3, 10),
  })
}

function drawAnyRetention(random: Chooser): RetentionLimits {
  return random.maybe(0.05, ...WRONG_RETENTIONS) ?? drawRetention(random)
}

export const streamRows: Rows<StreamCommand> = {
  declareStream: ({ random }) => ({
    stream: random.pick(STREAMS),
    retention: drawAnyRetention(random),
    amqp: random.maybe(0.02, WRONG_DECLARATION) ?? random.maybe(0.4, ...DECLARATIONS),
    ifAbsent: random.maybe(0.3, true, true, false),
    partitions: random.maybe(0.5, 1, 2, 2, 3, 3, 5, 0),
    segmentBytes: random.maybe(0.5, 16_384, 16_384, 20_000, 128 * 1024 * 1024, 16_383),
    bind: random.maybe(
      0.7,
      Array.from({ length: random.below(3) }, () => random.pick(PATTERNS)),
    ),
  }),
  setRetention: (draw) => ({ stream: streamOf(draw), retention: drawAnyRetention(draw.random) }),
  bindStream: (draw) => ({ stream: streamOf(draw), pattern: draw.random.pick(PATTERNS) }),
  unbindStream: (draw) => {
    const stream = streamOf(draw)
    const bound = draw.model.streamNamed(stream)?.patterns ?? []
    return { stream, pattern: draw.random.maybe(0.6, ...bound) ?? draw.random.pick(PATTERNS) }
  },
  deleteStream: (draw) => {
    const stream = streamOf(draw)
    const isKnown = !draw.model.streams.some(mayBeEmpty)
    return { stream, ifEmpty: draw.random.maybe(isKnown ? 0.4 : 0, true, true, false) }
  },
}
