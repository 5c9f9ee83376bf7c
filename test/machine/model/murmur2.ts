/** The hash that chooses a partition in the reference model, with unsigned 32-bit arithmetic spelled out. */

function times(value: bigint): bigint {
  return (value * 0x5bd1e995n) % 2n ** 32n
}

function littleEndian(bytes: readonly number[]): bigint {
  return bytes.reduceRight((value, byte) => 256n * value + BigInt(byte), 0n)
}

/** MurmurHash2 with Kafka's seed, without the highest bit. */
export function positiveMurmur2(text: string): number {
  const bytes = [...Buffer.from(text)]
  let hash = 0x9747b28cn ^ BigInt(bytes.length)
  while (bytes.length >= 4) {
    const word = times(littleEndian(bytes.splice(0, 4)))
    hash = times(hash) ^ times(word ^ (word >> 24n))
  }
  if (bytes.length > 0) hash = times(hash ^ littleEndian(bytes))
  hash = times(hash ^ (hash >> 13n))
  return Number((hash ^ (hash >> 15n)) % 2n ** 31n)
}
