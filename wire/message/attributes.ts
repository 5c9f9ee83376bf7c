/**
 * Attributes: the options of a message that the cluster reads, such as a delay. A publish frame has a column for an
 * attribute only if one of its messages uses the attribute, so other frames cost nothing more. Attributes exist since
 * machine version 4.
 *
 *     f64[count] for each attribute that the frame has | u32 bytes of the strings | strings: (u16 length, UTF-8)*
 *
 * The strings are present only if an attribute is a string. A column has 0 for messages without the attribute.
 * Otherwise it has the value plus 1, or the number of the string, from 1 on.
 */
import { limits } from '../limits.ts'
import { MACHINE_VERSION } from '../machine-version.ts'
import {
  afterByteOrderMark,
  checkText,
  copyText,
  type ReadyText,
  readFrequentText,
  readText,
  readyText,
  writeText,
} from '../values/utf8.ts'

export interface MessageAttributes {
  /** How long the message may stay in a queue, milliseconds. */
  readonly ttlMs?: number | undefined
  /** How long after its publication the message is enqueued, milliseconds. */
  readonly delayMs?: number | undefined
  /** The wall-clock time at which the message is enqueued, milliseconds. */
  readonly deliverAtMs?: number | undefined
  /** Messages with a higher priority are delivered first. */
  readonly priority?: number | undefined
  /** 1: the message is rejected if it is routed to no queue. */
  readonly requireQueue?: number | undefined
  /** Messages with the same key are delivered one at a time, in order. */
  readonly key?: string | undefined
  /** The deduplication id: a message whose id was seen within the window is not stored again. */
  readonly dedupId?: string | undefined
  /** The deduplication window, milliseconds. */
  readonly dedupMs?: number | undefined
  /**
   * The stream that stores the message regardless of its bindings. The sender learns the message's offset in this
   * stream. Since machine version 5.
   */
  readonly stream?: string | undefined
  /**
   * With `stream`: the offset that the last message of the key must have, and whether the write deletes the key,
   * encoded by `keyWriteOf` (wire/model/stream.ts).
   */
  readonly keyWrite?: number | undefined
  /**
   * With `stream`: the partition of that stream, modulo the number of its partitions, in place of the one that the key
   * chooses. Since machine version 6.
   */
  readonly partition?: number | undefined
  /** How many failures make the message a dead letter. 0 means the queue's setting. Since machine version 6. */
  readonly maxAttempts?: number | undefined
  /**
   * With `stream`: the message is rejected unless that stream has this id. `streamId`, `linkSource` and `skipsBindings`
   * are for the messages that links copy from other clusters, and exist since machine version 7.
   */
  readonly streamId?: number | undefined
  /**
   * With `stream`: the source cluster of a message that a link copies, and for each bound stream that has its own link
   * from that cluster, whether it gets the message (wire/model/links/marker.ts).
   */
  readonly linkSource?: string | undefined
  /** With `stream`: 1 if no other stream and no queue gets the message. */
  readonly skipsBindings?: number | undefined
  /** A `DedupMode`: the `dedupId` stays in use as long as the message is in its queue. Since machine version 7. */
  readonly dedupMode?: number | undefined
  /** With `stream`: the message is rejected if the cluster's clock has passed this time. Since machine version 11. */
  readonly deadlineMs?: number | undefined
}

/** The values of the attribute `dedupMode`. If it is absent or 0, a `dedupId` is remembered for `dedupMs`. */
export const DedupMode = { untilEnded: 1, debounce: 2 } as const

export function dedupOptionOf(mode: number): string {
  return mode === DedupMode.debounce ? 'debounce' : 'dedupUntil'
}

/** The attributes that usually differ from one message to the next. Consecutive messages usually share the others. */
type OwnAttribute = 'key' | 'priority' | 'dedupId'
export type CommonAttributes = Omit<MessageAttributes, OwnAttribute>

/** The attributes of a publish without options. Writers and readers share this object, and skip all other attributes. */
export const queueRequired: MessageAttributes = { requireQueue: 1 }

const DEADLINE_MS_MAX = Number.MAX_SAFE_INTEGER - 1

type AttributeName = keyof MessageAttributes

interface AttributeType {
  /** The attribute's limit: the most bytes if it is a string, or the highest value if it is a number. */
  readonly max: number
  readonly isText?: true
  readonly machineVersion: number
}

/**
 * The limit and the machine version of each attribute. An attribute's position in this table is its bit in the header
 * of frames, so new attributes go to the end. A header has room for 32 (wire/frames/publish-header.ts).
 */
const types: Readonly<Record<AttributeName, AttributeType>> = {
  ttlMs: { max: limits.ttlMsMax, machineVersion: 4 },
  delayMs: { max: limits.ageMsMax, machineVersion: 4 },
  deliverAtMs: { max: Number.MAX_SAFE_INTEGER - 1, machineVersion: 4 },
  priority: { max: limits.priorityMax, machineVersion: 4 },
  requireQueue: { max: 1, machineVersion: 4 },
  key: { max: limits.nameBytesMax, isText: true, machineVersion: 4 },
  dedupId: { max: limits.nameBytesMax, isText: true, machineVersion: 4 },
  dedupMs: { max: limits.dedupMsMax, machineVersion: 4 },
  stream: { max: limits.nameBytesMax, isText: true, machineVersion: 5 },
  keyWrite: { max: Number.MAX_SAFE_INTEGER - 1, machineVersion: 5 },
  partition: { max: 2 ** 31 - 1, machineVersion: 6 },
  maxAttempts: { max: limits.attemptsMax, machineVersion: 6 },
  streamId: { max: Number.MAX_SAFE_INTEGER - 1, machineVersion: 7 },
  linkSource: { max: limits.nameBytesMax, isText: true, machineVersion: 7 },
  skipsBindings: { max: 1, machineVersion: 7 },
  dedupMode: { max: DedupMode.debounce, machineVersion: 7 },
  deadlineMs: { max: DEADLINE_MS_MAX, machineVersion: 11 },
}
const names = Object.keys(types) as AttributeName[]
const VALUE_BYTES = 8
const TEXTS_HEADER_BYTES = 4

/** The bit mask of all attributes that this release knows. */
export const ATTRIBUTE_BITS = 2 ** names.length - 1

const bitsByVersion = Array.from({ length: MACHINE_VERSION + 1 }, (_, version) => {
  return 2 ** names.filter((name) => types[name].machineVersion <= version).length - 1
})

/** The bit mask of the attributes that a machine version knows. A frame with a higher mask has an unknown attribute. */
export function attributeBitsIn(machineVersion: number): number {
  return bitsByVersion[machineVersion]!
}

/** The index of each attribute in `types`, which is also its bit in the header of a frame. */
const indexes = Object.fromEntries(names.map((name, index) => [name, index])) as Record<AttributeName, number>

/** The bit mask of the attributes that decide a message's place in a queue. */
export const ORDERING_BITS = (1 << indexes.key) | (1 << indexes.priority)

const REQUIRE_QUEUE_BIT = 1 << indexes.requireQueue
export const DELAY_BIT = 1 << indexes.delayMs
export const DEADLINE_BIT = 1 << indexes.deadlineMs

/** The bytes of one more attribute in a frame with `count` messages. */
export function columnBytes(count: number): number {
  return VALUE_BYTES * count
}

function encodeDeadline(deadlineMs: number): number {
  return Math.min(Math.max(0, deadlineMs), DEADLINE_MS_MAX) + 1
}

export class AttributeWriter {
  /**
   * The encoded values, indexed by attribute (in the order of `types`) and then by message. 0 means that the message
   * lacks the attribute. An attribute that no message has gets no array.
   */
  readonly #columns: (number[] | undefined)[] = []
  #bits = 0
  /** How many different attributes the messages use. Each adds 8 bytes per message to the frame. */
  #width = 0
  /** The number of each key and stream name in the frame's list of strings. These repeat often, and are stored once. */
  readonly #keys = new Map<string, number>()
  readonly #textBytes: ReadyText[] = []
  #textsSize = 0

  /** The attributes are read one by one, since a loop over their names would take several times as long. */
  add(message: number, attributes: MessageAttributes): void {
    if (attributes === queueRequired) return this.#put(message, indexes.requireQueue, 2)
    const { ttlMs, delayMs, deliverAtMs, priority, requireQueue, key, dedupId, dedupMs, stream, keyWrite } = attributes
    if (ttlMs !== undefined) this.#put(message, indexes.ttlMs, ttlMs + 1)
    if (delayMs !== undefined) this.#put(message, indexes.delayMs, delayMs + 1)
    if (deliverAtMs !== undefined) this.#put(message, indexes.deliverAtMs, deliverAtMs + 1)
    if (priority !== undefined) this.#put(message, indexes.priority, priority + 1)
    if (requireQueue !== undefined) this.#put(message, indexes.requireQueue, requireQueue + 1)
    if (key !== undefined) this.#put(message, indexes.key, this.#numberOf(key))
    if (dedupId !== undefined) this.#put(message, indexes.dedupId, this.#addText(dedupId))
    if (dedupMs !== undefined) this.#put(message, indexes.dedupMs, dedupMs + 1)
    if (stream !== undefined) this.#put(message, indexes.stream, this.#numberOf(stream))
    if (keyWrite !== undefined) this.#put(message, indexes.keyWrite, keyWrite + 1)
    if (attributes.partition !== undefined) this.#put(message, indexes.partition, attributes.partition + 1)
    if (attributes.maxAttempts !== undefined) this.#put(message, indexes.maxAttempts, attributes.maxAttempts + 1)
    const { streamId, linkSource, skipsBindings, dedupMode } = attributes
    if (streamId !== undefined) this.#put(message, indexes.streamId, streamId + 1)
    if (linkSource !== undefined) this.#put(message, indexes.linkSource, this.#numberOf(linkSource))
    if (skipsBindings !== undefined) this.#put(message, indexes.skipsBindings, skipsBindings + 1)
    if (dedupMode !== undefined) this.#put(message, indexes.dedupMode, dedupMode + 1)
    if (attributes.deadlineMs !== undefined) this.addDeadline(message, attributes.deadlineMs)
  }

  /** No later message may have a deadline yet. */
  addDeadline(message: number, deadlineMs: number): void {
    this.#put(message, indexes.deadlineMs, encodeDeadline(deadlineMs))
  }

  #put(message: number, index: number, value: number): void {
    const column = this.#columns[index] ?? this.#addColumn(index)
    while (column.length < message) column.push(0)
    column.push(value)
  }

  #addColumn(index: number): number[] {
    const column: number[] = []
    this.#columns[index] = column
    this.#bits += 2 ** index
    this.#width++
    return column
  }

  #numberOf(key: string): number {
    const known = this.#keys.get(key)
    if (known !== undefined) return known
    const number = this.#addText(key)
    this.#keys.set(key, number)
    return number
  }

  /** Appends a string to the frame's list of strings, and returns its number there. */
  #addText(text: string): number {
    const bytes = readyText(text)
    this.#textsSize += 2 + bytes.length
    return this.#textBytes.push(bytes)
  }

  get bits(): number {
    return this.#bits
  }

  size(count: number): number {
    const texts = this.#textsSize === 0 ? 0 : TEXTS_HEADER_BYTES + this.#textsSize
    return VALUE_BYTES * this.#width * count + texts
  }

  write(frame: Uint8Array, view: DataView, start: number, count: number): void {
    let at = start
    for (const column of this.#columns) {
      if (column === undefined) continue
      for (let i = 0; i < column.length; i++) view.setFloat64(at + VALUE_BYTES * i, column[i]!, true)
      at += VALUE_BYTES * count
    }
    if (this.#textsSize === 0) return
    view.setUint32(at, this.#textsSize, true)
    at += TEXTS_HEADER_BYTES
    for (const text of this.#textBytes) {
      view.setUint16(at, text.length, true)
      writeText(frame, at + 2, text)
      at += 2 + text.length
    }
  }
}

/** The columns of all frames with the same attribute bits. */
interface Layout {
  readonly bits: number
  readonly names: readonly AttributeName[]
  /** The number of each attribute's column, from 1 on. It is 0 if no message has the attribute. */
  readonly columns: Readonly<Record<AttributeName, number>>
  /** The columns that `isAlike` compares: those of all attributes but key, priority and `dedupId`. */
  readonly common: readonly number[]
  readonly hasTexts: boolean
}

const LAYOUTS_MAX = 256
const layouts = new Map<number, Layout>()

function addLayout(bits: number): Layout {
  const used = names.filter((_, i) => (bits & (1 << i)) !== 0)
  const columns = Object.fromEntries(names.map((name) => [name, used.indexOf(name) + 1])) as Layout['columns']
  const { key, priority, dedupId, ...others } = columns
  const common = Object.values(others).filter((column) => column > 0)
  const layout = { bits, names: used, columns, common, hasTexts: used.some((name) => types[name].isText) }
  if (layouts.size === LAYOUTS_MAX) layouts.clear()
  layouts.set(bits, layout)
  return layout
}

/** The attributes of a frame, read in place. Only `isValid` may be called for a frame that was not validated. */
export class AttributeReader {
  /** The offset in the frame at which the attributes and their strings end. */
  readonly end: number
  readonly #bytes: Uint8Array
  readonly #view: DataView
  readonly #start: number
  readonly #count: number
  readonly #layout: Layout
  readonly #columns: Layout['columns']
  readonly #textsAt: number
  /** The offsets of the attribute strings that were located so far. The last item is where the next string begins. */
  #textStarts: number[]
  /** Whether keys and ids lose a leading byte-order mark when they are read, as they did in machine version 4. */
  dropsByteOrderMarks = false
  /** True if `isValid` has found that `isAlike` holds for all messages. */
  areAllAlike = false

  constructor(bytes: Uint8Array, view: DataView, start: number, count: number, bits: number) {
    this.#bytes = bytes
    this.#view = view
    this.#start = start
    this.#count = count
    this.#layout = layouts.get(bits) ?? addLayout(bits)
    const { names, columns, hasTexts } = this.#layout
    this.#columns = columns
    const columnsEnd = start + VALUE_BYTES * count * names.length
    this.#textsAt = columnsEnd + (hasTexts ? TEXTS_HEADER_BYTES : 0)
    this.#textStarts = [this.#textsAt]
    const isTruncated = this.#textsAt > view.byteLength
    this.end = this.#textsAt + (hasTexts && !isTruncated ? view.getUint32(columnsEnd, true) : 0)
  }

  /** Whether the two messages have the same attributes, apart from key, priority and `dedupId`. */
  isAlike(message: number, other: number): boolean {
    for (const column of this.#layout.common) if (!this.#isSameIn(column, message, other)) return false
    return true
  }

  /** Whether the two messages have the same key and the same priority, and neither has a `dedupId`. */
  isOrderedAlike(message: number, other: number): boolean {
    const { key, priority } = this.#columns
    if (key !== 0 && !this.#isSameIn(key, message, other)) return false
    if (priority !== 0 && !this.#isSameIn(priority, message, other)) return false
    return !this.hasDedupId(message) && !this.hasDedupId(other)
  }

  #isSameIn(column: number, message: number, other: number): boolean {
    const at = this.#offsetOf(column, message)
    return this.#view.getFloat64(at, true) === this.#view.getFloat64(at + VALUE_BYTES * (other - message), true)
  }

  #offsetOf(column: number, message: number): number {
    return this.#start + VALUE_BYTES * ((column - 1) * this.#count + message)
  }

  of(message: number): MessageAttributes {
    // The fields are copied one by one, since a spread with further fields is very slow in Node 20.
    const common = this.commonOf(message)
    const { ttlMs, delayMs, deliverAtMs, requireQueue, dedupMs, stream, keyWrite, partition, maxAttempts } = common
    return {
      ttlMs,
      delayMs,
      deliverAtMs,
      requireQueue,
      dedupMs,
      stream,
      keyWrite,
      partition,
      maxAttempts,
      streamId: common.streamId,
      linkSource: common.linkSource,
      skipsBindings: common.skipsBindings,
      dedupMode: common.dedupMode,
      deadlineMs: common.deadlineMs,
      priority: this.priorityOf(message),
      key: this.keyOf(message),
      dedupId: this.#textIn(this.#columns.dedupId, message),
    } satisfies Record<AttributeName, unknown>
  }

  /** Returns the attributes of a message without key, priority and `dedupId`, which is faster than `of`. */
  commonOf(message: number): CommonAttributes {
    if (this.#layout.bits === REQUIRE_QUEUE_BIT && this.#numberIn(1, message) === 1) return queueRequired
    const { ttlMs, delayMs, deliverAtMs, requireQueue, dedupMs, stream, keyWrite } = this.#columns
    return {
      ttlMs: this.#numberIn(ttlMs, message),
      delayMs: this.#numberIn(delayMs, message),
      deliverAtMs: this.#numberIn(deliverAtMs, message),
      requireQueue: this.#numberIn(requireQueue, message),
      dedupMs: this.#numberIn(dedupMs, message),
      stream: this.#frequentTextIn(stream, message),
      keyWrite: this.#numberIn(keyWrite, message),
      partition: this.#numberIn(this.#columns.partition, message),
      maxAttempts: this.#numberIn(this.#columns.maxAttempts, message),
      streamId: this.#numberIn(this.#columns.streamId, message),
      linkSource: this.#frequentTextIn(this.#columns.linkSource, message),
      skipsBindings: this.#numberIn(this.#columns.skipsBindings, message),
      dedupMode: this.#numberIn(this.#columns.dedupMode, message),
      deadlineMs: this.#numberIn(this.#columns.deadlineMs, message),
    } satisfies Record<keyof CommonAttributes, unknown>
  }

  deadlineOf(message: number): number | undefined {
    return this.#numberIn(this.#columns.deadlineMs, message)
  }

  /** Overwrites the deadline of a message in the frame's bytes, if it has one. */
  renewDeadline(message: number, deadlineMs: number): void {
    const column = this.#columns.deadlineMs
    if (this.#numberIn(column, message) !== undefined)
      this.#view.setFloat64(this.#offsetOf(column, message), encodeDeadline(deadlineMs), true)
  }

  get isOrdered(): boolean {
    return this.#columns.key + this.#columns.priority > 0
  }

  get hasAppends(): boolean {
    return this.#columns.stream + this.#columns.keyWrite > 0
  }

  get hasDedupIds(): boolean {
    return this.#columns.dedupId > 0
  }

  hasDedupId(message: number): boolean {
    return this.#numberIn(this.#columns.dedupId, message) !== undefined
  }

  keyOf(message: number): string | undefined {
    return this.#frequentTextIn(this.#columns.key, message)
  }

  partitionIn(stream: string, message: number): number | undefined {
    const partition = this.#numberIn(this.#columns.partition, message)
    return partition !== undefined && this.#frequentTextIn(this.#columns.stream, message) === stream
      ? partition
      : undefined
  }

  priorityOf(message: number): number | undefined {
    return this.#numberIn(this.#columns.priority, message)
  }

  /** Copies the `dedupId` of a message that has one, as UTF-8 to `at`. Returns the offset after it. */
  copyDedupId(message: number, to: Uint8Array, at: number): number {
    const number = this.#numberIn(this.#columns.dedupId, message)!
    return copyText(this.#bytes, this.#startOf(number), this.#endOf(number), to, at)
  }

  /** The offset of the message's key or `dedupId`, as two bytes of length and then UTF-8. 0 if it has none. */
  textOffsetOf(message: number, isKey: boolean): number {
    const number = this.#numberIn(isKey ? this.#columns.key : this.#columns.dedupId, message)
    if (number === undefined) return 0
    this.#findTexts(number)
    return this.#textStarts[number]!
  }

  #numberIn(column: number, message: number): number | undefined {
    if (column === 0) return undefined
    const value = this.#view.getFloat64(this.#offsetOf(column, message), true)
    return value === 0 ? undefined : value - 1
  }

  #frequentTextIn(column: number, message: number): string | undefined {
    const number = this.#numberIn(column, message)
    return number === undefined ? undefined : readFrequentText(this.#bytes, this.#startOf(number), this.#endOf(number))
  }

  #textIn(column: number, message: number): string | undefined {
    const number = this.#numberIn(column, message)
    return number === undefined ? undefined : readText(this.#bytes, this.#startOf(number), this.#endOf(number))
  }

  /**
   * Whether all attribute values and strings are valid and within their limits. The caller must have checked that the
   * frame reaches `end`. Never throws.
   */
  isValid(ttlMsMax: number): boolean {
    let texts: number
    try {
      texts = this.#checkTexts()
    } catch {
      return false
    }
    let at = this.#start
    let areAllAlike = true
    for (const name of this.#layout.names) {
      const max = types[name].isText ? texts : (name === 'ttlMs' ? ttlMsMax : types[name].max) + 1
      const isCommon = this.#layout.common.includes(this.#columns[name])
      let previous: number | undefined
      for (const end = at + VALUE_BYTES * this.#count; at < end; at += VALUE_BYTES) {
        const value = this.#view.getFloat64(at, true)
        if (value === previous) continue
        if (!Number.isInteger(value) || value < 0 || value > max) return false
        if (isCommon && previous !== undefined) areAllAlike = false
        previous = value
      }
    }
    this.areAllAlike = areAllAlike
    return true
  }

  #startOf(text: number): number {
    this.#findTexts(text)
    const start = this.#textStarts[text]! + 2
    return this.dropsByteOrderMarks ? afterByteOrderMark(this.#bytes, start, this.#endOf(text)) : start
  }

  #endOf(text: number): number {
    return this.#textStarts[text + 1]!
  }

  /**
   * Finds the offsets of the attribute strings up to number `last`. It decodes none, since a frame may have thousands
   * and be read for one message.
   */
  #findTexts(last: number): void {
    const starts = this.#textStarts
    while (starts.length <= last + 1) {
      const start = starts[starts.length - 1]!
      starts.push(start + 2 + this.#view.getUint16(start, true))
    }
  }

  /** Validates the attribute strings and returns their number. Throws if one is truncated, too long or not UTF-8. */
  #checkTexts(): number {
    const starts = [this.#textsAt]
    for (let at = this.#textsAt; at < this.end; starts.push(at)) {
      const start = at + 2
      if (start > this.end) throw new RangeError('a string is truncated')
      at = start + this.#view.getUint16(at, true)
      if (at > this.end || at - start > limits.nameBytesMax) throw new RangeError('a string is truncated, or too long')
      checkText(this.#bytes, start, at)
    }
    this.#textStarts = starts
    return starts.length - 1
  }
}
