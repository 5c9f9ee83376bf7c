/** A live view of the messages that some groups of one stream have not taken yet. */
import type { StreamPlace, UnreadHandle } from '../../../wire/model/queued-message.ts'
import { isUnread } from '../delivery/unread.ts'
import type { Group, State, Stream } from '../state/state.ts'
import { matchesAny } from '../stream/cursor.ts'
import type { DelayedRun } from '../stream/delayed-runs.ts'
import { ROWS_PER_SLICE } from './queued-messages.ts'
import { wallOf } from './stats.ts'

/** A message in one group. */
export interface UnreadCopy {
  readonly queue: string
  readonly handle: UnreadHandle
  /** When a delayed message is due, by the wall clock. */
  readonly untilMs?: number
}

/** The delayed runs of a stream, by their log indexes. */
export type DelayedByIndex = Map<number, { readonly run: DelayedRun; readonly isByClock: boolean }[]>

/** The view for the group of this name, or for all groups of the stream of this name. */
export function unreadViewOf(state: State, kind: 'group' | 'stream', name: string): UnreadView | undefined {
  const groups =
    kind === 'group' ? [state.queues.get(name)?.group ?? []].flat() : [...(state.streams.get(name)?.groups ?? [])]
  return groups.length === 0 ? undefined : new UnreadView(state, groups)
}

export class UnreadView {
  readonly #state: State
  readonly #stream: Stream
  readonly #groups: readonly Group[]

  constructor(state: State, groups: readonly Group[]) {
    this.#state = state
    this.#stream = groups[0]!.stream
    this.#groups = groups
  }

  get source(): { readonly stream: string; readonly streamId: number } {
    return { stream: this.#stream.name, streamId: this.#stream.id }
  }

  /**
   * The offsets that some group has yet to pass, without the segments that were sealed before this log index. Undefined:
   * there is no such partition.
   */
  range(number: number, sinceIndex: number): { readonly first: number; readonly end: number } | undefined {
    const partition = this.#stream.partitions[number]
    if (partition === undefined) return undefined
    const recent = partition.segments.find(({ index }) => index >= sinceIndex)?.first ?? partition.tail.first
    const slowest = Math.min(...this.#groups.map(({ cursor }) => cursor.offsetOf(number)))
    return { first: Math.max(partition.first, recent, slowest), end: partition.next }
  }

  /** Collects the delayed runs from this log index on. Yields after each time slice. */
  *delayed(sinceIndex: number): Generator<undefined, DelayedByIndex> {
    const byIndex: DelayedByIndex = new Map()
    for (const [clock, { runs }] of Object.entries(this.#stream.delays)) {
      for (const [i, run] of runs.toArray().entries()) {
        if (i % ROWS_PER_SLICE === 0) yield
        if (run.index < sinceIndex) continue
        if (!byIndex.has(run.index)) byIndex.set(run.index, [])
        byIndex.get(run.index)!.push({ run, isByClock: clock === 'wall' })
      }
    }
    return byIndex
  }

  /** One copy for each group that will take the message at this place. */
  copiesAt(place: StreamPlace, topic: string): UnreadCopy[] {
    const due = 'dueMs' in place && {
      untilMs: Math.round(place.isByClock ? place.dueMs : wallOf(this.#state, place.dueMs)),
    }
    return this.#groups
      .filter((group) => isUnread(group, place) && matchesAny(group.cursor.match, topic))
      .map(({ queue }) => ({ queue: queue.name, handle: { ...place, queue: queue.id }, ...due }))
  }
}
