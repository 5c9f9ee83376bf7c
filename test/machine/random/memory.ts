/** Adds to the state of a random log what fills all sections of a checkpoint for the memory alarm. */
import { Section } from '../../../node/machine/checkpoint/format/section.ts'
import { generateId } from '../../../node/machine/entry/entry.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { opening } from '../kafka/producers/client.ts'
import { pipelineFrame } from '../redis/client.ts'
import { multi } from '../redis/resident/commands.ts'
import { bytesOf } from '../support/checkpoints.ts'
import { encodeFrameFor, entryOf, type TestFrame } from '../support/frames.ts'
import { type Restart, restart } from './restarts.ts'

export const MEMORY_SECTIONS = [Section.memoryLevels, Section.memoryAlarm, Section.failingQueues, Section.recentPops]

/** During an alarm, these transactions fill the section `requeuedBytes`. */
export const REQUEUE = [
  multi('SADD queues a'),
  { operations: [{ type: 'push', name: 'queue:a', end: 'right', count: 1 }] },
] as const

/** A checkpoint of a version before 7 stays as it is. */
export function withMemoryAlarm(given: Restart): Restart {
  if (given.version < 7) return given
  const { machine } = restart(given.chunks)
  const apply = (...frames: TestFrame[]) => {
    const index = machine.appliedIndex + 1
    const encoded = frames.map((frame) => encodeFrameFor(machine.version, index, frame))
    machine.apply(index, 1, entryOf(machine.timeMs, encoded))
  }
  const [session, consumer] = [0, 3].map((frame) => generateId(machine.appliedIndex + 1, frame)) as [number, number]
  const sender = (sequence: number) => ({ session, epoch: session, sequence, seen: 0 })
  const queue = 'failing'
  const opened = opening(4)
  const { node, bootId } = (opened as Extract<TestFrame, { kind: 'node' }>).command as { node: string; bootId: number }
  apply(
    opened,
    { kind: 'control', ...sender(1), command: { type: 'configureQueue', queue, settings: {} } },
    { kind: 'publish', ...sender(2), topics: [`#${queue}`] },
    { kind: 'control', ...sender(3), command: { type: 'consume', queue, prefetch: 1, visibilityTimeoutMs: 1000 } },
    { kind: 'node', command: { type: 'memoryMeasured', node, bootId, level: 'critical' } },
    ...REQUEUE.map((each, i) => pipelineFrame(sender(4 + i), [each])),
  )
  const item = { consumer, firstDelivery: 1, count: 1, outcome: SettleOutcome.released, ms: 0 }
  apply({ kind: 'settle', ...sender(0), tag: 1, items: [item] })
  const { machine: _, ...read } = restart(bytesOf(machine.checkpoint()))
  return read
}

/** Ends an alarm that the random log has left, so that further state can be added. */
export function withoutMemoryAlarm(given: Restart): Restart {
  if (!given.sections.has(Section.memoryAlarm)) return given
  const { machine } = restart(given.chunks)
  const index = machine.appliedIndex + 1
  const frames = [...machine.sessions.boots()].map(({ node, bootId }) =>
    encodeFrameFor(machine.version, index, {
      kind: 'node',
      command: { type: 'memoryMeasured', node, bootId, level: 'none' },
    }),
  )
  machine.apply(index, 1, entryOf(machine.timeMs, frames))
  const { machine: _, ...read } = restart(bytesOf(machine.checkpoint()))
  return read
}
