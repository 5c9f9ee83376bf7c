/**
 * A client that adds flows to the queues of a random log, and works on their jobs. The invariants judge the result.
 * test/machine/flows/model.test.ts compares flows with their reference model.
 */

import type { Queue, Session, State } from '../../../node/machine/state/state.ts'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { ReportKind } from '../../../wire/frames/job-reports.ts'
import { type SettleItem, SettleOutcome } from '../../../wire/frames/settle.ts'
import { opening } from '../kafka/producers/client.ts'
import type { MoreFrames } from '../redis/mixed-log.ts'
import type { TestFrame } from '../support/frames.ts'
import type { Chooser } from './draws.ts'
import { drawAttributes } from './settings.ts'

export function randomFlows(random: Chooser): MoreFrames {
  let id = 0
  let nonce = 1_000_000
  return (machine, nextId) =>
    machine.inspect((state): TestFrame[] => {
      const session = state.sessions.get(id)
      if (session === undefined || machine.sessions.get(id)!.attachment === undefined) {
        id = nextId
        return [opening(nonce++, state.users.get('flows') && 'flows')]
      }
      const stamp = { session: id, epoch: id, seen: session.lastSequence, sequence: session.lastSequence + 1 }
      const queues = [...state.queues.values()].filter(
        ({ group, owner }) => (group ?? owner) === undefined || random.chance(0.02),
      )
      const settle = { kind: 'settle', ...stamp, tag: 1, items: drawSettles(random, session) } as const
      if (settle.items.length > 0 && queues.length > 0 && random.chance(0.2)) {
        // As in the SDK, the results go ahead of the transaction that settles their jobs.
        const items = settle.items.map((item) => ({ ...item, count: 1, outcome: SettleOutcome.reported }))
        const acks = items.map(({ consumer, firstDelivery }) => ({ consumer, delivery: firstDelivery }))
        return [
          { ...settle, items },
          { kind: 'publish', ...stamp, topics: [`#${random.pick(queues).name}`], acks },
        ]
      }
      const next: TestFrame =
        random.chance(0.25) && queues.length > 0
          ? { kind: 'publish', ...stamp, ...drawFlow(random, queues, state) }
          : { kind: 'control', ...stamp, command: drawCommand(random, state, session, queues) }
      return settle.items.length > 0 ? [settle, next] : [next]
    })
}

function drawFlow(random: Chooser, queues: readonly Queue[], { clockMs, rules }: State) {
  const depths = [0]
  while (random.chance(0.75)) depths.push(random.maybe(0.01, 0, 40) ?? 1 + random.below(depths.at(-1)! + 1))
  const attributes = depths.map((depth, i) => {
    const drawn = random.chance(0.5) ? drawAttributes(random, clockMs) : {}
    if (random.chance(0.02)) return drawn
    const isParent = (depths[i + 1] ?? 0) > depth
    return {
      ...drawn,
      ...(i > 0 && { dedupId: undefined }),
      ...(i === 0 &&
        rules.hasJobIds &&
        random.maybe(0.3, { dedupId: random.oneOf('i', 'j'), dedupMode: random.oneOf(1, 1, 1, 2) })),
      ...(isParent && { delayMs: undefined, deliverAtMs: undefined }),
    }
  })
  return {
    flow: depths.map((depth) => ({ depth, continues: random.chance(0.4) })),
    topics: depths.map(() => random.maybe(0.01, 'x.y', '#s', '#none') ?? `#${random.pick(queues).name}`),
    attributes,
  }
}

function drawSettles(random: Chooser, { consumers }: Session): SettleItem[] {
  return [...consumers.values()]
    .filter(({ open }) => open.size > 0 && random.chance(0.7))
    .map(({ id, open }) => ({
      consumer: id,
      firstDelivery: open.deliveryAt(open.startRow),
      count: random.oneOf(1, 1, 3),
      outcome: SettleOutcome[random.oneOf('accepted', 'accepted', 'accepted', 'rejected', 'failed', 'released')],
      ms: random.oneOf(0, 30),
      ...(random.chance(0.5) && { error: 'declined' }),
      report: {
        kind: ReportKind.value,
        session: 1,
        sequence: 1,
        value: new Uint8Array(random.oneOf(0, 3, 3, 50_000, 65_537)),
      },
    }))
}

function drawCommand(
  random: Chooser,
  { flows, users }: State,
  { user }: Session,
  queues: readonly Queue[],
): ControlCommand {
  if (users.get('flows') === undefined) {
    const rights = { read: random.oneOf(['#'], ['a', 'b.c', 'e']), write: ['#'], configure: ['#'] }
    return { type: 'setUser', user: 'flows', rights, quotas: { queuedMessages: 150, diskBytes: 20_000 } }
  }
  // The next session belongs to the user with the quota.
  if (user === '' && random.chance(0.05)) return { type: 'closeSession' }
  const job = random.pick([...flows.byId.values()].flatMap(({ jobs }) => jobs).filter(({ handle }) => handle))
  if (job === undefined) return { type: 'declareQueue', queue: 'a' }
  const [queue, messages] = [job.queue!.name, [job.handle!]]
  return (
    random.maybe<ControlCommand>(
      0.45,
      { type: 'removeMessages', queue, messages },
      { type: 'promoteMessages', queue, messages },
      { type: 'redrive', queue, ...(random.chance(0.5) && { perSecond: 10 }), continuesParents: random.chance(0.2) },
      { type: 'move', queue, to: random.pick(queues)?.name ?? queue },
      { type: 'take', queue, max: 4, waitMs: 0, visibilityTimeoutMs: 50 },
      { type: 'redriveMessages', queue, messages, ...(random.chance(0.2) && { continuesParents: true }) },
      { type: 'resumeFlow', queue, ...job.id },
      { type: 'redriveMessages', queue, messages, to: random.pick(queues)?.name ?? queue },
      {
        type: 'settleDetached',
        queue,
        settlements: [
          {
            queue: job.queue!.id,
            consumer: 1,
            delivery: 1,
            attempt: 1,
            message: job.handle!,
            action: random.oneOf('ackLate', 'extend'),
            late: true,
            ms: 50,
          },
        ],
      },
      { type: random.oneOf('purgeQueue', 'purgeQueue', 'deleteQueue'), queue },
    ) ?? { type: 'receive', queue, max: 4, waitMs: 0, visibilityTimeoutMs: 200 }
  )
}
