/** Commands that create stream groups and move their cursors. All other commands about a group are those of queues. */
import { limits } from '../../../wire/limits.ts'
import { patternProblem, queueNameProblem } from '../../../wire/model/names.ts'
import { replacedStreamText } from '../../../wire/model/stream.ts'
import { SEEK_IN_FLIGHT_MAX } from '../base/constants.ts'
import { moveCursor } from '../delivery/groups.ts'
import { sealStoredBatches } from '../delivery/sealing.ts'
import { partitionToScan, recordUnmatched } from '../delivery/unmatched.ts'
import type { Fields, Value } from '../entry/msgpack-reader.ts'
import { purgeQueue } from '../lifecycle/queues.ts'
import { removeInFlight } from '../lifecycle/single-messages.ts'
import { suspendBindings } from '../lifecycle/suspended-bindings.ts'
import { unreadBy } from '../queries/groups.ts'
import { identityOf } from '../queries/streams/streams.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Rejection } from '../state/outcomes.ts'
import { addStreamGroup, type State, type Stream, type StreamGroup } from '../state/state.ts'
import { configureQueue } from './queues.ts'
import { invalid, limitExceeded, onQueue, precondition } from './result.ts'
import { onStream } from './streams/streams.ts'

/**
 * Creates a stream group, or changes its topic filter (`match`) and the given settings. The starting position (`start`)
 * applies only to a new group.
 */
export const declareGroup = onStream((context, stream, session, fields) => {
  const { state } = context
  const { queue: name, settings = {}, match } = fields
  if (typeof name !== 'string' || !name.startsWith(`${stream.name}.`)) {
    return invalid("the name of a group's queue must be that of its stream, a dot, and its own")
  }
  const problem = queueNameProblem(name) ?? (match === undefined ? undefined : matchProblem(match))
  if (problem !== undefined) return invalid(problem)
  if (stream.kind === 'compacted' && state.rules.cleansSegments)
    return precondition(`'${stream.name}' is a compacted topic, and so has no groups of the SDK`)
  if (stream.kind === 'store' || stream.kind === 'compacted')
    return precondition(`'${stream.name}' has the retention 'latest', and so no groups`)
  if (state.exchanges.virtualHosts.has(stream.name)) {
    return precondition(`the stream '${stream.name}' is in '/', but its group '${name}' would be in a virtual host`)
  }
  const known = state.queues.get(name)
  if (known !== undefined && known.group?.stream !== stream) return precondition(`'${name}' is the name of a queue`)
  const start = (known === undefined ? capacityRejection(state, stream) : undefined) ?? offsetsOf(state, stream, fields)
  if (known === undefined && 'code' in start) return start
  const rejection = configureQueue(context, session, { queue: name, settings })
  if (rejection !== undefined) return rejection
  // Look the queue up again: taking over an exclusive group that is not durable deletes it, and creates a new queue.
  const queue = state.queues.get(name)!
  const group = queue.group ?? addStreamGroup(state, queue, stream)
  const { cursor } = group
  if (queue !== known && state.rules.checksEveryPath) group.reader = session.user
  suspendBindings(state, queue)
  if (queue !== known) cursor.offsets = 'code' in start ? known!.group!.cursor.offsets : start
  const patterns = match === undefined ? cursor.match : [...new Set(match as string[])].sort()
  if (patterns.join('\0') !== cursor.match.join('\0')) {
    cursor.revision++
    cursor.unmatched.clear()
  }
  cursor.match = patterns
  sealStoredBatches(context, stream)
  checkTopics(context, group)
  return undefined
})

/**
 * Moves a stream group's cursor, and drops the messages in the group's queue, including those in flight. The result is
 * the lag before and after.
 */
export const seekGroup = onQueue((context, queue, _session, fields) => {
  const { state } = context
  const { group, name } = queue
  if (group === undefined) return precondition(`the queue '${name}' is not a group of a stream`)
  const offsets = offsetsOf(state, group.stream, fields)
  if ('code' in offsets) return offsets
  const result = { before: queue.backlog.length + unreadBy(state, group), after: unreadBy(state, group, offsets) }
  if (fields.dryRun === true) return { result }
  if (queue.returning > 0) return { code: 'Overloaded', message: `the group '${name}' is still requeuing messages` }
  if (queue.unsettled > SEEK_IN_FLIGHT_MAX) {
    return limitExceeded(`the group '${name}' has more than ${SEEK_IN_FLIGHT_MAX} messages in flight; pause it first`)
  }
  state.workUnits += queue.consumers.size + queue.unsettled
  removeInFlight(context, queue)
  purgeQueue(state, queue)
  moveCursor(state, group, offsets)
  checkTopics(context, group)
  context.markDispatched(group)
  return { result }
})

/** Starts to check the group's unread messages against its topic filter, after its cursor or `match` has been set. */
function checkTopics(context: ApplyContext, group: StreamGroup): void {
  recordUnmatched(context, group)
  if (partitionToScan(context.state, group) !== undefined) context.markBackfillDue(group)
}

function matchProblem(match: Value): string | undefined {
  const most = limits.patternsPerGroupMax
  if (!Array.isArray(match) || match.length > most) return `match must be a list of up to ${most} patterns`
  const problems = match.map((each) => (typeof each === 'string' ? patternProblem(each) : 'a pattern is not a string'))
  return problems.find((problem) => problem !== undefined)
}

function capacityRejection({ groups }: State, stream: Stream): Rejection | undefined {
  if (groups.size >= limits.groupsMax) return limitExceeded(`there are ${limits.groupsMax} groups already`)
  const most = limits.groupsPerStreamMax
  return stream.groups.size < most ? undefined : limitExceeded(`the stream '${stream.name}' has ${most} groups already`)
}

/**
 * Resolves a group's `start` ('first', 'new' or a list) to an offset for each partition. A list is accepted only with
 * the stream's `identity`, since it may come from a deleted stream with the same name.
 */
export function offsetsOf(
  state: Pick<State, 'workUnits'>,
  stream: Stream,
  { start = 'first', identity, orLater }: Fields,
): number[] | Rejection {
  const { name, partitions } = stream
  state.workUnits += partitions.length
  // 'new' begins at the stable offset, since the messages of an open transaction are new when it commits.
  if (start === 'first' || start === 'new')
    return partitions.map((each) => (start === 'new' ? each.stable : each.first))
  if (!Array.isArray(start) || start.length > partitions.length) {
    return invalid(`start must be 'first', 'new', or up to ${partitions.length} offsets`)
  }
  if (identity !== identityOf(stream)) {
    return precondition(replacedStreamText(name))
  }
  const offsets: number[] = []
  for (const [number, { first, next }] of partitions.entries()) {
    const offset = start[number] ?? 0
    const where = `partition ${number} of the stream '${name}'`
    if (!Number.isSafeInteger(offset) || offset < 0 || offset > next) {
      return invalid(`the offset for ${where} must be a whole number from 0 to ${next}`)
    }
    if (offset < first && orLater !== true) {
      return { code: 'OffsetGone', message: `the offsets ${offset} to ${first - 1} in ${where} have been removed` }
    }
    offsets.push(Math.max(offset, first))
  }
  return offsets
}
