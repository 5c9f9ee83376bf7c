/**
 * This node's record of what has happened to messages (docs/internals/JOURNAL.md). It is derived from applying entries,
 * and lies outside the replicated state. A failure makes it shorter, but never wrong, and never stops the node.
 */
import type { Clock } from '../../raft/index.ts'
import { every } from '../base/clock.ts'
import type { Logger } from '../logging/logger.ts'
import type { Machine } from '../machine/index.ts'
import type { JournalFiles } from '../storage/journal-files.ts'
import { Blocks } from './blocks.ts'
import type { Asker, Findings, Sought, Viewer } from './findings.ts'
import { type Hash, hashOf } from './ids.ts'
import { lookUp, notBeforeRestore } from './look-up.ts'
import { Reader, sinceMsOf } from './reader.ts'
import { JournalRecorder } from './recorder.ts'
import { Turns } from './turns.ts'

const BLOCK_BYTES_MAX = 2 ** 20
const BLOCK_MS_MAX = 3_600_000
/** Whole blocks are deleted, so a block has at most this share of the journal's size and time. */
const BLOCK_SHARE = 1 / 16
/** The journal's share of the disk space that would be free above the reserve without it. */
const DISK_SHARE = 1 / 20
const TRIM_MS_MAX = 60_000
const ANYBODY: Asker = { user: '', isGone: () => false }

export interface JournalOptions {
  readonly clock: Clock
  /** The cluster's wall clock. */
  readonly wallNow: () => number
  readonly logger: Logger
  /** The machine in the state of its checkpoint, before the replay of the log. */
  readonly machine: Machine
  readonly files: JournalFiles
  /** Of the data directory. It keys the hashes, and tells the files of an earlier life from this one's. */
  readonly incarnation: string
  /** 0 disables the journal. */
  readonly bytesMax: number
  readonly keptMs: number
  /** The free disk space above the reserve, if it is known. */
  readonly spareBytes: () => number | undefined
}

export interface JournalMetrics {
  readonly bytes: number
  /** How far back the journal reaches. */
  readonly ageMs: number
  readonly lostBlocksTotal: number
  readonly skippedIdsTotal: number
}

export class Journal {
  readonly #options: JournalOptions
  readonly #key: Hash
  readonly #blocks: Blocks
  readonly #recorder: JournalRecorder
  readonly #blockMs: number
  readonly #turns = new Turns()
  #loaded = Promise.resolve()
  #stopTrimming: (() => void) | undefined

  constructor(options: JournalOptions) {
    const { bytesMax, files, incarnation, keptMs, logger } = options
    this.#options = options
    this.#key = hashOf(incarnation)
    this.#blockMs = Math.min(BLOCK_MS_MAX, BLOCK_SHARE * keptMs)
    this.#blocks = new Blocks(files, hashOf('files', this.#key)[0]! >>> 0, logger)
    this.#recorder = new JournalRecorder({
      key: this.#key,
      blockBytes: Math.min(BLOCK_BYTES_MAX, BLOCK_SHARE * bytesMax),
      blockMs: this.#blockMs,
      onBlock: (block) => {
        if (this.#stopTrimming === undefined) return
        this.#blocks.add(block)
        this.#trimBlocks()
      },
    })
  }

  get isEnabled(): boolean {
    return this.#options.bytesMax > 0
  }

  /** Undefined if the journal is disabled. */
  get metrics(): JournalMetrics | undefined {
    if (!this.isEnabled) return undefined
    const nowMs = this.#options.wallNow()
    const { span } = this.#blocks.all[0] ?? this.#recorder.block
    return {
      bytes: this.#blocks.bytes,
      ageMs: Math.max(0, nowMs - notBeforeRestore(sinceMsOf(span, nowMs), this.#options.machine, nowMs)),
      lostBlocksTotal: this.#blocks.lost,
      skippedIdsTotal: this.#recorder.skippedIds,
    }
  }

  /** Call it before the first entry is applied. A disabled journal only deletes its files. */
  start(): void {
    const { clock, machine } = this.#options
    this.#loaded = this.#blocks.load(this.isEnabled ? machine.appliedIndex : 0)
    if (!this.isEnabled) return
    machine.record(this.#recorder)
    this.#stopTrimming = every(clock, Math.min(TRIM_MS_MAX, this.#blockMs), () => this.trim())
  }

  /** Resolves when no file is written any more. The open block is left to the next start's replay. */
  stop(): Promise<void> {
    this.#stopTrimming?.()
    this.#stopTrimming = undefined
    return this.flushed()
  }

  /** Resolves when the blocks that have ended are written, and those that were dropped are deleted. */
  async flushed(): Promise<void> {
    const { idle } = this.#blocks
    await idle
    // A failed write goes on to delete files.
    if (idle !== this.#blocks.idle) await this.flushed()
  }

  /** Call it when a checkpoint's snapshot is taken. No replay will record the entries before it again. */
  endBlock(): void {
    this.#recorder.endBlock()
  }

  /** Deletes what is too old, or too large for the free disk space. Call it only between entries. */
  trim(): void {
    if (this.#stopTrimming === undefined) return
    if (this.#recorder.isOld(this.#options.wallNow())) this.#recorder.endBlock()
    this.#trimBlocks()
  }

  #trimBlocks(): void {
    const { bytesMax, keptMs, spareBytes, wallNow } = this.#options
    const share = DISK_SHARE * ((spareBytes() ?? Number.POSITIVE_INFINITY) + this.#blocks.bytes)
    this.#blocks.trim(Math.max(0, Math.min(bytesMax, share)), wallNow() - keptMs)
  }

  /** Finds messages and tells what has happened to them. It works in time slices. */
  async lookUp(sought: Sought, viewer: Viewer, asker = ANYBODY): Promise<Findings> {
    const { clock, machine, wallNow } = this.#options
    if (!this.isEnabled) return { messages: [], sinceMs: wallNow(), gaps: [], isTruncated: false }
    await this.#loaded
    return await this.#turns.run(asker.user, () => {
      this.trim()
      const reader = new Reader(() => [...this.#blocks.all, this.#recorder.block], clock, asker)
      return lookUp({ reader, machine, key: this.#key, wallNow }, sought, viewer)
    })
  }
}
