/**
 * The interpreter's memory, and images of it. From low to high addresses it holds static data, a scratch area for the
 * host, the C stack, and the heap. After `restore`, every byte is the same on all nodes, whatever has run before.
 */
import { Buffer } from 'node:buffer'
import type { Api } from './api.ts'
import { interpreterFault } from './limits.ts'

const SCRATCH_START = 30_272
const SCRATCH_BYTES = 2 * 1024 * 1024
/** The address in the interpreter's memory between its C stack, which grows down, and its heap, which grows up. */
const HEAP_START = 4_224_576
/** The address of the variable in which `sbrk` keeps the end of the heap. The heap never shrinks. */
const HEAP_END_AT = 26_556
/** The red zone: a C function that calls no other function may use this many bytes beyond the stack pointer. */
const RED_ZONE_BYTES = 128
/** Up to this length, a loop copies a string faster than a call into Node does. */
const SHORT_STRING_BYTES = 40

/** The number of slots in the cache of decoded Lua strings (a power of two), and the longest string that it holds. */
const CACHED_STRINGS = 1024
const CACHED_STRING_BYTES = 64
/** The text of a Lua string follows two words: its hash and its length. */
const HEADER_WORDS = 2
const COPY_WORDS = HEADER_WORDS + CACHED_STRING_BYTES / 4

export interface Image {
  readonly statics: Uint8Array
  readonly heap: Uint8Array
}

export class Memory {
  readonly bytes: Buffer
  readonly words: Int32Array
  readonly floats: Float64Array
  readonly #api: Api
  readonly #strings = new Array<string>(CACHED_STRINGS).fill('')
  /** The header and the text of each cached string, as they were in the memory. */
  readonly #copies = new Int32Array(CACHED_STRINGS * COPY_WORDS)
  #scratchUsed = 0

  constructor(api: Api) {
    this.#api = api
    this.bytes = Buffer.from(api.memory.buffer)
    this.words = new Int32Array(api.memory.buffer)
    this.floats = new Float64Array(api.memory.buffer)
    api.set_stackLow(HEAP_START)
  }

  /** The end of the memory that the last run has used. */
  get usedBytes(): number {
    return this.word(HEAP_END_AT)
  }

  word(address: number): number {
    return this.words[address >> 2]!
  }

  /**
   * Reads the text at `address`, which belongs to a Lua string. Scripts pass the same commands, keys and fields again and
   * again, so short strings are cached by Lua's hash of them. The bytes are always compared, a word at a time, so the
   * cache cannot change a result.
   */
  text(address: number, length: number): string {
    if (length > CACHED_STRING_BYTES) return this.bytes.toString('latin1', address, address + length)
    const { words } = this
    const copies = this.#copies
    const from = (address >> 2) - HEADER_WORDS
    const slot = words[from]! & (CACHED_STRINGS - 1)
    const to = slot * COPY_WORDS
    // The last word may reach beyond the text, which at worst causes a needless miss.
    const count = HEADER_WORDS + ((length + 3) >> 2)
    let i = 0
    while (i < count && copies[to + i] === words[from + i]) i++
    if (i < count) {
      for (; i < count; i++) copies[to + i] = words[from + i]!
      this.#strings[slot] = this.bytes.toString('latin1', address, address + length)
    }
    return this.#strings[slot]!
  }

  /**
   * Copies the text into the interpreter's memory, and returns its address. Call `release` before staging another text.
   */
  stage(text: string): number {
    const { bytes } = this
    const { length } = text
    const address = length <= SCRATCH_BYTES ? SCRATCH_START : this.#api.malloc(length)
    if (address <= 0 || address + length > bytes.length) throw interpreterFault
    if (address === SCRATCH_START && length > this.#scratchUsed) this.#scratchUsed = length
    if (length > SHORT_STRING_BYTES) bytes.write(text, address, length, 'latin1')
    else for (let i = 0; i < length; i++) bytes[address + i] = text.charCodeAt(i)
    return address
  }

  release(address: number): void {
    if (address !== SCRATCH_START) this.#api.free(address)
  }

  snapshot(): Image {
    return {
      statics: new Uint8Array(this.bytes.subarray(0, SCRATCH_START)),
      heap: new Uint8Array(this.bytes.subarray(HEAP_START, this.word(HEAP_END_AT))),
    }
  }

  restore({ statics, heap }: Image): void {
    this.#zero(SCRATCH_START, SCRATCH_START + this.#scratchUsed)
    this.#zero(this.#api.get_stackLow() - RED_ZONE_BYTES, HEAP_START)
    this.#zero(HEAP_START + heap.length, this.word(HEAP_END_AT))
    this.bytes.set(statics)
    this.bytes.set(heap, HEAP_START)
    this.#scratchUsed = 0
    this.#api.set_stackLow(HEAP_START)
    this.#api.set_stackPointer(HEAP_START)
  }

  #zero(start: number, end: number): void {
    this.words.fill(0, start >> 2, (end + 3) >> 2)
  }
}
