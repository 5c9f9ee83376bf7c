/** The queues in a checkpoint, with their bindings, and the overrides and redrives of operators. */
import { deathReasons } from '../../../../wire/frames/deliver.ts'
import { restoreTtl } from '../../delivery/ttl.ts'
import { addTopicBinding, countSettings } from '../../lifecycle/queues.ts'
import { restorePolicy } from '../../state/dispatch-policy.ts'
import type { Override } from '../../state/overrides.ts'
import { Queue, queuedCopies, Redrive } from '../../state/state.ts'
import {
  computed,
  fieldsOf,
  flag,
  integer,
  joined,
  NEVER,
  oneOf,
  optionalById,
  queueById,
  real,
  settings,
  since,
  text,
  timer,
} from '../columns.ts'
import { addNew, ensure } from '../format/errors.ts'
import type { Restoration } from '../restore.ts'
import { flatMap, map } from '../snapshot-steps.ts'
import { type Sections, table } from '../table.ts'
import { keySections, restoreLimiter } from './keys.ts'

const queueColumns = fieldsOf<Queue>()(
  {
    name: text,
    settings: since(4, settings, {}),
    creator: since(5, text, ''),
    id: integer,
    durable: flag,
    // A deleted exclusive queue is stored without its owner, since that session may no longer be in the checkpoint.
    owner: computed(
      optionalById('session', ({ sessions }) => sessions),
      ({ owner, deleted }) => (deleted ? undefined : owner),
    ),
    deleted: flag,
    release: timer,
    published: integer,
    delivered: integer,
    settled: integer,
    redelivered: integer,
    deadLettered: since(4, integer, 0),
    expiry: since(4, timer, NEVER),
    overflow: since(4, timer, NEVER),
    isPaused: since(4, flag, false),
    resumption: since(4, timer, NEVER),
    throttle: since(4, timer, NEVER),
    isThrottled: computed(since(4, flag, false), ({ limiter }) => limiter?.isThrottled === true),
    /**
     * When the queue's rate limiter must be checked next, or infinity if there is no limiter. The limiter's recent
     * deliveries are in the section `bursts`.
     */
    checkMs: computed(since(4, real, NEVER), ({ limiter }) => limiter?.checkMs ?? NEVER),
    schedule: since(4, timer, NEVER),
    ttlSinceMs: since(5, real, NEVER),
    unsizedBytes: since(5, real, 0),
    unsizedCount: since(5, integer, 0),
    predatesUnorderedReceives: since(6, flag, false),
    deadLetterAuthor: since(7, text, ''),
    deletedSources: since(7, joined('\0'), []),
    usedBy: since(10, integer, 0),
    backlogMs: since(11, real, NEVER),
    backlogEnd: since(11, integer, 0),
  },
  [
    'bindings',
    'consumers',
    'receives',
    'sqsReceives',
    'backlog',
    'ring',
    'otherRings',
    'reserved',
    'active',
    'policy',
    'policies',
    'settingsWithPolicies',
    'limiter',
    'unsettled',
    'returning',
    'isDirty',
    'length',
    'deadLetterOf',
    'defaults',
    'group',
    'exclusiveConsumers',
    'results',
    'flowJobs',
    'jobIds',
    'failedDeliveries',
    'idleExpiry',
    'asKey',
    'pushedAt',
    'isTransient',
  ],
)

const redriveColumns = fieldsOf<Redrive>()(
  {
    origin: text,
    at: text,
    user: since(5, text, ''),
    stoppedAt: since(5, text, ''),
    id: integer,
    queue: queueById,
    to: optionalById('queue', ({ queues }) => queues),
    reason: oneOf([undefined, ...deathReasons], 'reason for a dead letter'),
    perSecond: integer,
    endIndex: integer,
    endNumber: integer,
    moved: integer,
    isDone: flag,
    next: timer,
    isMove: flag,
    max: real,
    isTargetDeleted: since(5, flag, false),
    mayStop: since(5, flag, false),
    inOrder: since(5, flag, false),
    isCancelled: since(6, flag, false),
    movesUnread: since(6, flag, false),
    continuesParents: since(7, flag, false),
    author: since(7, text, ''),
    isForbidden: since(7, flag, false),
  },
  [],
)

export const queueSections = {
  queues: table({
    columns: queueColumns,
    rows: ({ queues }) => queues,
    restore({ id, name, durable, owner, isThrottled, checkMs, ...row }, into) {
      const { release, expiry, overflow, resumption, throttle, schedule, ...fields } = row
      const { timers, clockTimers, queues } = into.state
      const queue = Object.assign(new Queue(id, name, durable, owner), fields)
      queue.limiter = restoreLimiter(into, queue, isThrottled, checkMs)
      timers.setNoLater(queue.release, release)
      timers.setNoLater(queue.expiry, expiry)
      timers.setNoLater(queue.overflow, overflow)
      timers.setNoLater(queue.resumption, resumption)
      timers.setNoLater(queue.throttle, throttle)
      clockTimers.setNoLater(queue.schedule, schedule)
      addNew(into.queues, id, queue)
      if (queue.deleted) return
      addNew(queues, name, queue)
      owner?.exclusiveQueues.add(queue)
    },
  }),
  bindings: table({
    columns: { pattern: text, queue: queueById },
    rows: ({ queues }) =>
      flatMap(queues, (queue) => map([...queue.bindings].sort(), (pattern) => ({ pattern, queue }))),
    restore({ pattern, queue }, { state }) {
      addTopicBinding(state, queue, pattern)
    },
  }),
  idleExpiry: table({
    columns: { queue: queueById, timer },
    rows: ({ queues }) =>
      map(queues, (queue) => (queue.idleExpiry.slot < 0 ? undefined : { queue, timer: queue.idleExpiry })),
    restore: ({ queue, timer }, { state }) => state.timers.setNoLater(queue.idleExpiry, timer),
  }),
  ...keySections,
  dirtyQueues: table({
    columns: { queue: queueById },
    rows: ({ state }) => map(state.dirtyQueues, (queue) => ({ queue })),
    restore({ queue }, { state }) {
      ensure(!queue.isDirty, 'a queue is listed as dirty twice')
      queue.isDirty = true
      state.dirtyQueues.push(queue)
    },
  }),
  priorityLevels: table({
    columns: { queue: queueById, priority: integer, turn: integer, lastTurn: integer },
    rows: ({ queues }) =>
      flatMap(queues, (queue) => {
        const { last, levels } = queue.backlog.turns
        return levels.map(({ priority, turn }) => ({ queue, priority, turn, lastTurn: last }))
      }),
    restore: ({ queue, priority, turn, lastTurn }) => queue.backlog.restoreTurn(priority, turn, lastTurn),
  }),
  overrides: table({
    columns: fieldsOf<Override>()({ pattern: text, settings, sparesExclusive: since(5, flag, false) }, []),
    rows: ({ state }) => state.overrides,
    restore: (override, { state }) => state.overrides.set(override),
  }),
  redrives: table({
    columns: redriveColumns,
    rows: ({ state }) => state.redrives.values(),
    restore({ next, ...fields }, { state }) {
      const redrive = Object.assign(new Redrive(fields), fields)
      state.timers.setNoLater(redrive.next, next)
      addNew(state.redrives, redrive.id, redrive)
    },
  }),
} satisfies Sections

/** The last step of restoring queues: rebuilds what follows from their settings, and checks the totals. */
export function finishQueues({ state, copies }: Restoration): void {
  for (const queue of state.queues.values()) {
    countSettings(state, queue, 1)
    restorePolicy(state, queue)
    restoreTtl(state, queue)
  }
  ensure(copies === queuedCopies(state), `${copies} messages are queued, not ${queuedCopies(state)}`)
}
