/** A log with small segments on a simulated disk, which tests fill and compact. */
import { join } from 'node:path'
import { isSpareName, segmentSequence } from '../../../node/storage/log/segment.ts'
import { nothingRemoved, type SegmentManifest, withRemoved } from '../../../node/storage/store/segment-manifest.ts'
import type { Wal, WalOptions } from '../../../node/storage/wal.ts'
import { type Entry, EntryType } from '../../../raft/index.ts'
import { directory, group, World } from './world.ts'

export const segmentBytes = 8192

export function entry(index: number, bytes: number): Entry {
  return { index, term: 1, type: EntryType.command, data: Buffer.alloc(bytes, `${index} `) }
}

export class Bench {
  readonly world: World
  removed = nothingRemoved
  wal!: Wal
  /** Highest index whose append has resolved. */
  synced = 0
  #next = 1

  constructor(seed = 1) {
    this.world = new World(seed)
  }

  async open(options: Partial<WalOptions> = {}): Promise<void> {
    const read = () => this.removed
    const manifest: SegmentManifest = {
      get value() {
        return read()
      },
      remove: async (sequences) => {
        this.removed = withRemoved(this.removed, sequences)
      },
    }
    this.wal = await this.world.open({ segmentBytes, manifest, idleMarkerMs: 1e9, ...options })
    this.#next = this.wal.group(group).recovered().lastIndex + 1
  }

  /** Writes one entry a batch. Seven of them fill a segment. */
  async fill(entries: number, bytes = 700): Promise<void> {
    for (let i = 0; i < entries; i++) {
      const index = this.#next++
      const hardState = { term: 1, vote: 'n1', commit: index - 1 }
      await this.wal.group(group).append({ hardState, entries: [entry(index, bytes)] })
      this.synced = index
    }
  }

  compact(firstIndex: number, isLowOnSpace = false): Promise<unknown> {
    return this.wal.compact({ group, firstIndex, live: new Set(), isLowOnSpace })
  }

  get #names(): string[] {
    return this.world.files.paths(directory).map((path) => path.slice(directory.length + 1))
  }

  get spares(): string[] {
    return this.#names.filter(isSpareName)
  }

  get segments(): number[] {
    return this.#names.flatMap((name) => segmentSequence(name) ?? [])
  }

  /** Where the simulated disk keeps the file. This stays the same as long as it is the same file. */
  placeOf(name: string): ArrayBufferLike {
    return this.world.files.contents(join(directory, name)).buffer
  }
}
