/**
 * Tells the readers of streams about changes. The state machine reports only which stream has changed. The partitions
 * are compared here, once for all readers, so that a reader of many partitions need not look at each of them.
 */
import type { StreamsView } from '../machine/index.ts'

/**
 * Called when a stream has changed. If `isOver` is true, the reader must stop waiting even without new messages.
 * `partitions` lists the partitions whose offsets have changed. If the list is undefined, any partition may have
 * changed, and the stream may be gone.
 */
export type StreamListener = (isOver: boolean, partitions?: readonly number[]) => void

interface Watched {
  readonly listeners: Set<StreamListener>
  /**
   * The state of the stream when its listeners were last notified: its id, and a summary of each partition's offsets.
   * Undefined before the first notification.
   */
  seen: { readonly streamId: number; readonly marks: number[] } | undefined
}

export class PartitionWatch {
  readonly #streams: () => Pick<StreamsView, 'partitionsOf'>
  readonly #watched = new Map<string, Watched>()

  constructor(streams: () => Pick<StreamsView, 'partitionsOf'>) {
    this.#streams = streams
  }

  /** Calls the listener after each change of the stream. Returns a function that ends this. */
  add(name: string, listener: StreamListener): () => void {
    const watched = this.#watched.getOrInsertComputed(name, () => ({ listeners: new Set(), seen: undefined }))
    watched.listeners.add(listener)
    return () => {
      if (watched.listeners.delete(listener) && watched.listeners.size === 0) this.#watched.delete(name)
    }
  }

  notify(name: string): void {
    const watched = this.#watched.get(name)
    if (watched === undefined) return
    const partitions = this.#changedPartitions(name, watched)
    for (const listener of [...watched.listeners]) listener(false, partitions)
  }

  notifyAll(isOver: boolean): void {
    for (const watched of [...this.#watched.values()]) {
      watched.seen = undefined
      for (const listener of [...watched.listeners]) listener(isOver)
    }
  }

  #changedPartitions(name: string, watched: Watched): number[] | undefined {
    const stream = this.#streams().partitionsOf(name)
    const { seen } = watched
    if (stream === undefined || seen?.streamId !== stream.id) {
      watched.seen = stream && { streamId: stream.id, marks: stream.partitions.map(markOf) }
      return undefined
    }
    const changed: number[] = []
    for (let number = 0; number < stream.partitions.length; number++) {
      const mark = markOf(stream.partitions[number]!)
      if (mark !== seen.marks[number]) changed.push(number)
      seen.marks[number] = mark
    }
    return changed
  }
}

type Offsets = NonNullable<ReturnType<StreamsView['partitionsOf']>>['partitions'][number]

/**
 * Returns a number that changes whenever the partition's first, stable or next offset changes. This relies on the
 * offsets never decreasing.
 */
function markOf(partition: Offsets): number {
  return (partition.compacted ?? partition).first + partition.stable + partition.next
}
