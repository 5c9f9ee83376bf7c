/** Answers the query `problems`. It reads no messages, and the size of its answer does not grow with the cluster. */
import type { QueryRequest } from '../../../../wire/frames/queries.ts'
import { backlogOf } from '../../../../wire/frameworks/bullmq.ts'
import type { BullmqQueue } from '../../../../wire/model/management/bullmq.ts'
import type { GroupSummary } from '../../../../wire/model/management/groups.ts'
import type { MemoryShare } from '../../../../wire/model/management/memory.ts'
import {
  type FailingQueue,
  type FailingSchedule,
  type FailingScript,
  type NearLimit,
  type ProblemList,
  type Problems,
  type QueueWithDeadLetters,
  STALLED_MS,
  type StalledQueue,
} from '../../../../wire/model/management/problems.ts'
import type { Machine } from '../../../machine/index.ts'
import { pageSizeOf } from '../listings.ts'
import { BullmqQueues } from '../redis/bullmq.ts'
import { TopK } from '../top-k.ts'
import { longest, type Progress } from './progress.ts'

/** A queue is failing if at least this many of its recent deliveries, and this share of them, have failed. */
const FAILED_MIN = 3
const FAILED_SHARE = 0.1
/** Using this share of a limit is reported as a problem. The alerts about limits have the same threshold. */
const LIMIT_SHARE = 0.8

/** Each kind of problem has its own list, so that many problems of one kind cannot hide the other kinds. */
export function* findProblems(
  machine: Machine,
  progress: Progress,
  query: QueryRequest<'problems'>,
  wallMs: number,
  mayRead: (name: string) => boolean,
): Generator<undefined, Problems> {
  const [max, thresholdMs] = [pageSizeOf(query), query.stalledMs ?? STALLED_MS]
  const groups = new Largest<GroupSummary>(
    max,
    ({ lag, uncommitted = 0, inFlight = 0 }) => lag + uncommitted + inFlight,
  )
  for (const group of machine.health.groups({ hasOffsets: true })) {
    const stalledMs = longest(progress.ofGroup(group)) ?? -1
    if (stalledMs >= thresholdMs) groups.add({ ...group.summary(), stalledMs })
    yield
  }
  const stalled = new Largest<StalledQueue>(max, ({ ready }) => ready)
  const failing = new Largest<FailingQueue>(max, ({ failed }) => failed)
  const dead = new Largest<QueueWithDeadLetters>(max, ({ messages }) => messages)
  for (const view of machine.queues.all()) {
    const stalledMs = progress.ofQueue(machine, view) ?? -1
    if (stalledMs >= thresholdMs) {
      const { name: queue, ready, unsettled: inFlight, consumers, isPaused: paused } = view
      stalled.add({ queue, ready, inFlight, consumers, paused, stalledMs })
    }
    const recent = progress.failuresOf(view.id)
    if (recent !== undefined && recent.failed >= Math.max(FAILED_MIN, FAILED_SHARE * recent.deliveries)) {
      failing.add({ queue: view.name, ...recent })
    }
    if (view.deadLetters > 0) for (const row of deadLettersIn(machine, view.name)) dead.add(row)
    yield
  }
  const bullmq = new BullmqQueues(machine, progress, wallMs)
  const stalledBullmq = new Largest<BullmqQueue>(max, backlogOf)
  const failingBullmq = new Largest<BullmqQueue>(max, ({ recentlyFailed }) => recentlyFailed)
  yield* bullmq.visitAll((row) => {
    if ((row.stalledMs ?? -1) >= thresholdMs) stalledBullmq.add(row)
    if (row.recentlyFailed > 0) failingBullmq.add(row)
  })
  const { total, rows } = failingBullmq.list()
  const withFailures: BullmqQueue[] = []
  for (const row of rows) yield void withFailures.push(bullmq.withFailures(row, mayRead))
  const limits = new Largest<NearLimit>(max, ({ used, limit }) => used / limit)
  for (const some of allLimits(machine)) {
    for (const each of some) if (each.limit > 0 && each.used / each.limit >= LIMIT_SHARE) limits.add(each)
    yield
  }
  const schedules = new Largest<FailingSchedule>(max, () => 0)
  for (const schedule of machine.schedules.all()) {
    const name = schedule.definition.schedule
    const problem = machine.schedules.get(name) === schedule && machine.schedules.problemOf(schedule, wallMs)
    if (problem) schedules.add({ schedule: name, message: problem.message })
    yield
  }
  const scripts = new Largest<FailingScript>(max, ({ failures }) => failures)
  for (const script of machine.redis.failingScripts(wallMs)) scripts.add(script)
  const memory = machine.memory.level === 'none' ? undefined : new Largest<MemoryShare>(max, ({ bytes }) => bytes)
  if (memory !== undefined) for (const share of yield* machine.memory.shares()) memory.add(share)
  return {
    ...(memory && { memory: memory.list() }),
    stalledGroups: groups.list(),
    stalledQueues: stalled.list(),
    failingQueues: failing.list(),
    deadLetters: dead.list(),
    stalledBullmqQueues: stalledBullmq.list(),
    failingBullmqQueues: { total, rows: withFailures },
    limits: limits.list(),
    schedules: schedules.list(),
    scripts: scripts.list(),
    watchedMs: progress.watchedMs,
  }
}

function deadLettersIn(machine: Machine, deadLetterQueue: string): Iterable<QueueWithDeadLetters> {
  const byOrigin = new Map<string, QueueWithDeadLetters>()
  for (const { queue, messages } of machine.queues.deadLetters(deadLetterQueue))
    byOrigin.set(queue, { queue, deadLetterQueue, messages: messages + (byOrigin.get(queue)?.messages ?? 0) })
  return byOrigin.values()
}

function* allLimits(machine: Machine): Iterable<NearLimit[]> {
  yield machine.limits().map(({ name, used, limit }) => ({ scope: 'cluster', subject: '', name, used, limit }))
  yield machine.users.quotas().map(({ user, quota, ...use }) => ({ scope: 'user', subject: user, name: quota, ...use }))
  yield* machine.health.lengthLimits()
}

/** Counts the problems of one kind, and keeps the `max` largest for the report. Ties stay in insertion order. */
class Largest<Row> {
  readonly #top: TopK<{ readonly row: Row; readonly number: number }>

  constructor(max: number, sizeOf: (row: Row) => number) {
    this.#top = new TopK(0, max, (a, b) => (sizeOf(b.row) - sizeOf(a.row) || a.number - b.number) < 0)
  }

  add(row: Row): void {
    this.#top.offer({ row, number: this.#top.total })
  }

  list(): ProblemList<Row> {
    return { total: this.#top.total, rows: this.#top.take().map(({ row }) => row) }
  }
}
