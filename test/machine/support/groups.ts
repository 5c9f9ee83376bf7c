/** Compares the groups of a machine with those of the model. */
import type { Effect, Machine } from '../../../node/machine/index.ts'
import { unreadOf } from '../../../wire/model/queue-stats.ts'
import { expectEqual, expectFields } from '../../support/equal.ts'
import {
  groupsOf,
  isInSegment,
  isMatch,
  isStarved,
  lagOf,
  mayBeStarved,
  missedOf,
  needsFeed,
  nextOffsetsOf,
  roomIn,
  unreadIn,
} from '../model/groups.ts'
import { nextToMove } from '../model/settlement.ts'
import type { ModelState } from '../model/state.ts'

/** Expects that the leader is woken by each feed and for each group that begins to starve, and else only with a cause. */
export function compareBackfillsDue(model: ModelState, effects: readonly Effect[]): void {
  const woken = effects.flatMap((effect) => (effect.type === 'backfillDue' ? [effect.queue] : []))
  const [allowed, required] = [[...model.fedGroups], [...model.fedGroups]]
  for (const group of groupsOf(model)) {
    const isDue = needsFeed(model, group)
    const waits = isDue && isStarved(model, group)
    if (isDue || (group.match.length > 0 && isInSegment(group))) allowed.push(group.queue.id)
    if (waits && !group.waitsForFeed) required.push(group.queue.id)
    group.waitsForFeed = waits
  }
  // Each dead letter that is withdrawn from a stream wakes the leader, so one entry may do that several times.
  const mayRepeat = (id: number) =>
    model.machineVersion >= 6 && model.streams.some((stream) => stream.id === id && stream.sources !== undefined)
  const unneeded = woken.filter((id, i) => !allowed.includes(id) || (woken.indexOf(id) < i && !mayRepeat(id)))
  expectEqual({ unneeded }, { unneeded: [] })
  expectEqual({ notWoken: required.filter((id) => !woken.includes(id)) }, { notWoken: [] })
}

/** Adopts the machine's count of unmatched messages. It must be exact unless the leader has segments to scan. */
export function followUnmatched(machine: Machine, model: ModelState): void {
  for (const group of groupsOf(model).filter(({ hasFiltered }) => hasFiltered)) {
    const unmatched = unreadIn(group).filter((each) => !isMatch(group, each)).length
    const awaitsScan = machine.streamGroups.planScan(group.queue.id) !== undefined
    group.unmatched = unreadIn(group).length - unreadOf(machine.queues.stats(group.queue.name)!)
    const isComplete = !group.isChecked || (awaitsScan && isInSegment(group)) || group.unmatched === unmatched
    expectEqual({ isComplete, isSound: group.unmatched <= unmatched }, { isComplete: true, isSound: true })
  }
}

export function compareGroups(machine: Machine, model: ModelState): void {
  const groups = groupsOf(model)
  expectEqual(
    [...machine.streamGroups.ids()],
    groups.map(({ queue }) => queue.id),
  )
  for (const group of groups) {
    const { queue, stream, match, revision } = group
    const offsets = nextOffsetsOf(group)
    const stats = machine.queues.stats(queue.name)!.group!
    const missed = group.hasFiltered ? Math.max(0, Math.min(stats.missed, missedOf(group))) : missedOf(group)
    expectFields(stats, { stream: stream.name, match, offsets, lag: lagOf(model, group), missed })
    expectEqual(machine.streamGroups.cursorOf(queue.id, 0), { revision, offset: group.offsets[0] ?? 0 })
    const hasMore = stream.partitions.some(
      ({ sealed, messages }, i) => offsets[i]! >= sealed && offsets[i]! < messages.length,
    )
    expectEqual({ isStuck: hasMore && isStarved(model, group) }, { isStuck: false })
    const plan = machine.streamGroups.planBackfill(queue.id)
    const isFed = plan !== undefined
    const runsAhead = model.settingOf(queue, 'ttlMs') === undefined
    const isWanted = runsAhead || isStarved(model, group) || (isFed && mayBeStarved(model, group))
    const isMoving = model.redrives.some((each) => {
      return each.queue === queue && each.movesUnread && !each.isDone && nextToMove(model, each) === undefined
    })
    const feedsMove = isMoving && isInSegment(group) && roomIn(model, group) > 0
    expectEqual({ isFed }, { isFed: feedsMove || (isWanted && needsFeed(model, group)) })
    if (plan === undefined) continue
    const { partition, segment, offset } = plan
    const room = Math.min(roomIn(model, group), 100_000)
    expectFields(plan, { revision, match, from: group.offsets[partition] ?? 0, offset: offsets[partition] })
    expectEqual([segment.first <= offset, offset < segment.next, plan.room > 0, plan.room <= room], Array(4).fill(true))
  }
}
