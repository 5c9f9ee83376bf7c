/** Reads and writes the numbers and strings of Kafka's protocol. All of them are big-endian. */
import { VarintReader } from '../../wire/message/varint-reader.ts'

export { DecodeError } from '../../wire/message/varint-reader.ts'

const TWO_32 = 2 ** 32

/** Reads Kafka's primitive types from a buffer. Every method throws DecodeError if it would read past the end. */
export class ByteReader extends VarintReader<Buffer> {
  int(size: 1 | 2 | 4): number {
    return this.bytes.readIntBE(this.skip(size), size)
  }

  /** Reads a signed 64-bit integer. A value beyond 2^53 is rounded. */
  int64(): number {
    return this.int(4) * TWO_32 + this.bytes.readUInt32BE(this.skip(4))
  }
}

export class ByteWriter {
  bytes: Buffer
  at = 0

  constructor(capacity = 256) {
    this.bytes = Buffer.allocUnsafe(capacity)
  }

  get written(): Buffer {
    return this.bytes.subarray(0, this.at)
  }

  /** Reserves `length` bytes, and returns the position at which they begin. May replace the buffer `bytes`. */
  reserve(length: number): number {
    if (this.at + length > this.bytes.length) this.grow(this.at + length)
    this.at += length
    return this.at - length
  }

  protected grow(capacity: number): void {
    const larger = Buffer.allocUnsafe(2 * capacity)
    this.bytes.copy(larger, 0, 0, this.at)
    this.bytes = larger
  }

  put(bytes: Uint8Array): void {
    const at = this.reserve(bytes.length)
    this.bytes.set(bytes, at)
  }

  byte(value: number): void {
    const at = this.reserve(1)
    this.bytes[at] = value
  }

  int(size: 1 | 2 | 4, value: number): void {
    const at = this.reserve(size)
    this.bytes.writeIntBE(value, at, size)
  }

  int64(value: number): void {
    const at = this.reserve(8)
    writeInt64(this.bytes, at, value)
  }

  uvarint(value: number): void {
    let rest = value
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) this.byte(rest | 0x80)
    this.byte(rest)
  }

  varint(value: number): void {
    this.uvarint(zigzag(value))
  }
}

export function writeInt64(bytes: Buffer, at: number, value: number): void {
  bytes.writeInt32BE(Math.min(Math.floor(value / TWO_32), 2 ** 31 - 1), at)
  bytes.writeUInt32BE(value >>> 0, at + 4)
}

export function varintSize(value: number): number {
  let size = 1
  for (let rest = zigzag(value); rest >= 0x80; rest = Math.floor(rest / 0x80)) size++
  return size
}

function zigzag(value: number): number {
  return value < 0 ? -2 * value - 1 : 2 * value
}
