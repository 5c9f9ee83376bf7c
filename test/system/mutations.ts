/**
 * The mutations of the whole-system simulator: each removes one safeguard from the router, the gateway, the sessions,
 * the SDK, the machine or the storage. The simulator must detect every one of them.
 *
 * A worker applies a mutation while it loads the sources, and changes no file (test/simulation/worker.ts).
 */
import { type Mutation, mutate, type Patch } from '../simulation/mutation.ts'
import { customerMutations } from './customers/mutations.ts'
import { ignoreDialingMembers } from './empty-founders.ts'
import { pauseMutations } from './paused-workers/mutations.ts'
import { serviceMutations } from './services/mutations.ts'
import type { FaultKind } from './swarm.ts'
import { timelineMutations } from './timelines/mutations.ts'

type FaultRates = Readonly<Partial<Record<FaultKind, readonly [everyMs: number, lastsMs: number]>>>

/** Limits the runs to these faults, at a high rate. With all kinds, only one seed in hundreds detects the mutation. */
function under(rates: FaultRates): Patch {
  const faults = Object.entries(rates).map(([kind, [everyMs, lastsMs]]) => ({ kind, everyMs, lastsMs }))
  return [
    'test/system/swarm.ts',
    'drawFaults(random, faultKinds, { most: 4, leaderChance: 0.5, everyMs: [800, 2_000, 5_000] })',
    JSON.stringify(faults),
  ]
}

const router: readonly Mutation[] = [
  mutate('let go of a frame once it is sent', 'a gateway keeps frames until it sees them applied', [
    'node/replica/router.ts',
    '    frames.sequenced.push({ frame, last })\n',
    '',
  ]),
  mutate('forget node commands when the leader changes', 'node commands are held until they take effect', [
    'node/replica/router.ts',
    '    resend(false)\n',
    '    this.#commands.clear()\n',
  ]),
]

const sessions: readonly Mutation[] = [
  mutate('leave a session attached when its socket closes', 'a closed socket detaches its session (trap 38)', [
    'node/gateway/gateway.ts',
    '      if (this.#sessions.get(session) === client) this.#detach(effect.to, client.login.isRevoked, socket.wasSilent)\n',
    '',
  ]),
  mutate('keep what a session holds after it is gone', 'open deliveries return when the grace is over', [
    'node/machine/lifecycle/sessions.ts',
    '  state.timers.stop(session.grace)\n  returnAllBut(state, session, keptDeliveries(state, session), { isCrash: true })\n',
    '  state.timers.stop(session.grace)\n',
  ]),
  mutate('let a detached session live for ever', 'the lease of a detached session ends', [
    'node/machine/lifecycle/sessions.ts',
    '  state.timers.set(session.lease, sinceMs + session.leaseMs)\n',
    '',
  ]),
]

const sdk: readonly Mutation[] = [
  mutate('hold nothing over a reconnect', 'a hello lists what is still held, and the rest is dropped', [
    'client/session.ts',
    'if (ranges.length > 0) held.push({ consumer: incarnation, runs: ranges })',
    '',
  ]),
  mutate('send nothing again on a new attachment', 'what was sent and has no outcome is sent again', [
    'client/publish/sequencer.ts',
    '    this.#trim()\n    this.resendAll()\n',
    '    this.#trim()\n',
  ]),
  mutate('count on from what the cluster has applied', 'a sequence once sent is bound to its content (trap 48)', [
    'client/publish/sequencer.ts',
    '    this.#trim()\n    this.resendAll()\n',
    '    this.#trim()\n    this.#lastSequence = lastSequence\n    this.resendAll()\n',
  ]),
  mutate('call a publish without an outcome not applied', 'errors say whether it may have happened (trap 48)', [
    'client/publish/publisher.ts',
    "message}`, { outcome: 'unknown' })",
    "message}`, { outcome: 'not-applied' })",
  ]),
]

const machine: readonly Mutation[] = [
  mutate('forget the timers when leadership moves', 'timers live in the state, and each leader arms them (trap 33)', [
    'node/replica/replica.ts',
    '      this.proposer.begin(this.machine)\n      this.#watchTimers()\n',
    '      this.proposer.begin(this.machine)\n',
  ]),
  mutate('apply a repeated publish again', 'a repeat gets its old outcome (trap 35)', [
    'node/machine/apply/publish.ts',
    'const repeats = Math.min(expected - first, count)',
    'const repeats = Math.min(0, count)',
  ]),
  mutate('leave the second queue out now and then', 'a publish reaches all bound queues or none', [
    'node/machine/apply/publish.ts',
    '  const appended = appendRoute(state, session, topicRoute, topic, attributes)\n',
    '  const appended = { ...topicRoute, queues: topicRoute.queues.filter((_, i) => i !== 1 || context.index % 7 !== 0) }\n',
  ]),
  mutate(
    'make another dead letter of a rejection that is sent again',
    'a repeated settle finds nothing open (trap 40)',
    [
      'node/machine/lifecycle/settle-range.ts',
      '    if (!open.isOpen(row) || (',
      '    if ((item.outcome !== SettleOutcome.rejected && !open.isOpen(row)) || (',
    ],
    under({ breakPeers: [300, 100], isolateLeader: [800, 400] }),
    ['test/system/swarm.ts', 'rejectChance: random.pick([0, 0, 0.05]),', 'rejectChance: 0.3,'],
  ),
  mutate('hand out nothing while a redrive goes on', 'a redrive holds up no other queue', [
    'node/machine/delivery/dispatch.ts',
    '  if (queue.isPaused) return false\n',
    '  if (queue.isPaused || [...state.redrives.values()].some(({ isDone }) => !isDone)) return false\n',
  ]),
  mutate('decide at random', 'no randomness in apply (trap 31)', [
    'node/machine/state/consumer-ring.ts',
    'if (next !== undefined) setRing(queue, priority, next)',
    'if (next !== undefined) setRing(queue, priority, Math.random() < 0.5 ? next : next.previous)',
  ]),
  mutate('count outcomes that are forgotten', 'invariant 3 of the machine', [
    'node/machine/state/outcomes.ts',
    '    state.outcomes--\n',
    '',
  ]),
  mutate("let the wall clock drive the machine's time", 'no wall clock moves a timer (trap 31)', [
    'node/replica/proposer.ts',
    'return base.timeMs + (this.#options.clock.now() - base.sinceMs)',
    'return base.timeMs + Math.max(0, this.#options.wallNow() - 1_700_000_000_000 - 0 * base.sinceMs)',
  ]),
]

const storage: readonly Mutation[] = [
  mutate('jump to a later state and tell nobody', 'after an install the sessions here hear where they stand', [
    'node/replica/replica.ts',
    '    this.#node.gateway.resync(effects)\n    this.#node.requests.resync()\n',
    '',
  ]),
  mutate('restore no outcomes from a checkpoint', 'a repeat gets its old outcome (trap 35)', [
    'node/machine/checkpoint/sessions.ts',
    '        addNew(session.outcomes, outcome.sequence, outcome)\n',
    '',
  ]),
  mutate('restore sessions that have published nothing', 'a checkpoint holds how far each session came (trap 35)', [
    'node/machine/checkpoint/sessions.ts',
    'Object.assign(session, fields)',
    'Object.assign(session, fields, { lastSequence: 0 })',
  ]),
  mutate('compact without regard to what queues refer to', 'live bodies outlive the log (trap 43)', [
    'node/checkpointing/checkpointer.ts',
    '        live,\n',
    '        live: { has: () => false, size: 0, *[Symbol.iterator]() {} },\n',
  ]),
]

const members: readonly Mutation[] = [
  mutate(
    'take an emptied directory for the one that it was',
    'an empty disk under a known id does not vote (trap 19)',
    [
      'raft/base/membership.ts',
      'return one.id === other.id && one.incarnation === other.incarnation\n',
      'return one.id === other.id\n',
    ],
  ),
  mutate(
    'raise no doubt over what recovery has lost',
    'who may have forgotten counts for nothing (trap 22)',
    [
      'node/storage/open-storage.ts',
      '    if (!report.forgets) return\n',
      '    if (report.forgets || !report.forgets) return\n',
    ],
    under({ isolateOne: [800, 700], damageOne: [400, 100], crashLeader: [400, 100] }),
  ),
  mutate('leave a new directory a learner for ever', 'a caught-up learner takes the place of the voter that it was', [
    'node/members/member-replacer.ts',
    "      ...learners.filter(replaces).map(({ id }) => ({ type: 'promote', id }) as const),\n",
    '',
  ]),
]

/** Members join and leave by themselves only in runs without an upgrade. */
const withoutUpgrades: Patch = ['test/system/swarm.ts', 'const upgradeChance = 0.4', 'const upgradeChance = 0']

const joins: readonly Mutation[] = [
  mutate('let empty founders bootstrap without a wait', 'no second cluster forms while a member can reach a founder', [
    'node/members/bootstrap-guard.ts',
    'clock.now() + waitMsOf(config)',
    'clock.now()',
  ]),
  ignoreDialingMembers,
  mutate('promote a learner without hearing from it', 'a learner that hangs is not promoted', [
    'node/members/membership-operations.ts',
    "change.type === 'remove' || change.type === 'promote'",
    "change.type === 'remove'",
  ]),
  mutate(
    'let a node with join bootstrap a cluster',
    'a node with join never founds a cluster',
    [
      'node/replica/replica.ts',
      'memberIds = foundersOf(config)',
      'memberIds = config.join.length > 0 ? [boot.node] : foundersOf(config)',
    ],
    under({ leaveOne: [800, 0] }),
    withoutUpgrades,
  ),
  mutate(
    'promote a node that joins as soon as it has caught up',
    'a learner keeps up for ten seconds before it votes',
    ['node/members/joined-learners.ts', 'export const PROMOTE_AFTER_MS = 10_000', 'export const PROMOTE_AFTER_MS = 1'],
    under({ leaveOne: [800, 0] }),
    withoutUpgrades,
  ),
  mutate(
    'let a removed directory join by itself',
    'a supervisor does not bring a removed node back',
    ['node/members/member-requests.ts', '(caller.joined || isAmong(membership?.removed ?? [], member))', 'false'],
    under({ leaveOne: [800, 0] }),
    withoutUpgrades,
  ),
  mutate(
    'let a voter leave while another one is down',
    'a node that leaves puts no quorum at risk',
    ['node/members/member-requests.ts', '() => this.#requireQuorumWithout(member)', '() => {}'],
    under({ leaveOne: [1_500, 0], stopOne: [1_500, 0] }),
    ['test/system/swarm.ts', 'random.pick([3, 3, 3, 5])', '5'],
    [
      'test/system/swarm.ts',
      'random.pick([[5, 50] as const, [50, 600] as const, [500, 4000] as const])',
      '[2_000, 4_000]',
    ],
    withoutUpgrades,
  ),
]

const versions: readonly Mutation[] = [
  mutate('change a rule of the previous machine version', 'old and new programs apply an entry alike until the raise', [
    'node/machine/base/rules.ts',
    '  storesDeliveryTimes: 4,',
    '  storesDeliveryTimes: MACHINE_VERSION,',
  ]),
  mutate('miss a raise while catching up after a start', 'the rules change at the same entry on each member', [
    'node/replica/replica.ts',
    'if (machineVersion !== undefined) this.machine.raise(machineVersion)',
    'if (machineVersion !== undefined && this.#registered) this.machine.raise(machineVersion)',
  ]),
  mutate(
    'raise without asking members that cannot be reached',
    'a raise leaves no member behind',
    [
      'node/members/machine-upgrade.ts',
      '[...ids].map((id) => this.#allowedBy(id))',
      '[...ids].flatMap((id) => this.#allowedBy(id) ?? [])',
    ],
    under({ isolateOne: [800, 600] }),
  ),
]

const reads: readonly Mutation[] = [
  mutate(
    'forget a read request when it is repeated after 200 ms',
    'a late response is still accepted',
    [
      'raft/pending-reads.ts',
      '    this.#ticksSinceRequest = 0\n',
      '    this.#ticksSinceRequest = 0\n' +
        '    if (isRetryDue) this.#batched.push(...[...this.#requested.values()].flat())\n' +
        '    if (isRetryDue) this.#requested.clear()\n',
    ],
    // The simulated nodes have ticks of 50 ms, five times the default.
    ['raft/pending-reads.ts', 'const RETRY_TICKS = 20', 'const RETRY_TICKS = 4'],
  ),
]

export const mutations: readonly Mutation[] = [
  ...router,
  ...reads,
  ...sessions,
  ...sdk,
  ...serviceMutations,
  ...customerMutations,
  ...pauseMutations,
  ...timelineMutations,
  ...machine,
  ...storage,
  ...members,
  ...joins,
  ...versions,
]
