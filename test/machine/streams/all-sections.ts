/**
 * Adds to the state of a random log a stream with a registered reader and a waiting dead letter, and one that has
 * outgrown its retention and has a group with unmatched messages. It also adds a scheduled message, which few logs leave,
 * a message that counts toward a quota, a customer's key, a flow, a stream that is no longer compacted, and a bucket with a pending deletion.
 */
import { Section } from '../../../node/machine/checkpoint/format/section.ts'
import { generateId } from '../../../node/machine/entry/entry.ts'
import type { CleanerStep } from '../../../node/machine/index.ts'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { flatTree } from '../flows/frames.ts'
import { opening } from '../kafka/producers/client.ts'
import { type Restart, restart } from '../random/restarts.ts'
import { bytesOf } from '../support/checkpoints.ts'
import { encodeFrame, entryOf, type TestFrame } from '../support/frames.ts'

export const SHARING_SECTIONS = [
  Section.protocolDefaults,
  Section.streamReaders,
  Section.streamDeadLetters,
  Section.unmatchedUnread,
  Section.retentionGrace,
  Section.partitionUsage,
  Section.partitionWriters,
  Section.bucket,
  Section.objectDeletions,
  Section.releasedSegments,
  Section.gapBlocks,
  Section.blocked,
  Section.flows,
  Section.virtualHostMetadata,
  Section.customerKeys,
]

const commands: ControlCommand[] = [
  { type: 'setBucket', url: 's3://bucket' },
  { type: 'declareStream', stream: 'archive', retention: {} },
  { type: 'addStreamReader', stream: 'archive', reader: 1, name: 'r' },
  { type: 'configureQueue', queue: 'archived', settings: { ttlMs: 0, deadLetter: 'archive' } },
  {
    type: 'declareStream',
    stream: 'outgrown',
    retention: {},
    bind: ['outgrown'],
    defaults: { protocol: 'redis', names: ['ageMs', 'count'] },
  },
  { type: 'declareGroup', stream: 'outgrown', queue: 'outgrown.g', match: ['other'] },
  { type: 'setUser', user: 'payer', rights: { publish: ['#'] }, quotas: { diskBytes: 1000 } },
  { type: 'declareStream', stream: 'charged', retention: {}, bind: ['charged'] },
  { type: 'declareStream', stream: 'charged.keys', retention: {}, bind: ['charged'], compacted: true },
  { type: 'declareStream', stream: 'cleaned', retention: {}, bind: ['charged'], compacted: true },
  { type: 'setUser', user: 'buyer', rights: { write: ['later', 'own.{{sub}}'] } },
  { type: 'addVirtualHost', virtualHost: 'described', metadata: { description: 'd' } },
]

export function withSharing(checkpoint: Restart): Restart {
  if (checkpoint.version < 6) return checkpoint
  const { machine } = restart(checkpoint.chunks)
  const index = machine.appliedIndex + 1
  const stamp = { session: generateId(index, 0), epoch: generateId(index, 0), seen: 0 }
  const frames: TestFrame[] = [
    opening(9),
    ...commands.map((command, i) => ({ kind: 'control' as const, ...stamp, sequence: i + 1, command })),
    { kind: 'publish', ...stamp, sequence: commands.length + 1, topics: ['#archived', 'outgrown', 'outgrown'] },
    {
      kind: 'control',
      ...stamp,
      sequence: commands.length + 4,
      command: { type: 'declareStream', stream: 'outgrown', retention: { ageMs: 1, count: 1 } },
    },
    { kind: 'control', ...stamp, sequence: commands.length + 5, command: { type: 'declareQueue', queue: 'later' } },
    {
      kind: 'publish',
      ...stamp,
      sequence: commands.length + 6,
      topics: ['#later'],
      attributes: [{ deliverAtMs: machine.wallMs + 86_400_000 }],
    },
    { kind: 'node', command: { type: 'folderChosen', folder: 'f' } },
    { kind: 'node', command: { type: 'offloaded', bucket: 'bucket', key: 'f/1-0-0-0.seg.a', pages: 1, bytes: 9 } },
  ]
  const flowSession = generateId(index, frames.length)
  frames.push(opening(12), {
    kind: 'publish',
    session: flowSession,
    epoch: flowSession,
    seen: 0,
    sequence: 1,
    topics: ['#later', '#later'],
    flow: flatTree(2),
  })
  if (checkpoint.version >= 11) {
    const buyer = generateId(index, frames.length)
    const order = { sequence: 1, topics: ['#later'], attributes: { key: 'ann' } }
    frames.push(opening(13, 'buyer sub=ann'), { kind: 'publish', session: buyer, epoch: buyer, seen: 0, ...order })
  }
  const payer = generateId(index, frames.length)
  frames.push(opening(10, 'payer'), {
    kind: 'publish',
    session: payer,
    epoch: payer,
    seen: 0,
    sequence: 1,
    topics: ['charged'],
  })
  machine.apply(
    index,
    1,
    entryOf(
      // The times of real nodes are fractions.
      machine.timeMs + 0.5,
      frames.map((frame) => encodeFrame(frame)),
    ),
  )
  const apply = (frame: TestFrame) =>
    machine.apply(machine.appliedIndex + 1, 1, entryOf(machine.timeMs, [encodeFrame(frame)]))
  const view = machine.streams.cleaning('cleaned', 0)
  if (view !== undefined) {
    const target = { stream: 'cleaned', streamId: view.stream.id, partition: 0, nextRevision: 0 }
    const clean = (step: CleanerStep) =>
      apply({ kind: 'node', command: { ...step, ...target, revision: view.cleaning.revision } })
    clean({ type: 'closeSegment', end: 1 })
    const sources = view.partition.segments.map(({ name }) => name)
    const size = { recordBytes: 62, bytes: 0, expansionBytes: 0, messages: 0 }
    clean({ type: 'rewriteSegments', sources, removals: [''], first: 0, completeFrom: 0, ...size })
    const command = {
      type: 'configureStream',
      stream: 'cleaned',
      retention: {},
      compacted: false,
      config: '',
      formerConfig: '',
    } as const
    apply({ kind: 'control', ...stamp, sequence: commands.length + 7, command })
    clean({ type: 'indexGaps', first: 0, lengths: [1] })
  }
  const { machine: _, ...read } = restart(bytesOf(machine.checkpoint()))
  return read
}

/**
 * Adds the stream `cold` with two objects in the bucket of `withSharing`, and trims one. Its segment stays released only
 * until the next entry, so `overload` deletes the stream.
 */
export function withReleasedSegment(checkpoint: Restart): Restart {
  if (checkpoint.version < 6) return checkpoint
  const { machine } = restart(checkpoint.chunks)
  const apply = (...frames: TestFrame[]) =>
    machine.apply(
      machine.appliedIndex + 1,
      1,
      entryOf(
        machine.timeMs,
        frames.map((frame) => encodeFrame(frame)),
      ),
    )
  apply(opening(11))
  const [session, stream] = [generateId(machine.appliedIndex, 0), 'cold']
  const stamp = { session, epoch: session, seen: 0 }
  const command = { type: 'declareStream', stream, retention: {}, segmentBytes: 16_384, offload: true } as const
  apply({ kind: 'control', ...stamp, sequence: 1, command })
  for (const sequence of [2, 3])
    apply({ kind: 'publish', ...stamp, sequence, topics: [stream], sizes: [17_000], attributes: { stream } })
  for (const { name, pages } of [...machine.bucket.unoffloaded()].map(({ segment }) => segment))
    apply({ kind: 'node', command: { type: 'offloaded', bucket: 'bucket', key: `f/${name}.a`, pages, bytes: 9 } })
  const last: ControlCommand[] = [
    // Few random logs get this far, so the rare rows of later versions are added too. Earlier versions reject them.
    { type: 'recordBackup' },
    { type: 'protect', pattern: 'never-used' },
    { type: 'setUser', user: 'trusting', rights: { admin: true }, trust: { 'corp:sub=ann': true } },
    { type: 'setRetention', stream, retention: { count: 1 } },
  ]
  apply(...last.map((command, i): TestFrame => ({ kind: 'control', ...stamp, sequence: 4 + i, command })))
  if (machine.version >= 10) machine.inspect(({ senders }) => senders.add(session, 'trusting sub=ann'))
  if (machine.version >= 11)
    machine.inspect(({ usage }) => usage.allowances.set('trusting sub=ann', { queues: { amount: 2, limit: 3 } }))
  const { machine: _, ...read } = restart(bytesOf(machine.checkpoint()))
  return read
}
