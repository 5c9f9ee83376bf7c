/** Reads the varints and byte fields of Kafka's records, also in a browser. */

export class DecodeError extends Error {
  override readonly name = 'DecodeError'
}

/** Every method throws DecodeError if it would read past the end. */
export class VarintReader<Bytes extends Uint8Array = Uint8Array> {
  readonly bytes: Bytes
  at = 0

  constructor(bytes: Bytes) {
    this.bytes = bytes
  }

  get left(): number {
    return this.bytes.length - this.at
  }

  /** Skips `length` bytes, and returns the position at which they begin. */
  skip(length: number): number {
    if (!(length >= 0 && length <= this.left)) throw new DecodeError('a field is cut short')
    this.at += length
    return this.at - length
  }

  /** Reads `length` bytes as a view, without copying them. */
  take(length: number): Bytes {
    return this.bytes.subarray(this.skip(length), this.at) as Bytes
  }

  /** Reads an unsigned varint: up to ten bytes with seven bits each. */
  uvarint(): number {
    for (let value = 0, factor = 1; factor < 2 ** 70; factor *= 128) {
      const byte = this.bytes[this.skip(1)]!
      value += (byte & 0x7f) * factor
      if (byte < 0x80) return value
    }
    throw new DecodeError('a number is too long')
  }

  /** Reads a signed varint in zigzag encoding. */
  varint(): number {
    const value = this.uvarint()
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2
  }

  /** Reads bytes that follow their length, which is negative for null. */
  field(): Bytes | null {
    const length = this.varint()
    return length < 0 ? null : this.take(length)
  }
}
