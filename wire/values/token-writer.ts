/** Writes a sequence of MessagePack tokens. value-writer.ts decides which tokens represent a value. */
import { releaseBuffer, takeBuffer } from '../collections/buffer-pool.ts'

/** Small messages share buffers of this size. Allocating a buffer per message would cost more than encoding it. */
const BUFFER_BYTES = 16 * 1024
/** A new message begins in the current buffer only if at least this many bytes are free. */
const FREE_BYTES_MIN = 512
/** Enough bytes for any token without a payload, and for the header of every other token. */
const TOKEN_BYTES = 16
/** For strings of at least this length, the platform's UTF-8 encoder is faster than a loop in JavaScript. */
const LONG_STRING = 64

const encoder = new TextEncoder()
const loneSurrogate = /\p{Surrogate}/u

export class TooManyBytes extends Error {}

export class TokenWriter {
  /**
   * The buffer that small messages share. A large message gets a separate buffer. Meanwhile `#sharedAt` saves the write
   * position in the shared buffer.
   */
  #shared: Uint8Array = new Uint8Array(BUFFER_BYTES)
  #sharedAt = 0
  /** The buffer that is being written: the one that small messages share, or a large message's own. */
  #bytes: Uint8Array = this.#shared
  #view = new DataView(this.#bytes.buffer)
  #at = 0
  #start = 0
  /** The last offset at which a token header is sure to fit into the buffer. Beyond it the buffer must grow first. */
  #safeEnd = BUFFER_BYTES - TOKEN_BYTES
  #bytesMax = 0

  /** Begins a new result, with `reserved` uninitialized bytes at its start for the caller to fill in. */
  begin(reserved: number, bytesMax: number): void {
    if (this.#bytes !== this.#shared) this.undo()
    if (BUFFER_BYTES - this.#at < FREE_BYTES_MIN) this.#move(BUFFER_BYTES, 0)
    this.#start = this.#at
    this.#bytesMax = bytesMax
    if (this.#at + reserved > this.#safeEnd) this.#grow(0, reserved)
    this.#at += reserved
  }

  /**
   * Returns everything that was written since `begin`. A small result shares its buffer with other results. A large
   * result has its own buffer, which the caller may pass to `releaseBuffer`. Throws TooManyBytes.
   */
  end(): Uint8Array {
    const size = this.#at - this.#start
    if (size > this.#bytesMax) throw new TooManyBytes(`${size} bytes`)
    const bytes = this.#bytes
    const result = bytes.subarray(this.#start, this.#at)
    if (bytes === this.#shared) return result
    this.#use(this.#shared, this.#sharedAt)
    // The result keeps its whole buffer in memory. So it is copied if the buffer is over 25 % larger than needed.
    if (bytes.length <= 1.25 * size) return result
    const copy = takeBuffer(size)
    copy.set(result)
    releaseBuffer(bytes)
    return copy
  }

  /** Makes room for this many more bytes at once, so that a large result is not copied each time its buffer doubles. */
  expect(bytes: number): void {
    if (this.#at + bytes > this.#safeEnd) this.#grow(0, bytes)
  }

  /** Discards everything that was written since `begin`. */
  undo(): void {
    if (this.#bytes === this.#shared) this.#at = this.#start
    else this.#use(this.#shared, this.#sharedAt)
  }

  byte(byte: number): void {
    this.#reserve()
    this.#bytes[this.#at++] = byte
  }

  literal(value: boolean | null): void {
    this.byte(value === null ? 0xc0 : value ? 0xc3 : 0xc2)
  }

  number(value: number): void {
    this.#reserve()
    if (value >>> 0 === value && (value !== 0 || !Object.is(value, -0))) {
      if (value < 0x80) this.#bytes[this.#at++] = value
      else if (value < 0x100) this.#token8(0xcc, value)
      else if (value < 0x10000) this.#token16(0xcd, value)
      else this.#token32(0xce, value)
    } else if (value >> 0 === value && value !== 0) {
      if (value >= -0x20) this.#bytes[this.#at++] = value
      else if (value >= -0x80) this.#token8(0xd0, value)
      else if (value >= -0x8000) this.#token16(0xd1, value)
      else this.#token32(0xd2, value)
    } else {
      this.#bytes[this.#at++] = 0xcb
      this.#view.setFloat64(this.#at, value)
      this.#at += 8
    }
  }

  /**
   * Writes a string. A lone surrogate is written like any other character of three bytes. That is not valid UTF-8, but
   * the surrogate is preserved.
   */
  string(text: string): void {
    const { length } = text
    const guess = textHeaderBytes(length)
    if (this.#at + 3 * length > this.#safeEnd) this.#grow(length, 3 * length)
    const first = this.#at + guess
    const bytes = length < LONG_STRING ? this.#characters(text, first) : this.#longText(text, first)
    // The header's size was guessed from the number of characters. If the string has more bytes than characters, the
    // header may be longer, and the string is moved to make room.
    const headerBytes = textHeaderBytes(bytes)
    if (headerBytes > guess) this.#bytes.copyWithin(this.#at + headerBytes, first, first + bytes)
    if (headerBytes === 1) this.#bytes[this.#at++] = 0xa0 | bytes
    else if (headerBytes === 2) this.#token8(0xd9, bytes)
    else if (headerBytes === 3) this.#token16(0xda, bytes)
    else this.#token32(0xdb, bytes)
    this.#at += bytes
  }

  binary(bytes: Uint8Array): void {
    const { length } = bytes
    if (this.#at + length > this.#safeEnd) this.#grow(length, length)
    if (length < 0x100) this.#token8(0xc4, length)
    else if (length < 0x10000) this.#token16(0xc5, length)
    else this.#token32(0xc6, length)
    this.#append(bytes)
  }

  /** Copies bytes that are MessagePack already. */
  encoded(bytes: Uint8Array): void {
    if (this.#at + bytes.length > this.#safeEnd) this.#grow(bytes.length, bytes.length)
    this.#append(bytes)
  }

  /** Writes an extension of `type`. Its content is the byte `first`, followed by `rest`. */
  extension(type: number, first: number, rest: Uint8Array): void {
    const length = rest.length + 1
    if (this.#at + length > this.#safeEnd) this.#grow(length, length)
    if (length < 0x100) this.#token8(0xc7, length)
    else if (length < 0x10000) this.#token16(0xc8, length)
    else this.#token32(0xc9, length)
    this.#bytes[this.#at++] = type
    this.#bytes[this.#at++] = first
    this.#append(rest)
  }

  extensionOfByte(type: number, byte: number): void {
    this.#reserve()
    this.#bytes[this.#at++] = 0xd4
    this.#bytes[this.#at++] = type
    this.#bytes[this.#at++] = byte
  }

  /** Writes a MessagePack extension whose data is one, two or three 32-bit words. */
  extensionOfWords(type: number, words: readonly number[]): void {
    this.#reserve()
    if (words.length === 3) {
      this.#bytes[this.#at++] = 0xc7
      this.#bytes[this.#at++] = 12
    } else this.#bytes[this.#at++] = words.length === 1 ? 0xd6 : 0xd7
    this.#bytes[this.#at++] = type
    for (const word of words) {
      this.#view.setUint32(this.#at, word)
      this.#at += 4
    }
  }

  arrayHeader(length: number): void {
    this.#reserve()
    if (length < 0x10) this.#bytes[this.#at++] = 0x90 | length
    else if (length < 0x10000) this.#token16(0xdc, length)
    else this.#token32(0xdd, length)
  }

  /** Begins an array whose length is not known yet. Pass the result to `closeArray`. */
  openArray(): number {
    this.byte(0x90)
    return this.#at - this.#start
  }

  /** Moves the elements if the array's header has to grow. */
  closeArray(opened: number, length: number): void {
    this.#reserve()
    const first = this.#start + opened
    const end = this.#at
    const more = length < 0x10 ? 0 : length < 0x10000 ? 2 : 4
    if (more > 0) this.#bytes.copyWithin(first + more, first, end)
    this.#at = first - 1
    this.arrayHeader(length)
    this.#at = end + more
  }

  /** Begins a map whose size is not known yet. Pass the result to `closeMap`. */
  openMap(): number {
    this.#reserve()
    this.#at += 3
    return this.#at - this.#start
  }

  closeMap(opened: number, size: number): void {
    const end = this.#at
    this.#at = this.#start + opened - 3
    if (size < 0x10000) {
      this.#token16(0xde, size)
      this.#at = end
      return
    }
    this.#at = end
    this.#reserve()
    const first = this.#start + opened
    this.#bytes.copyWithin(first + 2, first, end)
    this.#at = first - 3
    this.#token32(0xdf, size)
    this.#at = end + 2
  }

  #reserve(): void {
    if (this.#at > this.#safeEnd) this.#grow(0, 0)
  }

  /** Grows the buffer for a token whose payload has at least `least` and at most `most` bytes. */
  #grow(least: number, most: number): void {
    const written = this.#at - this.#start
    if (written + least > this.#bytesMax) throw new TooManyBytes(`at least ${written + least} bytes`)
    this.#move(Math.max(BUFFER_BYTES, 2 * written + most + 2 * TOKEN_BYTES), written)
  }

  /** Switches to a new buffer of `size` bytes, and copies the `written` bytes of the unfinished message into it. */
  #move(size: number, written: number): void {
    const previous = this.#bytes
    const bytes = size > BUFFER_BYTES ? takeBuffer(size) : new Uint8Array(size)
    bytes.set(previous.subarray(this.#at - written, this.#at))
    if (previous === this.#shared) this.#sharedAt = this.#at - written
    else releaseBuffer(previous)
    if (size === BUFFER_BYTES) this.#shared = bytes
    this.#use(bytes, 0)
    this.#at = written
  }

  #use(bytes: Uint8Array, at: number): void {
    this.#bytes = bytes
    this.#view = new DataView(bytes.buffer)
    this.#safeEnd = bytes.length - TOKEN_BYTES
    this.#start = at
    this.#at = at
  }

  #append(bytes: Uint8Array): void {
    this.#bytes.set(bytes, this.#at)
    this.#at += bytes.length
  }

  #token8(token: number, value: number): void {
    this.#bytes[this.#at++] = token
    this.#bytes[this.#at++] = value
  }

  #token16(token: number, value: number): void {
    this.#bytes[this.#at++] = token
    this.#bytes[this.#at++] = value >> 8
    this.#bytes[this.#at++] = value
  }

  #token32(token: number, value: number): void {
    this.#bytes[this.#at++] = token
    this.#view.setUint32(this.#at, value)
    this.#at += 4
  }

  /** Writes a long string at `at` with the platform's encoder. Returns the number of bytes written. */
  #longText(text: string, at: number): number {
    const { written } = encoder.encodeInto(text, this.#bytes.subarray(at))
    // TextEncoder replaces a lone surrogate with U+FFFD. To keep the surrogate, encode the string again in a loop.
    return written > text.length && loneSurrogate.test(text) ? this.#characters(text, at) : written
  }

  /** Writes a string at `first`, character by character, to preserve lone surrogates. Returns the number of bytes. */
  #characters(text: string, first: number): number {
    const bytes = this.#bytes
    const { length } = text
    let at = first
    for (let i = 0; i < length; i++) {
      const unit = text.charCodeAt(i)
      if (unit < 0x80) bytes[at++] = unit
      else if (unit < 0x800) {
        bytes[at++] = 0xc0 | (unit >> 6)
        bytes[at++] = 0x80 | (unit & 0x3f)
      } else {
        const point = text.codePointAt(i)!
        if (point > 0xffff) {
          i++
          bytes[at++] = 0xf0 | (point >> 18)
          bytes[at++] = 0x80 | ((point >> 12) & 0x3f)
        } else bytes[at++] = 0xe0 | (point >> 12)
        bytes[at++] = 0x80 | ((point >> 6) & 0x3f)
        bytes[at++] = 0x80 | (point & 0x3f)
      }
    }
    return at - first
  }
}

function textHeaderBytes(length: number): number {
  if (length < 0x20) return 1
  if (length < 0x100) return 2
  return length < 0x10000 ? 3 : 5
}
