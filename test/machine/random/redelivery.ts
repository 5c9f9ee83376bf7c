/** Frames that take, release and settle the same few messages again and again, which other random frames rarely do. */
import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { Model } from '../model/model.ts'
import { laterOfKey } from '../model/round-robin.ts'
import { isOpen, type ModelMessage, NO_SESSION } from '../model/state.ts'
import type { Draw } from './draws.ts'

const DEAD = 'taken-dead'
const ARCHIVE = 'taken-archive'

export function redeliveryFrame(draw: Draw) {
  const { random, model } = draw
  const rare = random.chance(0.3) ? (withdrawalFromArchive(draw) ?? releaseFromBatch(draw)) : undefined
  if (rare !== undefined) return { kind: 'control', command: rare } as const
  const queue = random.oneOf('ordered', 'ordered', 'unordered', 'unordered', DEAD)
  const known = model.queueNamed(queue)
  const isShort = known !== undefined && model.messages.filter((each) => each.queue === known).length < 3
  if (!isShort || queue === DEAD) return { kind: 'control', command: commandFor(draw, queue) } as const
  const attributes = [0, 1, 2].map(() => ({
    ...random.oneOf({ key: 'k' }, { key: 'k' }, { key: 'k' }, { key: 'l' }, {}),
    ...random.maybe(0.15, { priority: 7 }, { ttlMs: 100 }),
  }))
  return { kind: 'publish' as const, topics: attributes.map(() => `#${queue}`), attributes }
}

/** A late ack of a message that has become a dead letter for the stream, if there is such a message. */
function withdrawalFromArchive({ random, model }: Draw): ControlCommand | undefined {
  return settlementOf(model, random.pick([...(model.streamNamed(ARCHIVE)?.sources ?? [])]), 'ackLate')
}

/** The release of a message while later ones of its key stay in flight in the same batch, if there is such a batch. */
function releaseFromBatch({ random, model }: Draw): ControlCommand | undefined {
  const batched = model
    .openOfSession(NO_SESSION)
    .filter(({ key, state }) => key && state.consumer.sqsReceive?.batchesKeys)
  const followed = batched.filter((each) => laterOfKey(model, each).some(isOpen))
  return settlementOf(model, random.maybe(0.5, ...followed.slice(0, 1)), 'release')
}

/** Settles the message with its latest receipt. */
function settlementOf(
  model: Model,
  message: ModelMessage | undefined,
  action: 'ackLate' | 'release',
): ControlCommand | undefined {
  const receipt = message && model.receipts.findLast((each) => model.named.get(each.message) === message)
  return receipt && { type: 'settleDetached', queue: message.queue.name, settlements: [{ ...receipt, action }] }
}

function commandFor({ random, model }: Draw, queue: string): ControlCommand {
  const [known, isOrdered] = [model.queueNamed(queue), queue !== 'unordered']
  if (model.queueNamed(DEAD) === undefined) return { type: 'declareQueue', queue: DEAD }
  const hasArchive = model.streamNamed(ARCHIVE) !== undefined
  if (!hasArchive && random.chance(0.2)) return { type: 'declareStream', stream: ARCHIVE, retention: {} }
  // A queue mostly keeps its first target until that has a dead letter.
  if (hasArchive && known !== undefined && queue !== DEAD && random.chance(known.deadLettered > 0 ? 0.12 : 0.03)) {
    const deadLetter = known.settings.deadLetter === DEAD ? ARCHIVE : DEAD
    return { type: 'configureQueue', queue, settings: { deadLetter } }
  }
  if (known === undefined) {
    const settings = {
      deadLetter: hasArchive && random.chance(0.5) ? ARCHIVE : DEAD,
      maxAttempts: isOrdered ? random.oneOf(1, 2, 3) : random.oneOf(4, 6),
      retry: { initialMs: random.oneOf(0, 0, 0, 10) },
      ...(random.chance(0.5) && { perKey: { concurrency: isOrdered ? random.oneOf(1, 1, 2) : 1000 } }),
    }
    return { type: 'configureQueue', queue, settings }
  }
  const receipts = model.receipts.filter((each) => each.queue === known.id).slice(-6)
  if (receipts.length > 0 && random.chance(0.5)) {
    const settlements = receipts
      .filter(() => random.chance(0.4))
      .map((receipt) => {
        const action =
          random.maybe(0.3, ...(['extend', 'extend', 'ackLate', 'return'] as const)) ?? ('release' as const)
        return { ...receipt, action, ms: 30, late: random.chance(0.7) }
      })
    return { type: 'settleDetached', queue, settlements }
  }
  if (queue === DEAD && random.chance(0.1)) return { type: 'redrive', queue }
  if (queue === DEAD && random.chance(0.1)) return { type: 'move', queue, to: random.oneOf('ordered', 'unordered') }
  const options = {
    queue,
    max: random.oneOf(1, 2, 3),
    waitMs: random.oneOf(0, 30),
    visibilityTimeoutMs: random.oneOf(10, 60),
  }
  if (random.chance(isOrdered ? 0.1 : 0.2)) return { type: 'receive', ...options }
  return { type: 'take', ...options, batchesKeys: isOrdered && random.chance(0.95) }
}
