/** Groups in random logs: the commands about them, and the feed frames of leaders. */
import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { GroupStart } from '../../../wire/model/stream.ts'
import { envelopeOf, groupsOf, isInSegment, isMatch, needsFeed, nextOffsetsOf, unreadBy } from '../model/groups.ts'
import type { Model } from '../model/model.ts'
import type { ModelGroup, ModelStream } from '../model/state.ts'
import { isInBatch } from '../model/streams.ts'
import type { FeedFrame } from '../support/frames.ts'
import { type Chooser, type Draw, PATTERNS, queueOf, type Rows } from './draws.ts'
import { drawSettings } from './settings.ts'
import { streamOf } from './streams.ts'

export const groupRows: Rows<Extract<ControlCommand, { type: 'declareGroup' | 'seekGroup' }>> = {
  declareGroup: (draw) => {
    const { random, model } = draw
    const stream = streamOf(draw)
    const queue = random.maybe(0.05, 'a', `${stream}.`) ?? `${stream}.${random.oneOf('g', 'h')}`
    return {
      stream,
      queue,
      settings: random.maybe(0.6, drawSettings(random, model.queueNamed(queue) === undefined ? 1 : 0.7)),
      match: random.maybe(0.4, drawMatch(random)),
      ...drawStart(random, model.streamNamed(stream)),
    }
  },
  seekGroup: (draw) => {
    const group = draw.random.maybe(0.9, ...groupsOf(draw.model))
    return {
      queue: group?.queue.name ?? queueOf(draw),
      dryRun: draw.random.maybe(0.3, true, false),
      ...drawStart(draw.random, group?.stream),
    }
  },
}

/** Names messages of a group's stream, mostly unread ones. Undefined if no group has any. */
export function drawUnread({ random, model }: Pick<Draw, 'random' | 'model'>) {
  const group = random.pick(groupsOf(model).filter((each) => unreadBy(each) + each.stream.delayed.length > 0))
  if (group === undefined) return undefined
  const { queue, stream } = group
  const places = [
    ...nextOffsetsOf(group).flatMap((next, partition) =>
      [0, 1, 2, 3].map((i) => ({ partition, offset: Math.abs(next + i - 1) })),
    ),
    ...stream.delayed.map(({ message: { index, position }, clock, atMs }) => ({
      index,
      position,
      dueMs: atMs,
      isByClock: clock === 'clockMs',
    })),
  ]
  // Whether the machine knows that a message does not match depends on when it was sealed.
  const known = places.filter((place) => {
    const message = 'offset' in place ? stream.partitions[place.partition]!.messages[place.offset] : undefined
    return message === undefined || isMatch(group, message)
  })
  if (known.length === 0) return undefined
  const messages = Array.from({ length: random.oneOf(1, 2, 4) }, () => {
    return { index: 0, position: 0, unread: { ...random.pick(known)!, queue: random.maybe(0.05, 5) ?? queue.id } }
  })
  return { queue: queue.name, messages, release: undefined }
}

export function drawMatch(random: Chooser): string[] {
  return Array.from({ length: random.below(3) }, () => random.oneOf('v', 'v', ...PATTERNS))
}

function drawStart(random: Chooser, stream: ModelStream | undefined) {
  const offsets = stream?.partitions.map(({ messages }) => random.below(messages.length + 1)) ?? [0]
  const wrong = random.maybe(0.1, [...offsets, 0], [-1], [0.5], [2 ** 30], [])
  return {
    start: random.maybe<GroupStart['start']>(0.85, 'first', 'first', 'new', wrong ?? offsets, wrong ?? offsets),
    identity: random.maybe(0.95, `${stream?.id}-${(stream?.epoch ?? 0) + Number(random.chance(0.05))}`),
    orLater: random.maybe(0.5, true, true, false),
  }
}

/** The feeds that each group has had, for a former leader to propose them again. */
const proposed = new WeakMap<ModelGroup, FeedFrame[]>()

/** Mostly the next feed of a group that needs one. Undefined if no group is behind. */
export function feedFrame(model: Model, random: Chooser): FeedFrame | undefined {
  const groups = groupsOf(model)
  const group = random.pick(groups.filter((each) => needsFeed(model, each))) ?? random.maybe(0.2, ...groups)
  if (group === undefined) return undefined
  const former = proposed.get(group) ?? []
  const frame = random.maybe(0.2, ...former) ?? nextFeed(group, random)
  if (frame === undefined) return undefined
  proposed.set(group, [...former, frame])
  const { feed } = frame
  const wrong = random.maybe(
    0.2,
    { queue: 5 },
    { revision: feed.revision + 1 },
    { partition: 7 },
    { from: feed.from + 1, next: feed.next + 1 },
    { next: feed.from },
    { next: 2 ** 30 },
    { missed: feed.next - feed.from + 1 },
  )
  const malformed = random.maybe(0.05, { next: feed.next - 0.5 }, { missed: -1 }, { partition: Number.NaN })
  return { ...frame, feed: { ...feed, ...wrong, ...malformed }, isMalformed: malformed !== undefined }
}

/** Passes over what is gone or does not match, and has a part of the next batch. Some feeds report lost pages. */
function nextFeed(group: ModelGroup, random: Chooser): FeedFrame | undefined {
  const { queue, stream, revision } = group
  const offsets = nextOffsetsOf(group)
  const behind = (end: (partition: ModelStream['partitions'][number]) => number) =>
    random.pick([...offsets.keys()].filter((i) => offsets[i]! < end(stream.partitions[i]!)))
  // The machine does not ask where the leader has read the messages.
  const partition = behind(({ sealed }) => sealed) ?? behind(({ messages }) => messages.length)
  if (partition === undefined) return undefined
  const { messages } = stream.partitions[partition]!
  const from = group.offsets[partition] ?? 0
  let next = offsets[partition]! + Number(random.chance(0.1))
  const feed = { queue: queue.id, revision, partition, from, missed: next - from }
  while (next < messages.length && !isMatch(group, messages[next]!)) next++
  const start = next
  while (next < messages.length && (next === start || (isInBatch(messages, next) && random.chance(0.8)))) next++
  if (next === start) return { kind: 'feed', feed: { ...feed, next } }
  const bodies = messages.slice(start, next).map(({ bytes }) => new Uint8Array(bytes))
  const sender = { session: 4096, sequence: 1 + start, publishedMs: messages[start]!.wallMs }
  return {
    kind: 'feed',
    feed: { ...feed, next },
    fed: { ...sender, ...envelopeOf(messages[start]!), messages: bodies },
  }
}

/** The leader's report on the topics of some sealed messages, of which the group may know a part. Some are stale or invalid. */
export function drawScan(model: Model, random: Chooser) {
  const filtered = groupsOf(model).filter(({ match }) => match.length > 0)
  const group = random.pick(filtered.filter(isInSegment)) ?? random.pick(groupsOf(model))
  if (group === undefined) return { queue: 5, revision: 0, partition: 0, first: 0, end: 1, unmatched: [] }
  const partition = random.below(group.stream.partitions.length)
  const { messages, sealed } = group.stream.partitions[partition]!
  const first = nextOffsetsOf(group)[partition]! + Number(random.chance(0.1))
  const end = Math.max(first, sealed - (random.maybe(0.3, 1, 2) ?? 0))
  const unmatched = messages
    .slice(first, end)
    .flatMap((message, i) => (isMatch(group, message) ? [] : [[first + i, first + i + 1] as const]))
  const wrong = random.maybe(
    0.2,
    { revision: group.revision - 1, unmatched: [[first, end] as const] },
    { partition: 7 },
    { end: 2 ** 30, unmatched: [[first, end] as const] },
    { unmatched: [[first, end + 1] as const] },
  )
  return { queue: group.queue.id, revision: group.revision, partition, first, end, unmatched, ...wrong }
}
