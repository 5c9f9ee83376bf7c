/** Streams in random logs: the commands about them, and the streams that appends name. */
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import { STREAM_DEFAULTS } from '../../../wire/model/protocol-defaults.ts'
import type { AmqpDeclaration } from '../../../wire/model/queue-settings.ts'
import { keyWriteOf, type RetentionLimits } from '../../../wire/model/stream.ts'
import { isStore, lastsOf } from '../model/stream-keys.ts'
import { mayBeEmpty, type StreamCommand } from '../model/streams.ts'
import { type Chooser, type Draw, PATTERNS, type Rows, withoutUndefined } from './draws.ts'

/** Some are names of queues or virtual hosts too, or begin with the prefix of a virtual host. */
export const STREAMS = ['s', 's', 'b.s', 'b.s', 'z.s', 'z', 'd', 'f', 'no good']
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

/** The model knows only of a count which keys are forgotten in the middle of an entry. */
function drawAnyRetention(random: Chooser, hasKeys: boolean): RetentionLimits {
  const wrong = random.maybe(0.05, ...WRONG_RETENTIONS)
  return wrong ?? (hasKeys ? withoutUndefined({ count: random.maybe(0.6, 1, 3, 10) }) : drawRetention(random))
}

/** The attributes of an append to this stream, if it keeps keys. The expected offset is mostly the right one. */
export function drawKeyWrite({ random, model }: Draw, name: string | undefined): MessageAttributes {
  const stream = model.streamNamed(name)
  if (stream === undefined || stream.maxKeys === 0) return {}
  const key = random.oneOf('k', 'k', 'l', 'm', 'n')
  const expected = random.oneOf(
    undefined,
    undefined,
    null,
    0,
    ...Array(3).fill(lastsOf(stream).get(key)?.offset ?? null),
  )
  const kind = random.maybe(isStore(stream) ? 0.4 : 0.02, 'delete' as const, 'update' as const) ?? 'set'
  return withoutUndefined({ key, keyWrite: keyWriteOf({ expected, kind }), ttlMs: random.maybe(0.3, 30, 400, 5000) })
}

export const streamRows: Rows<StreamCommand> = {
  declareStream: ({ random, model }) => {
    const stream = random.pick(STREAMS)
    const known = model.streamNamed(stream)
    const latest = random.maybe(known && isStore(known) ? 0.9 : 0.2, true, true, true, true, false)
    const keys = random.maybe(0.2, true, true, false)
    const hasKeys = latest === true || keys === true || (known?.maxKeys ?? 0) > 0
    return {
      stream,
      retention: latest && random.chance(0.9) ? {} : drawAnyRetention(random, hasKeys),
      amqp: random.maybe(0.02, WRONG_DECLARATION) ?? random.maybe(0.4, ...DECLARATIONS),
      defaults: random.maybe(0.5, {
        protocol: random.oneOf('amqp', 'kafka'),
        names: STREAM_DEFAULTS.filter(() => random.chance(0.7)),
      }),
      ifAbsent: random.maybe(0.3, true, true, false),
      mustBeNew: random.maybe(0.1, true, false),
      validateOnly: random.maybe(0.06, true, false),
      // Only the logs of producers (test/machine/kafka/producers/) have compacted or offloaded streams.
      compacted: random.maybe(0.1, false),
      offload: keys === false ? false : undefined,
      config: random.maybe(0.3, '', 'a=1'),
      partitions: random.maybe(hasKeys ? 0.1 : 0.5, 1, 2, 2, 3, 3, 5, 0),
      segmentBytes: random.maybe(0.5, 16_384, 16_384, 20_000, 128 * 1024 * 1024, 16_383),
      bind: random.maybe(
        0.7,
        Array.from({ length: random.below(3) }, () => random.maybe(0.2, stream) ?? random.pick(PATTERNS)),
      ),
      keys,
      latest,
      maxKeys: random.maybe(hasKeys ? 0.7 : 0.02, 1, 2, 3, 3, 0, 2_000_000),
      maxBytes: random.maybe(latest ? 0.6 : 0.02, 50, 200, 1100, 0),
    }
  },
  setRetention: (draw) => {
    const stream = streamOf(draw)
    return { stream, retention: drawAnyRetention(draw.random, (draw.model.streamNamed(stream)?.maxKeys ?? 0) > 0) }
  },
  addStreamReader: (draw) => ({ stream: streamOf(draw), reader: draw.random.oneOf(1, 2), name: 'r' }),
  bindStream: (draw) => ({ stream: streamOf(draw), pattern: draw.random.pick(PATTERNS) }),
  unbindStream: (draw) => {
    const stream = streamOf(draw)
    const bound = draw.model.streamNamed(stream)?.patterns ?? []
    return { stream, pattern: draw.random.maybe(0.6, ...bound) ?? draw.random.pick(PATTERNS) }
  },
  deleteStream: (draw) => {
    const stream = streamOf(draw)
    const isKnown = !draw.model.streams.some((stream) => mayBeEmpty(draw.model, stream))
    return {
      stream,
      ifEmpty: draw.random.maybe(isKnown ? 0.4 : 0, true, true, false),
      strict: draw.random.maybe(isKnown ? 0.4 : 0, true, true, false),
      ifUnused: draw.random.maybe(0.3, true, true, false),
      ifLatest: draw.random.maybe(0.3, true, false),
      // Only compacted streams heed this. These logs have none: test/streams/cleaning/random.test.ts deletes those.
      emptyAt: draw.random.maybe(0.2, ['1-0', 0] as const),
    }
  },
}
