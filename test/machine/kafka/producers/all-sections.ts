/** Adds to the state of a random log what fills all sections of a checkpoint that producers and KIP-848 need. */
import { Section } from '../../../../node/machine/checkpoint/format/section.ts'
import { generateId } from '../../../../node/machine/entry/entry.ts'
import { encodeNodeCommand } from '../../../../node/machine/index.ts'
import type { ControlCommand } from '../../../../wire/frames/control.ts'
import { type Restart, restart } from '../../random/restarts.ts'
import { bytesOf } from '../../support/checkpoints.ts'
import { encodeFrameFor, entryOf, type TestFrame } from '../../support/frames.ts'
import { heartbeatOf, subscribing } from '../groups/consumers.ts'
import { BOOT, opening } from './client.ts'

export const PRODUCER_SECTIONS = [
  ...[Section.transactionIds, Section.limits, Section.cleaning, Section.deleteHorizons],
  ...[Section.streamConfigs, Section.transactionSpans, Section.producerTimers],
  ...[Section.producers, Section.producerBatches, Section.transactionPartitions, Section.transactionGroups],
  ...[Section.transactionOffsets, Section.transactionRanges, Section.endpoints],
  ...[Section.subscribedStreams, Section.memberships, Section.subscriptionNames, Section.memberPartitions],
]

/** The checkpoint must be of version 5 or later. */
export function withProducers({ chunks }: Restart): Restart {
  const { machine } = restart(chunks)
  const index = machine.appliedIndex + 1
  const session = generateId(index, 0)
  const sender = { session, epoch: session, seen: 0 }
  const [stream, name, group] = ['produced', 'producer', 'readers']
  const named = { name, producer: generateId(index, 1), epoch: 0 }
  const offsets = [{ stream, partition: 0, offset: 0, metadata: '' }]
  const commands: ControlCommand[] = [
    { type: 'initProducer', name, timeoutMs: 60_000 },
    // The random log may have left these limits too low.
    ...(['queues', 'partitions', 'consumerGroups'] as const).map(
      (limit) => ({ type: 'setLimit', limit, value: 1_000 }) as const,
    ),
    { type: 'declareStream', stream, retention: {}, compacted: true },
    { type: 'declareStream', stream: 'copied', retention: {}, bind: [stream] },
    { type: 'addToTransaction', ...named, partitions: [stream, 'copied'].map((each) => [each, 0]), group },
    { type: 'commitInTransaction', ...named, group, member: '', generation: -1, offsets },
    heartbeatOf('member', 0, { group: 'assigned', subscription: subscribing(stream) }),
  ]
  const producer = { id: named.producer, epoch: 0, sequence: 0, isTransactional: true }
  const batch = { partition: 0, timestampMs: 5, producer }
  const frames: TestFrame[] = [
    opening(2),
    ...commands.map((command, i): TestFrame => ({ kind: 'control', ...sender, sequence: 1 + i, command })),
    {
      kind: 'publish',
      ...sender,
      sequence: 1 + commands.length,
      topics: [stream],
      batch: { ...batch, producer: undefined },
    },
    { kind: 'publish', ...sender, sequence: 2 + commands.length, topics: [stream], batch },
    { kind: 'publish', ...sender, sequence: 3 + commands.length, topics: ['copied'], batch },
    { kind: 'node', command: { type: 'advertise', protocol: 'kafka', address: 'h:1', ...BOOT } },
  ]
  const encoded = frames.map((frame) => encodeFrameFor(machine.version, index, frame))
  machine.apply(index, 1, entryOf(machine.timeMs, encoded))
  const target = {
    stream,
    streamId: machine.streams.metadata(stream)?.id ?? 0,
    partition: 0,
    revision: 0,
    nextRevision: 0,
  }
  const pass = [
    encodeNodeCommand(0, { type: 'closeSegment', end: 1, ...target }),
    encodeNodeCommand(0, {
      type: 'finishCleaning',
      end: 1,
      expiredTo: 0,
      tombstonesEnd: 1,
      ...target,
    }),
  ]
  machine.apply(index + 1, 1, entryOf(machine.timeMs, pass))
  const { machine: _, ...read } = restart(bytesOf(machine.checkpoint()))
  return read
}
