/**
 * The extension types for values in a body that MessagePack has no type for. value-writer.ts writes them, and
 * value-reader.ts reads them and no others. msgpackr, with which clients of the first release read bodies, knows all of
 * them.
 */
export const Extension = {
  /** One byte follows: 0 stands for undefined, 1 for a hole in a sparse array. */
  undefined: 0x00,
  /** An integer that a number cannot hold exactly, in big-endian two's complement. */
  bigint: 0x42,
  /**
   * One unused byte, then an array: name, message, cause. If there are any, the other fields follow, and the errors of
   * an AggregateError.
   */
  error: 0x65,
  /** Four bytes, then the content of a Map: see `MapForm`. Clients of the first release read only the content. */
  map: 0x69,
  /** One unused byte, then an array with the elements of the Set. */
  set: 0x73,
  /** One byte that names the type (`binaryTypes`), then the bytes. */
  binary: 0x74,
  /** One unused byte, then an array: source and flags. */
  regExp: 0x78,
  /** MessagePack's own timestamp in 4, 8 or 12 bytes; 1 byte stands for an invalid Date. */
  date: 0xff,
} as const

/** The last of the four bytes in front of a Map's content. */
export const MapForm = {
  /** A MessagePack map, which clients of the first release read as an object. */
  map: 0,
  /** An array of pairs. It is used if some key is an object, which those clients cannot read from a map. */
  pairs: 1,
} as const

/** The names of the types of binary data. The position in the list is the byte on the wire. */
export const binaryTypes = [
  ...['Int8Array', 'Uint8Array', 'Uint8ClampedArray', 'Int16Array', 'Uint16Array', 'Int32Array', 'Uint32Array'],
  ...['Float32Array', 'Float64Array', 'BigInt64Array', 'BigUint64Array'],
  // The empty names stand for type numbers that are not used.
  ...['', '', '', '', '', 'ArrayBuffer', 'DataView'],
]
