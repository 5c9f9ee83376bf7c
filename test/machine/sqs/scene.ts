/** A scene with the queue `q`, and short forms of the commands about detached deliveries. */
import type { Effect } from '../../../node/machine/index.ts'
import type { DetachedAction, DetachedCommand, Receipt, ReceivedRow } from '../../../wire/model/detached.ts'
import type { FixedSettings, SettingChanges } from '../../../wire/model/queue-settings.ts'
import { scene } from '../support/scene.ts'
import { codeOf, resultOf, type World } from '../support/world.ts'

type SqsReceiveCommand = Extract<DetachedCommand, { type: 'take' }>

export const TIMEOUT_MS = 5000

export function sqsReceiveCommand(options: Partial<SqsReceiveCommand> = {}): SqsReceiveCommand {
  return { type: 'take', queue: 'q', max: 10, waitMs: 0, visibilityTimeoutMs: TIMEOUT_MS, ...options }
}

export function settleCommand(action: DetachedAction, receipts: readonly Receipt[], ms = 0, queue = 'q') {
  return { type: 'settleDetached', queue, settlements: receipts.map((each) => ({ ...each, action, ms })) } as const
}

export function receiptsOf(effects: readonly Effect[]): ReceivedRow[] {
  return effects.flatMap((effect) => (effect.type === 'received' ? (effect.taken ?? []) : []))
}

/** The numbers of the messages in their publish frames. */
export function numbersOf(receipts: readonly Receipt[]): number[] {
  return receipts.map(({ message }) => message.position)
}

/** By default the machine is restored from a checkpoint after every entry. */
export function sqsScene(settings: FixedSettings & SettingChanges = {}, given?: World, version?: number) {
  const made = scene(given, version)
  const { world, client } = made
  made.configure('q', settings)
  return {
    ...made,
    sqsReceive: (options: Partial<SqsReceiveCommand> = {}) => receiptsOf(client.control(sqsReceiveCommand(options))),
    /** Returns the problems by the indexes of their receipts, or the code of a rejection. */
    settle(...args: Parameters<typeof settleCommand>) {
      const effects = client.control(settleCommand(...args))
      if (codeOf(effects) !== 'ok') return codeOf(effects)
      return effects.some((each) => each.type === 'outcome' && each.outcome.result) ? resultOf(effects) : {}
    },
    counts(queue = 'q') {
      const { ready, unsettled, delayed } = world.machine.queues.stats(queue)!
      return { ready, unsettled, ...(delayed > 0 && { delayed }) }
    },
  }
}
