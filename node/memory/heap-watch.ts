/**
 * Measures how much of this node's heap is live, and turns that into a level of the memory alarm (ADR 61).
 *
 * Only a full garbage collection tells live objects from garbage. V8 makes one when it sees fit, which may be long after
 * the heap has passed a watermark, and never while the node is idle. So the watch also asks for collections.
 */
import type { Clock } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import type { MemoryLevel } from '../../wire/model/management/memory.ts'
import type { Logger } from '../logging/logger.ts'

const MIB = 1024 * 1024

/**
 * The fractions of the heap above which each level of the memory alarm begins. `high` is below one half, because a node
 * that installs the leader's checkpoint holds two states for a while.
 */
export const WATERMARKS = { high: 0.4, critical: 0.6 } as const
/**
 * The hysteresis of the memory alarm, as a fraction of the heap. An alarm level ends when heap use falls this far below
 * the level's threshold. The heap must also grow by this much before another garbage collection is requested.
 */
const MARGIN = 0.05
/** When live objects exceed this share of the heap, V8 soon aborts the process. */
const EXHAUSTED = 0.8
/**
 * The fraction of the heap that may be used while a checkpoint is installed. It exceeds `EXHAUSTED`, since the old
 * state is freed afterwards.
 */
const EXHAUSTED_BY_INSTALL = 0.88
/** The fraction of even a full heap that may be expendable, so that an operator can still change or prune definitions. */
const EXPENDABLE_MIN = 0.02
/** The node warns when the process uses more than this fraction of its container's memory limit. */
const CONTAINER_WARNING = 0.9

/**
 * The largest heap for which a blocking garbage collection is used. Larger heaps are collected incrementally, since a
 * blocking collection takes 2 ms per MiB, and a long pause could cause an election.
 */
const PAUSING_BYTES_MAX = 128 * MIB
/**
 * During a memory alarm, the node collects garbage regularly to see whether the alarm can end. The interval is
 * `RECHECK_PAUSES` times the duration of the last blocking collection, but at least `RECHECK_MS`.
 */
const RECHECK_MS = 1_000
const RECHECK_PAUSES = 10

/**
 * The typed arrays that index queued messages are outside the heap, but should count toward the memory alarm. V8
 * reports them together with transient buffers, which should not count. So the first `BUFFER_ALLOWANCE_BYTES` are
 * ignored, and the rest counts up to `ARRAY_BYTES_PER_MESSAGE_MAX` per queued message.
 */
const BUFFER_ALLOWANCE_BYTES = 256 * MIB
const ARRAY_BYTES_PER_MESSAGE_MAX = 300

/**
 * How many more connections the node accepts after the memory alarm has become critical, so that operators and
 * consumers can still connect.
 */
const CONNECTIONS_RESERVED = 50

export interface Heap {
  readonly limitBytes: number
  /** The size of the old generation, including its garbage. */
  usedBytes(): number
  /** The size of all typed arrays and buffers, which are outside the heap. */
  arrayBytes(): number
  /** Runs a full, blocking garbage collection. */
  collectNow(): void
  /** Requests a full, incremental garbage collection, which may begin many seconds later. */
  collectSoon(): void
  /** Calls `onCollected` after each garbage collection. Returns a function that unsubscribes. */
  observe(onCollected: (isFull: boolean) => void): () => void
  /** The share of its container's memory limit that the process uses. 0 if it has no limit. */
  containerShare(): number
}

export interface HeapWatchOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly heap: Heap
  /**
   * The heap size that counts as 100 % for the memory alarm. If it is 0, the node only warns, and forces no garbage
   * collections.
   */
  readonly budgetBytes: number
}

export interface HeapListener {
  queuedMessages(): number
  onLevelChanged(): void
}

/** Memory that the node can give up at any time, such as the copies of dry runs. It never raises the memory alarm. */
export interface Expendable {
  readonly bytes: number
  /** Gives up what exceeds `HeapWatch.expendableBytesMax`. Called after each measurement. */
  shrink(): void
}

export class HeapWatch {
  readonly limitBytes: number
  readonly raisesAlarm: boolean
  expendable: Expendable | undefined
  readonly #options: HeapWatchOptions
  #listener: HeapListener | undefined
  #stopObserving: (() => void) | undefined
  #liveBytes = 0
  #level: MemoryLevel = 'none'
  #isExhausted = false
  #connectionsMax: number | undefined
  #pauseMs = 0
  #cancelRecheck: (() => void) | undefined

  constructor(options: HeapWatchOptions) {
    const { budgetBytes, heap } = options
    this.#options = options
    this.raisesAlarm = budgetBytes > 0
    this.limitBytes = this.raisesAlarm ? Math.min(budgetBytes, heap.limitBytes) : heap.limitBytes
  }

  /**
   * Starts to monitor the heap, after the state is restored and before clients are served. If the heap may be full, it
   * first runs a blocking garbage collection, so that a restarted node does not wrongly report free memory.
   */
  start(listener: HeapListener): void {
    const { heap } = this.#options
    this.#listener = listener
    this.#stopObserving = heap.observe((isFull) => (isFull ? this.#measure() : this.#collectIfGrown()))
    const mayBeFull = this.#bytesInUse() > WATERMARKS.high * this.limitBytes
    if (mayBeFull && !this.raisesAlarm) return
    if (mayBeFull) heap.collectNow()
    this.#measure()
  }

  /**
   * Restores the memory alarm level from before the node's restart, if the heap is still full enough, and requests a
   * garbage collection. The measurement from `start` is outdated, since replaying the log has grown the heap. A new
   * measurement needs a collection, which may take many seconds.
   */
  resume(level: MemoryLevel): void {
    if (!this.raisesAlarm || level === 'none' || level === this.#level || this.#level === 'critical') return
    const bytes = this.#bytesInUse()
    if (levelOf(bytes / this.limitBytes, level) === 'none') return
    this.#liveBytes = bytes
    this.#level = level
    this.#collect()
  }

  get level(): MemoryLevel {
    return this.#level
  }

  get liveBytes(): number {
    return this.#liveBytes
  }

  get expendableBytesMax(): number {
    return Math.max(EXPENDABLE_MIN * this.limitBytes, WATERMARKS.critical * this.limitBytes - this.#liveBytes)
  }

  /**
   * Throws if the heap is too small for the checkpoint that a starting node is restoring. `restored` is the fraction of
   * the checkpoint that has been read so far.
   */
  checkRestoring(restored: number): void {
    const { heap } = this.#options
    if (this.#exceeds(EXHAUSTED))
      throw new MeshError('LimitExceeded', tooSmallText(heap.limitBytes, heap.usedBytes() / restored))
  }

  /** Returns an error text if the heap is too full to go on replaying the log. Called after each entry at startup. */
  replayShortage(): string | undefined {
    const { heap } = this.#options
    return this.#exceeds(EXHAUSTED) ? tooSmallText(heap.limitBytes, heap.usedBytes()) : undefined
  }

  /**
   * Returns a function to call while a checkpoint is installed. The function returns an error text if the heap cannot
   * hold the old and the new state together.
   */
  watchInstall(): (restored: number) => string | undefined {
    const { heap } = this.#options
    const ownBytes = this.#liveBytes
    return (restored) => {
      if (!this.#exceeds(EXHAUSTED_BY_INSTALL)) return undefined
      const stateBytes = Math.max(ownBytes, (heap.usedBytes() - ownBytes) / restored)
      return tooSmallText(heap.limitBytes, stateBytes)
    }
  }

  /** Whether the memory alarm allows one more connection. `connections` is the number that the node has now. */
  hasRoom(connections: number): boolean {
    if (this.#level !== 'critical' || !this.raisesAlarm) return true
    this.#connectionsMax ??= connections + CONNECTIONS_RESERVED
    return connections < this.#connectionsMax
  }

  warnings(): string[] {
    const warnings: string[] = []
    if (this.#level !== 'none') {
      const use = `the heap of this node holds ${mibOf(this.#liveBytes)} of ${mibOf(this.limitBytes)} MiB`
      warnings.push(this.raisesAlarm ? use : `${use}: set heapBudgetBytes to refuse messages before it is full`)
    }
    if (this.#options.heap.containerShare() > CONTAINER_WARNING)
      warnings.push("this process uses more than 90% of its container's memory")
    return warnings
  }

  stop(): void {
    this.#stopObserving?.()
    this.#cancelRecheck?.()
  }

  #exceeds(share: number): boolean {
    const { heap } = this.#options
    return this.raisesAlarm && exceeds(heap, share * heap.limitBytes)
  }

  #bytesInUse(): number {
    const { heap } = this.#options
    const explainedBytes = ARRAY_BYTES_PER_MESSAGE_MAX * this.#listener!.queuedMessages()
    return heap.usedBytes() + Math.max(0, Math.min(heap.arrayBytes() - BUFFER_ALLOWANCE_BYTES, explainedBytes))
  }

  #collectIfGrown(): void {
    if (!this.raisesAlarm) return
    const next = { none: WATERMARKS.high, high: WATERMARKS.critical, critical: EXHAUSTED }[this.#level]
    const dueBytes = Math.max(next * this.limitBytes, this.#liveBytes + MARGIN * this.limitBytes)
    if (this.#options.heap.usedBytes() - (this.expendable?.bytes ?? 0) > dueBytes) this.#collect()
  }

  #collect(): void {
    const { clock, heap } = this.#options
    if (Math.min(heap.usedBytes(), this.#liveBytes + MARGIN * this.limitBytes) > PAUSING_BYTES_MAX) {
      heap.collectSoon()
      return
    }
    const startedMs = clock.now()
    heap.collectNow()
    this.#pauseMs = clock.now() - startedMs
    this.#measure()
  }

  #measure(): void {
    const { clock, heap, logger } = this.#options
    const [inUse, expendable] = [this.#bytesInUse(), this.expendable?.bytes ?? 0]
    // The expendable bytes are an estimate. If it is too high, the rest of the heap must not seem to shrink.
    const liveBytes = Math.max(inUse - expendable, Math.min(inUse, this.#liveBytes))
    const previous = this.#level
    // A sudden drop needs no hysteresis. Otherwise the temporary values of one script could leave the alarm on for good.
    const hasDropped = this.#liveBytes - liveBytes > MARGIN * this.limitBytes
    this.#liveBytes = liveBytes
    this.#level = levelOf(liveBytes / this.limitBytes, hasDropped ? 'none' : previous)
    this.expendable?.shrink()
    this.#cancelRecheck?.()
    if (this.raisesAlarm && this.#level !== 'none')
      this.#cancelRecheck = clock.setTimer(Math.max(RECHECK_MS, RECHECK_PAUSES * this.#pauseMs), () => this.#collect())
    const wasExhausted = this.#isExhausted
    this.#isExhausted = heap.usedBytes() > EXHAUSTED * heap.limitBytes
    if (this.#isExhausted && !wasExhausted) logger.error(tooSmallText(heap.limitBytes, liveBytes))
    if (this.#level === previous) return
    this.#connectionsMax = undefined
    const fields = { level: this.#level, liveBytes, limitBytes: this.limitBytes }
    if (this.#level === 'none') logger.warn('the heap of this node has room again', fields)
    else logger.warn('the heap of this node is filling up', fields)
    this.#listener!.onLevelChanged()
  }
}

/** Whether the live objects exceed this size. May run a blocking garbage collection to find out. */
function exceeds(heap: Heap, bytes: number): boolean {
  // A collection that only completes an incremental one keeps what has died since that began, so it may take two.
  for (let i = 0; i < 2 && heap.usedBytes() > bytes; i++) heap.collectNow()
  return heap.usedBytes() > bytes
}

/**
 * Returns a function to call after reading each chunk of a backup's state. The function throws unless the heap can hold
 * `copies` copies of the state read so far. So the program fails with a clear error before V8 aborts it.
 */
export function watchBackup(heap: Heap): (copies: number) => void {
  const ownBytes = heap.usedBytes()
  return (copies) => {
    if (!exceeds(heap, ownBytes + Math.max(0, EXHAUSTED * heap.limitBytes - ownBytes) / copies)) return
    const option = `NODE_OPTIONS=--max-old-space-size=${128 * Math.ceil((2 * heap.limitBytes) / (128 * MIB))}`
    const cause = `the state in the backup does not fit into this program's heap of ${mibOf(heap.limitBytes)} MiB`
    throw new MeshError('LimitExceeded', `${cause}: run it again with ${option} or more`)
  }
}

function levelOf(share: number, previous: MemoryLevel): MemoryLevel {
  if (share > WATERMARKS.critical - (previous === 'critical' ? MARGIN : 0)) return 'critical'
  return share > WATERMARKS.high - (previous === 'none' ? 0 : MARGIN) ? 'high' : 'none'
}

/**
 * Returns the error text for a state that does not fit into the heap. The text recommends a heap size that is large
 * enough to avoid the memory alarm.
 */
function tooSmallText(limitBytes: number, stateBytes: number): string {
  const neededMib = 128 * Math.ceil(stateBytes / (WATERMARKS.high - MARGIN) / (128 * MIB))
  return `the state of the cluster does not fit into this node's heap of ${mibOf(limitBytes)} MiB: start the node with NODE_OPTIONS=--max-old-space-size=${neededMib} or more, and raise its heapBudgetBytes if that is set`
}

function mibOf(bytes: number): number {
  return Math.round(bytes / MIB)
}
