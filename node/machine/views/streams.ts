/**
 * Read-only access to the streams and to the groups that read them. A query about a stream that does not exist returns
 * undefined.
 */

import type { KafkaGroupView } from '../../../wire/model/consumer-group.ts'
import type { GroupStats, StreamCounts, StreamCursor, StreamInfo } from '../../../wire/model/stream.ts'
import { topicMatches } from '../../../wire/model/topic-match.ts'
import type { StreamSegment } from '../base/segment.ts'
import { lastOffsetOf } from '../delivery/key-writes.ts'
import { kafkaOf } from '../protocols.ts'
import { consumerGroupCursor, consumerGroupStats } from '../queries/consumer-groups.ts'
import { planCopies } from '../queries/dead-letter-copies.ts'
import { groupStatsOf, planBackfill, planScan } from '../queries/groups.ts'
import { PartitionView } from '../queries/partitions.ts'
import { unreadViewOf } from '../queries/queued-messages.ts'
import { CleaningView } from '../queries/streams/cleaning.ts'
import { extraCopyBytes } from '../queries/streams/copies.ts'
import { streamCountsOf } from '../queries/streams/descriptions.ts'
import {
  compactedOffsetsAtTime,
  locationOf,
  planCleanedRead,
  planCompactedRead,
  StoreView,
  writtenKeysOf,
} from '../queries/streams/keys.ts'
import { identityOf, metadataOf, planRead, streamInfoOf } from '../queries/streams/streams.ts'
import type { State, Stream } from '../state/state.ts'
import type { StreamTotals } from '../stream/totals.ts'
import { View } from './view.ts'

interface StreamOffsets {
  readonly id: number
  readonly partitions: readonly {
    readonly first: number
    readonly stable: number
    readonly next: number
    /** The first offset of the compacted messages. Undefined unless the partition is compacted. */
    readonly compacted: { readonly first: number } | undefined
  }[]
}

export class StreamsView extends View {
  readonly info = this.#byName(streamInfoOf)
  /** For each of these offsets, the number of entries at or after it that Redis's XDEL has deleted. */
  readonly deletedCounts = this.#byName(({ partitions }, offsets: readonly number[]) =>
    offsets.map((offset) => partitions[0]!.erased?.countFrom(offset) ?? 0),
  )
  /** The creation time of the stream's oldest existing binding that matches the topic. Infinity if none matches. */
  readonly boundSinceMs = this.#byName(({ bindings }, topic: string) =>
    Math.min(...[...bindings].flatMap(([pattern, boundMs]) => (topicMatches(pattern, topic) ? boundMs : []))),
  )
  readonly idOf = this.#byName(({ id }) => id)
  readonly counts = this.#byName(streamCountsOf)
  readonly metadata = this.#byName(metadataOf)
  readonly lastOffsetOf = this.#byName(lastOffsetOf)
  readonly locationOf = this.#byName(locationOf)
  readonly isSkipped = this.#byName((stream, offset: number) => stream.partitions[0]!.isSkipped(offset))
  /** A view of one partition, which follows later changes of the state. */
  readonly partition = this.#byName(
    (stream, number: number) => stream.partitions[number] && new PartitionView(this.state, stream, number),
  )
  /** The result is valid only until the next log entry is applied. */
  readonly partitionsOf = this.#byName((stream): StreamOffsets => stream)
  readonly storeOf = this.#byName(({ kind, compacted }) => (kind === 'store' ? new StoreView(compacted!) : undefined))
  readonly writtenKeys = this.#byName(writtenKeysOf)
  /** When the value of a store expires, by the cluster's clock. Infinity if it has no TTL. */
  expiryOf(row: { readonly expiresMs: number }): number {
    const { clockMs, timeMs, downtime } = this.state
    return clockMs + downtime.expiryOf(row) - timeMs
  }
  /**
   * For each partition, returns the first offset that was stored at or after `wallMs`. If that offset is sealed,
   * returns the segment that the caller must search instead.
   */
  readonly findTime = this.#byName((stream, wallMs: number) =>
    stream.compacted === undefined
      ? stream.partitions.map((partition) => partition.findTime(wallMs))
      : compactedOffsetsAtTime(stream, wallMs),
  )
  /**
   * Finds where the next messages after a reader's cursor are stored. Undefined if the cursor belongs to another stream
   * of the same name, such as one that was deleted.
   */
  readonly planRead = this.#byName((stream, cursor: StreamCursor, bytesMax: number, countMax: number) => {
    if (identityOf(stream) !== cursor.identity) return undefined
    if (stream.partitions[0]!.cleaning?.isActive) return planCleanedRead(stream, cursor, bytesMax, countMax)
    return (stream.compacted === undefined ? planRead : planCompactedRead)(stream, cursor, bytesMax, countMax)
  })
  /** The cleaner's view of one partition. Undefined unless the stream is compacted and stored in segments. */
  readonly cleaning = this.#byName((stream, number: number) =>
    stream.partitions[number]?.cleaning?.isActive ? new CleaningView(this.state, stream, number) : undefined,
  )
  /** The cleaner's view of one partition of a stream that is compacted, or once was. */
  readonly everCleaned = this.#byName((stream, number: number) =>
    stream.partitions[number]?.cleaning ? new CleaningView(this.state, stream, number) : undefined,
  )
  readonly extraCopyBytes = this.query(extraCopyBytes)
  readonly planCopies = this.query(planCopies)
  readonly allInfo = this.query(({ streams }) => [...streams.keys()].sort().map((name) => this.info(name)!))
  readonly namesAfter = this.query(({ streams }, after: string) =>
    [...streams.keys()].filter((name) => name > after).sort(),
  )
  /** All streams, in the order in which they were made. */
  readonly allMetadata = this.query(({ streams }) => [...streams.values()].map(metadataOf))
  readonly segments = this.query(({ streams, streamTotals }) => {
    // Preallocate the array: with up to 200,000 segments, `flatMap` or a growing array is several times slower.
    const all = new Array<StreamSegment>(streamTotals.segments)
    let count = 0
    for (const { partitions } of streams.values())
      for (const { segments } of partitions) for (let i = 0; i < segments.length; i++) all[count++] = segments[i]!
    all.length = count
    return all
  })

  get count(): number {
    return this.state.streams.size
  }

  get totals(): Readonly<StreamTotals> {
    return this.state.streamTotals
  }

  get deadLetters(): Pick<State['streamDeadLetters'], 'count' | 'streamIds' | 'of'> {
    return this.state.streamDeadLetters
  }

  /** All streams, in the order in which they were made. Streams may come and go while they are listed. */
  *allCounts(): IterableIterator<StreamCounts> {
    for (const stream of this.state.streams.values()) yield streamCountsOf(stream)
  }

  /**
   * Yields the partitions in which the cleaner has work: messages to compact, tombstones to expire, or gaps to index.
   * The state may change during the iteration.
   */
  *cleanable(): IterableIterator<CleaningView> {
    for (const stream of this.state.streams.values()) {
      if (stream.partitions[0]!.cleaning === undefined) continue
      for (const [number, { cleaning, first, next, unindexed }] of stream.partitions.entries()) {
        if (cleaning === undefined || first === next) continue
        if (cleaning.isActive ? cleaning.cleanedTo < next || cleaning.horizons.length > 0 : unindexed !== undefined)
          yield new CleaningView(this.state, stream, number)
      }
    }
  }

  /** Yields the details of each stream in creation order. Streams may be created or deleted meanwhile. */
  *eachInfo(): IterableIterator<StreamInfo> {
    for (const stream of this.state.streams.values()) yield streamInfoOf(stream)
  }

  #byName<Args extends unknown[], Result>(
    read: (stream: Stream, ...args: Args) => Result,
  ): (name: string, ...args: Args) => Result | undefined {
    return (name, ...args) => {
      const stream = this.state.streams.get(name)
      return stream && read(stream, ...args)
    }
  }
}

/** Read-only access to the stream groups, which are queues that read a stream. A group has the id of its queue. */
export class StreamGroupsView extends View {
  readonly ids = this.query(({ groups }) => groups.keys())
  readonly names = this.query(({ groups }) =>
    Array.from(groups.values(), ({ queue, stream }) => ({ queue: queue.name, stream: stream.name })),
  )
  readonly unread = this.query(unreadViewOf)
  /** Undefined if the group needs no backfill now. */
  readonly planBackfill = this.query((state, id: number) => {
    const group = state.groups.get(id)
    return group && planBackfill(state, group)
  })
  /**
   * Plans which sealed messages to compare next with the group's topic patterns. Undefined if no scan is needed now.
   */
  readonly planScan = this.query((state, id: number) => {
    const group = state.groups.get(id)
    return group && planScan(state, group)
  });

  /** All groups, in the order in which they were made. Groups may come and go while they are listed. */
  *stats(): IterableIterator<GroupStats & { readonly queue: string }> {
    for (const group of this.state.groups.values())
      yield { queue: group.queue.name, ...groupStatsOf(this.state, group) }
  }

  cursorOf(id: number, partition: number): { readonly revision: number; readonly offset: number } | undefined {
    const cursor = this.state.groups.get(id)?.cursor
    return cursor && { revision: cursor.revision, offset: cursor.offsetOf(partition) }
  }
}

/** Read-only access to Kafka's consumer groups. `stats` also covers the consumer groups of Redis. */
export class ConsumerGroupsView extends View {
  readonly stats = this.query(consumerGroupStats)
  readonly cursorAfter = consumerGroupCursor
  /** The machine time of the last heartbeat of the member with this number. Undefined if there is no such member. */
  readonly memberHeardMs = this.query(
    (state, number: number) => kafkaOf(state).consumerGroups.members.get(number)?.heardMs,
  )
  readonly get = this.query((state, name: string): KafkaGroupView | undefined =>
    kafkaOf(state).consumerGroups.byName.get(name),
  )
  /** All groups, in the order in which they were made. */
  readonly all = this.query((state): Iterable<KafkaGroupView> => kafkaOf(state).consumerGroups.byName.values())
  /** Whether an open Kafka transaction is about to commit an offset for this consumer group and partition. */
  readonly isCommitting = this.query((state, group: string, stream: string, partition: number) => {
    const id = state.streams.get(stream)?.id
    return id !== undefined && kafkaOf(state).producers.isCommitting(group, stream, id, partition)
  })
}
