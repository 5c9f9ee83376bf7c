/**
 * Wakes the readers that wait for one key or one prefix, in a store or in a stream with keys. Each change of the stream is
 * examined once for all of them, so a write costs nothing for the readers of other keys.
 */
import type { StreamCursor } from '../../../wire/model/stream.ts'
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
  /** The listeners by the length of their prefix, and then by the prefix. A whole key has the length `WHOLE_KEY`. */
  readonly byLength: Map<number, Map<string, Set<Listener>>>
  readonly unwatch: () => void
  checkedTo: number
}

const WHOLE_KEY = Number.POSITIVE_INFINITY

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
      byLength: new Map(),
      checkedTo: writes.end,
      unwatch: this.#reader.watch(name, (isOver) => this.#changed(name, watched, isOver)),
    }
    const length = key === undefined ? text.length : WHOLE_KEY
    const byText = watched.byLength.get(length) ?? new Map<string, Set<Listener>>()
    const listeners = byText.get(text) ?? new Set()
    this.#watched.set(name, watched)
    watched.byLength.set(length, byText.set(text, listeners.add(listener)))
    return {
      checkedTo: () => watched.checkedTo,
      cancel: () => {
        if (!listeners.delete(listener) || listeners.size > 0) return
        byText.delete(text)
        if (byText.size === 0) watched.byLength.delete(length)
        if (watched.byLength.size > 0) return
        this.#watched.delete(name)
        watched.unwatch()
      },
    }
  }

  #changed(name: string, watched: Watched, isOver: boolean): void {
    const writes = this.#machine.streams.writtenKeys(name)
    const due = new Set<Set<Listener> | undefined>()
    if (isOver || writes?.identity !== watched.identity || !writes.isCompleteFrom(watched.checkedTo)) {
      for (const byText of watched.byLength.values()) for (const listeners of byText.values()) due.add(listeners)
    } else {
      for (const { key } of writes.rows.from(watched.checkedTo))
        for (const [length, byText] of watched.byLength) due.add(byText.get(key.slice(0, length)))
    }
    for (const listener of [...due].flatMap((listeners) => [...(listeners ?? [])])) listener(isOver)
    watched.checkedTo = writes?.end ?? 0
  }
}
