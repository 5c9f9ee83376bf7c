/**
 * Wakes the readers that wait for one key or one prefix, in a store or in a stream with keys. Each change of the stream is
 * examined once for all of them, so a write costs nothing for the readers of other keys.
 */
import type { StreamCursor } from '../../../wire/model/stream.ts'
import { PrefixIndex } from '../../base/prefix-index.ts'
import type { Machine } from '../../machine/index.ts'
import type { PartitionReader } from './partition-reader.ts'

type Listener = (isOver: boolean) => void

export interface KeyWait {
  /** Returns the offset up to which writes have been checked. The listener was called for each of them that concerns it. */
  checkedTo(): number
  cancel(): void
}

interface Watched {
  readonly identity: string
  readonly listeners: PrefixIndex<Listener>
  readonly unwatch: () => void
  checkedTo: number
}

export class KeyWatch {
  readonly #machine: Pick<Machine, 'streams'>
  readonly #reader: Pick<PartitionReader, 'watch'>
  readonly #watched = new Map<string, Watched>()

  constructor(machine: Pick<Machine, 'streams'>, reader: Pick<PartitionReader, 'watch'>) {
    this.#machine = machine
    this.#reader = reader
  }

  /**
   * Calls the listener after each change that may concern the cursor, which must be at the end of the stream. Returns
   * undefined if every change does.
   */
  add(name: string, { key, prefix, ends, keyEnd }: StreamCursor, listener: Listener): KeyWait | undefined {
    const writes = this.#machine.streams.writtenKeys(name)
    const text = key ?? (writes?.isStore ? prefix || undefined : undefined)
    if (writes === undefined || text === undefined || (ends ?? keyEnd) !== undefined) return undefined
    const watched: Watched = this.#watched.get(name) ?? {
      identity: writes.identity,
      listeners: new PrefixIndex(),
      checkedTo: writes.end,
      unwatch: this.#reader.watch(name, (isOver) => this.#changed(name, watched, isOver)),
    }
    const isWhole = key !== undefined
    this.#watched.set(name, watched)
    watched.listeners.add(text, listener, isWhole)
    return {
      checkedTo: () => watched.checkedTo,
      cancel: () => {
        if (!watched.listeners.delete(text, listener, isWhole) || !watched.listeners.isEmpty) return
        this.#watched.delete(name)
        watched.unwatch()
      },
    }
  }

  #changed(name: string, watched: Watched, isOver: boolean): void {
    const writes = this.#machine.streams.writtenKeys(name)
    const due = new Set<ReadonlySet<Listener>>()
    if (isOver || writes?.identity !== watched.identity || !writes.isCompleteFrom(watched.checkedTo)) {
      // Any key may have changed.
      watched.listeners.find('', true, due)
    } else for (const { key } of writes.rows.from(watched.checkedTo)) watched.listeners.find(key, false, due)
    for (const listener of [...due].flatMap((listeners) => [...listeners])) listener(isOver)
    watched.checkedTo = writes?.end ?? 0
  }
}
