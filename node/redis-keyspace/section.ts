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
import { latin1Of, writeLatin1 } from './base/bytes.ts'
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
const NONE: readonly never[] = []
const MALFORMED = Symbol('malformed')

export interface SectionTransaction {
  readonly commands: readonly RawCommand[]
  readonly contents: readonly KeyContent[]
  readonly rest: Uint8Array | undefined
}

export function encodeSection(transactions: readonly RedisTransaction[], attempt: Attempt = 'short'): Uint8Array {
  const rests = transactions.map(({ operations, conditions, sealed, loaded, isStrict }) =>
    operations.length + (conditions?.length ?? 0) > 0
      ? latin1Of(encode({ operations, conditions, sealed, loaded, isStrict }))
      : '',
  )
  const section = Buffer.allocUnsafe(new SectionWriter().write(transactions, rests))
  section[0] = COMMANDS_MARK
  section[1] = ATTEMPT_FLAGS[attempt]
  new SectionWriter(section).write(transactions, rests)
  return section
}

/** Without a buffer, it only measures. */
class SectionWriter {
  readonly #bytes: Buffer | undefined
  #at = 2

  constructor(bytes?: Buffer) {
    this.#bytes = bytes
  }

  /** Returns the size of the section. */
  write(transactions: readonly RedisTransaction[], rests: readonly string[]): number {
    for (let i = 0; i < transactions.length; i++) {
      const { commands = NONE, contents = NONE } = transactions[i]!
      this.#number(commands.length)
      for (const command of commands) {
        const { database, isResp3, otherVoters = 0 } = command
        this.#number(32 * otherVoters + 2 * database + Number(isResp3))
        this.#strings(command.bytes ?? command.args)
      }
      this.#number(contents.length)
      for (const { database, from, type, key, version, items } of contents) {
        for (const each of [database, from, contentTypes.indexOf(type)]) this.#number(each)
        this.#string(key)
        this.#string(version)
        this.#strings(items)
      }
      this.#string(rests[i]!)
    }
    return this.#at
  }

  #strings(all: readonly (string | Uint8Array)[]): void {
    this.#number(all.length)
    for (const each of all) this.#string(each)
  }

  #string(text: string | Uint8Array): void {
    this.#number(text.length)
    if (typeof text !== 'string') this.#bytes?.set(text, this.#at)
    else if (this.#bytes !== undefined) writeLatin1(this.#bytes, this.#at, text)
    this.#at += text.length
  }

  #number(value: number): void {
    if (this.#bytes !== undefined) this.#bytes[this.#at] = value < 0x80 ? value : 0x80 | (value & 0x7f)
    this.#at++
    if (value >= 0x80) this.#number(value >>> 7)
  }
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
    const commands = new Array<RawCommand>(this.#count(this.#limits.commandsMax))
    for (let i = 0; i < commands.length; i++) {
      const bits = this.#number(this.#limits.bitsMax)
      const args = this.#strings()
      if (args.length === 0) throw MALFORMED
      commands[i] = { database: (bits & 31) >> 1, isResp3: (bits & 1) === 1, otherVoters: bits >> 5, args }
    }
    const count = this.#number(limits.batchMessagesMax)
    const contents = count === 0 ? NONE : Array.from({ length: count }, () => this.#content())
    const start = this.#skipString()
    return { commands, contents, rest: start === this.#at ? undefined : this.#bytes.subarray(start, this.#at) }
  }

  #content(): KeyContent {
    const [database, from] = [this.#number(DATABASES - 1), this.#number()]
    const type = contentTypes[this.#number(contentTypes.length - 1)]!
    return { database, from, type, key: this.#string(), version: this.#string(), items: this.#strings() }
  }

  #strings(): string[] {
    const all = new Array<string>(this.#count(this.#stringsLeft))
    for (let i = 0; i < all.length; i++) all[i] = this.#string()
    return all
  }

  /** Reads the length of an array, each of whose items takes at least one byte. */
  #count(max: number): number {
    return this.#number(Math.min(max, this.#bytes.length - this.#at))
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
