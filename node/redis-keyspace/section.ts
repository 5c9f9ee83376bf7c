/**
 * Encodes the transactions of a Redis pipeline frame if they have raw commands, which are commands as the client sent
 * them. This part of the frame is its *section*. A *content* (`KeyContent`) carries the value of a key that is stored
 * in the log, so that the commands can read it. The format exists since machine version 7.
 *
 *     section:     u8 COMMANDS_MARK | u8 flags (wire/frames/pipeline.ts) | transactions, up to the end
 *     transaction: number of commands | commands | number of contents | contents | string
 *     command:     number: 32 × otherVoters + 2 × database, plus 1 for RESP3 | strings: the arguments
 *     content:     number: database | number: from | number: index of the type | string: key | string: version | strings
 *     strings:     number of strings | for each: number of bytes | bytes
 *
 * A number is an unsigned LEB128 of up to four bytes. The last string of a transaction is the MessagePack of its other
 * fields, as in a pipeline without commands. It is empty if the transaction has no other fields.
 */
import { ATTEMPT_FLAGS, type Attempt, COMMANDS_MARK } from '../../wire/frames/pipeline.ts'
import { limits } from '../../wire/limits.ts'
import { contentTypes, type KeyContent, type RawCommand, type RedisTransaction } from '../../wire/redis/operations.ts'
import { encode } from '../../wire/values/msgpack.ts'
import { bytesOfLatin1, latin1Of } from './base/bytes.ts'
import { DATABASES } from './base/names.ts'

/**
 * The most commands of a transaction, and the most strings in a section, which bounds the work of decoding it. A client's
 * largest transaction has fewer strings. The small limits are those before machine version 9.
 */
const SMALL = { commandsMax: limits.batchMessagesMax, stringsMax: 1_100_000, bitsMax: 2 * DATABASES - 1 }
const LARGE = {
  commandsMax: limits.transactionCommandsMax,
  stringsMax: limits.transactionArgumentsMax + 100_000,
  bitsMax: 2 ** 14,
}
type SectionLimits = Record<keyof typeof LARGE, number>
const MALFORMED = Symbol('malformed')

export interface SectionTransaction {
  readonly commands: readonly RawCommand[]
  readonly contents: readonly KeyContent[]
  readonly rest: Uint8Array | undefined
}

export function encodeSection(transactions: readonly RedisTransaction[], attempt: Attempt = 'short'): Uint8Array {
  let text = String.fromCharCode(COMMANDS_MARK, ATTEMPT_FLAGS[attempt])
  for (const { commands = [], contents = [], operations, conditions, sealed, loaded, isStrict } of transactions) {
    text += number(commands.length)
    for (const { database, isResp3, otherVoters = 0, args } of commands)
      text += number(32 * otherVoters + 2 * database + Number(isResp3)) + strings(args)
    text += number(contents.length)
    for (const { database, from, type, key, version, items } of contents) {
      text += number(database) + number(from) + number(contentTypes.indexOf(type))
      text += string(key) + string(version) + strings(items)
    }
    const hasRest = operations.length + (conditions?.length ?? 0) > 0
    text += string(hasRest ? latin1Of(encode({ operations, conditions, sealed, loaded, isStrict })) : '')
  }
  return bytesOfLatin1(text)
}

function number(value: number): string {
  return value < 0x80 ? String.fromCharCode(value) : String.fromCharCode(0x80 | (value & 0x7f)) + number(value >>> 7)
}

function string(text: string): string {
  return number(text.length) + text
}

function strings(all: readonly string[]): string {
  let text = number(all.length)
  for (const each of all) text += string(each)
  return text
}

/** Decodes the Redis transactions of a pipeline frame's section. Returns undefined if the section is malformed. */
export function decodeSection(section: Uint8Array, mayBeLarge = false): SectionTransaction[] | undefined {
  const reader = new SectionReader(section, mayBeLarge ? LARGE : SMALL)
  const transactions: SectionTransaction[] = []
  try {
    while (!reader.isAtEnd) if (transactions.push(reader.transaction()) > limits.batchMessagesMax) return undefined
  } catch (thrown) {
    if (thrown === MALFORMED) return undefined
    throw thrown
  }
  return transactions
}

class SectionReader {
  readonly #bytes: Buffer
  readonly #limits: SectionLimits
  #at = 2
  #stringsLeft: number

  constructor({ buffer, byteOffset, length }: Uint8Array, sectionLimits: SectionLimits) {
    this.#limits = sectionLimits
    this.#stringsLeft = sectionLimits.stringsMax
    this.#bytes = Buffer.from(buffer, byteOffset, length)
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length
  }

  transaction(): SectionTransaction {
    const commands: RawCommand[] = []
    const contents: KeyContent[] = []
    for (let left = this.#number(this.#limits.commandsMax); left > 0; left--) {
      const bits = this.#number(this.#limits.bitsMax)
      const args = this.#strings()
      if (args.length === 0) throw MALFORMED
      commands.push({ database: (bits & 31) >> 1, isResp3: (bits & 1) === 1, otherVoters: bits >> 5, args })
    }
    for (let left = this.#number(limits.batchMessagesMax); left > 0; left--) {
      const [database, from] = [this.#number(DATABASES - 1), this.#number()]
      const type = contentTypes[this.#number(contentTypes.length - 1)]!
      contents.push({ database, from, type, key: this.#string(), version: this.#string(), items: this.#strings() })
    }
    const start = this.#skipString()
    return { commands, contents, rest: start === this.#at ? undefined : this.#bytes.subarray(start, this.#at) }
  }

  #strings(): string[] {
    const all: string[] = []
    for (let left = this.#number(); left > 0; left--) all.push(this.#string())
    return all
  }

  /** Reads the next string as a copy, so that a stored value does not keep the whole frame in memory. */
  #string(): string {
    return this.#bytes.toString('latin1', this.#skipString(), this.#at)
  }

  /** Moves past the next string, and returns the offset of its first byte. */
  #skipString(): number {
    const length = this.#number()
    this.#at += length
    if (this.#at > this.#bytes.length || --this.#stringsLeft < 0) throw MALFORMED
    return this.#at - length
  }

  #number(max = 2 ** 28): number {
    for (let value = 0, shift = 0; shift < 28 && !this.isAtEnd; shift += 7) {
      const byte = this.#bytes[this.#at++]!
      value |= (byte & 0x7f) << shift
      if (value > max) break
      if (byte < 0x80) return value
    }
    throw MALFORMED
  }
}
