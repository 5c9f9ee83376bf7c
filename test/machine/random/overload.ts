/**
 * More work than one entry may do, on top of the state of a random log. Only then does a checkpoint have the sections
 * for unfinished work. The model knows no bound on work, so the machine is compared with one that restarts in the
 * middle of it.
 */

import { ASSIGNMENTS_PER_ENTRY_MAX } from '../../../node/machine/base/constants.ts'
import { generateId } from '../../../node/machine/entry/entry.ts'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { limits } from '../../../wire/limits.ts'
import { expectEqual } from '../../support/equal.ts'
import { pipelineFrame } from '../redis/client.ts'
import { bytesOf } from '../support/checkpoints.ts'
import { encodeFrame, entryOf, type TestFrame } from '../support/frames.ts'
import { REQUEUE } from './memory.ts'
import { SLOW_PATTERN, slowName } from './policies.ts'
import { type Restart, restart } from './restarts.ts'

const QUEUES = ['busy.1', 'busy.2']
const BOOT = { node: 'n3', bootId: 1 }
const CLIENT = {
  type: 'openSession',
  connection: 1,
  name: 'busy',
  leaseMs: 1000,
  detachGraceMs: 1000,
  ...BOOT,
} as const
const { prefetchMax, frameMessagesMax } = limits
/** The memory alarm does not lower this prefetch. */
const ALARM_WINDOW = 1_000
/** So many consumers take more messages than one entry may assign. */
const CONSUMERS = Math.floor(ASSIGNMENTS_PER_ENTRY_MAX / prefetchMax) + 1

/** Goes on from the checkpoint, which is of version 4 or later. Returns the checkpoint with the unfinished work. */
export function overload({ chunks }: Restart): Restart {
  const { machine } = restart(chunks)
  const { timeMs } = machine
  const entry = (frames: readonly TestFrame[]) =>
    entryOf(
      timeMs,
      frames.map((frame) => encodeFrame(frame)),
    )
  const apply = (...frames: TestFrame[]) => machine.apply(machine.appliedIndex + 1, 1, entry(frames))
  const nextId = (frame: number) => generateId(machine.appliedIndex + 1, frame)
  const session = nextId(0)
  const sender = { session, epoch: session, seen: 0 }
  let sequence = 1
  const control = (command: ControlCommand): TestFrame => ({
    kind: 'control',
    ...sender,
    sequence: sequence++,
    command,
  })
  const consume = (queue: string, prefetch: number) => {
    return Array.from({ length: Math.floor(ASSIGNMENTS_PER_ENTRY_MAX / prefetch) + 1 }, () =>
      control({ type: 'consume', queue, prefetch, visibilityTimeoutMs: 1000 }),
    )
  }

  apply({ kind: 'node', command: { ...CLIENT, nonce: 1 } })
  if (machine.version >= 7) {
    const alarm = (level: 'high' | 'none'): TestFrame => ({
      kind: 'node',
      command: { type: 'memoryMeasured', level, ...BOOT },
    })
    apply(alarm('high'), ...REQUEUE.map((each) => pipelineFrame({ ...sender, sequence: sequence++ }, [each])))
    apply(alarm('none'))
  }
  // A policy of the random log must not limit the busy queues.
  const forAllQueues = { type: 'setPolicy', definition: {}, ...(machine.version >= 10 && { amqpOnly: false }) } as const
  const unlimited = { ...forAllQueues, policy: 'busy', pattern: '^busy', priority: 9 }
  if (machine.version >= 6) apply(control(unlimited), control({ ...unlimited, operator: true }))
  for (const queue of QUEUES) {
    apply(control({ type: 'declareQueue', queue }))
    for (let left = ASSIGNMENTS_PER_ENTRY_MAX + 10; left > 0; left -= frameMessagesMax) {
      const topics = Array<string>(Math.min(left, frameMessagesMax)).fill(`#${queue}`)
      apply({ kind: 'publish', ...sender, sequence, topics })
      sequence += topics.length
    }
  }
  // The last entry cannot give all these queues their policy, so some stay pending.
  const slow = machine.version < 6 ? [] : [0, 1, 2, 3, 4].map((number) => `slow.${slowName(number)}`)
  const policy = { ...forAllQueues, virtualHost: 'slow', policy: 'p', pattern: SLOW_PATTERN }
  if (slow.length > 0) apply(control({ type: 'addVirtualHost', virtualHost: 'slow' }))
  for (const queue of slow) apply(control({ type: 'declareQueue', queue }))
  const [kept, ...cancelled] = Array.from({ length: CONSUMERS }, (_, i) => nextId(i))
  apply(...consume(QUEUES[0]!, prefetchMax))
  apply()
  // The first requeues use up the entry's budget. The others stay pending, with their lists `handedOver` and `held`.
  const cancels = cancelled.map((consumer) => control({ type: 'cancel', consumer, touched: [[2, 1]] }))
  const held = [{ consumer: kept!, runs: [[2, 3] as const] }]
  const failure = { consumer: kept!, firstDelivery: 2, count: 1, outcome: SettleOutcome.released, ms: 0 }
  sender.epoch = nextId(cancels.length)
  apply(
    ...cancels,
    { kind: 'node', command: { type: 'attach', nonce: 2, session, connection: 2, held, ...BOOT } },
    ...consume(QUEUES[1]!, ALARM_WINDOW),
    ...(slow.length > 0 ? [control({ type: 'deleteStream', stream: 'cold' }), control(policy)] : []),
    { kind: 'node', command: { type: 'memoryMeasured', level: 'high', ...BOOT } },
    { kind: 'settle', ...sender, tag: 1, items: [failure] },
  )

  const { machine: restarted, ...read } = restart(bytesOf(machine.checkpoint()))

  expectEqual(restarted.apply(machine.appliedIndex + 1, 1, entry([])), apply())
  expectEqual(restarted.stateHash(), machine.stateHash())
  return read
}
