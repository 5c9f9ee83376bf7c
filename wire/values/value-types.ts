/**
 * The MessagePack extension types for JavaScript values that MessagePack lacks, such as a Set in a message body.
 * value-writer.ts writes these types, and value-reader.ts accepts no others. Clients of the first release decode bodies
 * with msgpackr, which knows all of these types.
 */
export const Extension = {
  /** `undefined`. Its one byte of data is 0, or 1 for a hole in a sparse array. */
  undefined: 0x00,
  /** An integer that a number cannot hold exactly, in big-endian two's complement. */
  bigint: 0x42,
  /**
   * An Error. After one unused byte comes an array with its name, message and cause. If the error has further fields or
   * is an AggregateError, the array continues with those fields, and then with the aggregated errors.
   */
  error: 0x65,
  /**
   * A Map. The extension has four bytes of data, and the last byte is a `MapForm`. The Map's entries follow as the next
   * value. Clients of the first release read only the entries.
   */
  map: 0x69,
  /** A Set: one unused byte, then an array with its elements. */
  set: 0x73,
  /** A typed array, ArrayBuffer or DataView: one byte for its type (`binaryTypes`), then its bytes. */
  binary: 0x74,
  /** A RegExp: one unused byte, then an array with its source and flags. */
  regExp: 0x78,
  /** MessagePack's own timestamp in 4, 8 or 12 bytes; 1 byte stands for an invalid Date. */
  date: 0xff,
} as const

/** How the entries of a Map are encoded. This is the last of the four bytes of the Map's extension. */
export const MapForm = {
  /** The Map's entries are a MessagePack map. Clients of the first release read that as a plain object. */
  map: 0,
  /**
   * The Map's entries are an array of pairs. This form is used if some key is an object, since clients of the first
   * release cannot read such a key in a MessagePack map.
   */
  pairs: 1,
} as const

/** The names of the types of binary data. The position in the list is the byte on the wire. */
export const binaryTypes = [
  ...['Int8Array', 'Uint8Array', 'Uint8ClampedArray', 'Int16Array', 'Uint16Array', 'Int32Array', 'Uint32Array'],
  ...['Float32Array', 'Float64Array', 'BigInt64Array', 'BigUint64Array'],
  // The empty names stand for type numbers that are not used.
  ...['', '', '', '', '', 'ArrayBuffer', 'DataView'],
]
