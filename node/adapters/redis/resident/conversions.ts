/**
 * Supplies the state machine with key contents that are only in the log (ADR 64). A string or hash is sent with the
 * transaction, and stays in memory only if changed. A queue or stream is first converted to an in-memory key.
 */

import { idText } from '../../../../wire/redis/entry-id.ts'
import { type KeyContent, namesOf, type RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { Entry, LogRange, PipelineResult } from '../../../../wire/redis/results.ts'
import { systemClock } from '../../../base/clock.ts'
import { bytesOfLatin1, latin1Of } from '../../../keyspace/base/bytes.ts'
import { errorOf } from '../../../keyspace/base/errors.ts'
import { keyOf, validNameOf } from '../../../keyspace/base/names.ts'
import { findCommand, keysOf } from '../../../keyspace/table.ts'
import type { Connection } from '../command.ts'
import { ATTEMPTS_MAX, contended } from '../execution/frames.ts'
import type { Reads } from '../execution/reads.ts'
import { fieldsOf, hashOf, messageOfFields, messageOfString, stringOf } from '../mapping.ts'
import { hasOneListOrStream } from './router.ts'

/**
 * A transaction carries the values that it needs from the log, and resends them with each retry. These limits bound
 * their number and size. Further values are moved into memory instead.
 */
const CARRYING_STOPS_MAX = 16
export const CARRIED_BYTES_MAX = 4 * 1024 * 1024
/** The most strings and bytes in one piece, when a queue or stream is copied into memory piece by piece. */
const PIECE_ITEMS = 8_192
const PIECE_BYTES = 512 * 1024
/** List elements are read this many at a time, since each may be large. */
const READ_ELEMENTS = 4
const FROZEN_POLL_MS = 10

export interface ConversionPorts {
  send(transaction: RedisTransaction): Promise<PipelineResult>
  /** Reads the next entries of a stream that is not resident. */
  entriesAfter(name: string, id: bigint): Promise<readonly Entry[]>
}

/** Tracks, across the retries of one transaction, the keys whose content the state machine needs in memory. */
export class Conversions {
  /** The keys that the next attempt must treat as in-memory (resident) keys, however they are stored now. */
  readonly forced = new Set<string>()
  /** The values, by key name, that were read from the log and are sent with the transaction's next attempt. */
  readonly carried = new Map<string, KeyContent>()
  readonly #stops = new Map<string, number>()
  readonly #connection: Connection
  readonly #reads: Reads
  readonly #ports: ConversionPorts
  #carriedBytes = 0

  constructor(connection: Connection, reads: Reads, ports: ConversionPorts) {
    this.#connection = connection
    this.#reads = reads
    this.#ports = ports
  }

  get carriedBytes(): number {
    return this.#carriedBytes
  }

  /** Resolves when the key's conversion has ended or stalled. */
  async untilUnfrozen(name: string): Promise<void> {
    do await new Promise<void>((resolve) => systemClock.setTimer(FROZEN_POLL_MS, resolve))
    while (this.#connection.services.host.redis.isFrozen(name))
  }

  /** Makes the next attempt treat the key as an in-memory key. That attempt then shows whether its content is needed. */
  force(name: string): Promise<void> {
    this.forced.add(name)
    return this.provide(name, undefined, false)
  }

  /**
   * Prepares the retry of a transaction that stopped because a key is not in memory. `isStale` means that a key is no
   * longer stored where it was at planning time, so planning the transaction again may be enough.
   */
  async provide(name: string, transaction: RedisTransaction | undefined, isStale: boolean): Promise<void> {
    const stops = (this.#stops.get(name) ?? 0) + 1
    this.#stops.set(name, stops)
    if (stops > ATTEMPTS_MAX) throw contended
    if (transaction === undefined || (isStale && stops < ATTEMPTS_MAX / 2)) return
    this.forced.add(name)
    if (transaction.operations.some((each) => namesOf(each).includes(name))) return
    const { services, database } = this.#connection
    const { redis } = services.host
    await (redis.formOf(name) === 'object' ? this.#convertObject(name) : this.#provideValue(name))
    // Also supply the contents of the transaction's other keys now, to avoid one retry for each key. At first that is
    // only what can be carried. A transaction that keeps stopping evidently reads its keys, and gets all of them.
    const needsAll = this.#stops.size === CARRYING_STOPS_MAX + 1
    for (const { args } of stops === 1 && (this.#stops.size === 1 || needsAll) ? (transaction.commands ?? []) : []) {
      const command = findCommand(args[0]!, services.host.publicFacts.version)!
      for (const key of keysOf(command, args)) {
        const other = validNameOf(bytesOfLatin1(key), database)
        if (other === undefined || this.carried.has(other)) continue
        const form = redis.formOf(other)
        const isQueue = form === 'object' && this.#reads.describe(other).kind === 'list'
        if (isQueue && command.family === 'list' && command.writes && hasOneListOrStream(command))
          await this.#convertObject(other)
        else if (form === 'logged' && (needsAll || this.#carriedBytes < CARRIED_BYTES_MAX / 2))
          await this.#provideValue(other)
      }
    }
  }

  async #provideValue(name: string): Promise<void> {
    const { logRange, version } = this.#reads.describe(name)
    if (logRange === undefined) return
    const message = (await this.#reads.messages([logRange]))[0]!
    const fields = hashOf(message)
    const items = (fields ?? [stringOf(message)]).map(latin1Of)
    const content = this.#contentOf(name, { version, type: fields === undefined ? 'string' : 'hash', from: 0, items })
    this.#carriedBytes += message.length
    const isOnly = this.carried.size === Number(this.carried.has(name))
    const fits = isOnly || (this.#stops.size <= CARRYING_STOPS_MAX && this.#carriedBytes <= CARRIED_BYTES_MAX)
    // Move the value into memory only if that loses nothing. A value written by the SDK may have numbers and objects,
    // which would become strings.
    const mayConvert =
      !fits && Buffer.compare(message, fields ? messageOfFields(fields) : messageOfString(stringOf(message))) === 0
    if (mayConvert && (await this.#ports.send({ operations: [], contents: [content] })).stop === undefined) return
    this.carried.set(name, content)
  }

  async #convertObject(name: string): Promise<void> {
    // Moving a key into memory takes a separate lock, since this connection may already hold the key's write lock.
    const release = await this.#connection.services.locks.acquire(`conversion ${name}`)
    await this.#sendPieces(name).finally(release)
  }

  /**
   * Copies a queue or stream into memory, piece by piece. The first piece is empty, and only freezes the key against
   * changes. If any node has already begun the copy, this continues it.
   */
  async #sendPieces(name: string): Promise<void> {
    const { redis } = this.#connection.services.host
    let elements: { readonly version: string; readonly ranges: readonly LogRange[] } | undefined
    for (let beginnings = 0; redis.formOf(name) === 'object'; ) {
      const progress = redis.conversionOf(name)
      if (progress === undefined) {
        if (++beginnings > ATTEMPTS_MAX) throw contended
        await this.#send(this.#contentOf(name, { version: '', type: 'list', from: 0, items: [] }))
        continue
      }
      const { version, type, size: from, lastId } = progress
      if (from === 0 && ++beginnings > ATTEMPTS_MAX) throw contended
      if (type === 'list' && elements?.version !== version) elements = { version, ranges: redis.elementsOf(name) }
      const reading = type === 'list' ? this.#elementsFrom(elements!.ranges, from) : this.#entriesAfter(name, lastId)
      const items = await pieceOf(reading).catch((thrown: unknown) => {
        // Ignore a read error if the key's move into memory has ended meanwhile: the log may have dropped its messages.
        if (redis.conversionOf(name)?.version === version) throw thrown
        return []
      })
      if (items.length === 0 && ++beginnings > ATTEMPTS_MAX) throw contended
      await this.#send(this.#contentOf(name, { version, type, from, items }))
    }
  }

  async *#elementsFrom(ranges: readonly LogRange[], from: number): AsyncIterable<readonly string[]> {
    for (let at = from; at < ranges.length; at += READ_ELEMENTS) {
      const messages = await this.#reads.messages(ranges.slice(at, at + READ_ELEMENTS))
      for (const message of messages) yield [latin1Of(stringOf(message))]
    }
  }

  async *#entriesAfter(name: string, lastId: bigint): AsyncIterable<readonly string[]> {
    for (const { id, message } of await this.#ports.entriesAfter(name, lastId)) {
      const fields = fieldsOf(message!).map(latin1Of)
      yield [idText(id), String(fields.length)].concat(fields)
    }
  }

  #contentOf(name: string, fields: Omit<KeyContent, 'key' | 'database'>): KeyContent {
    const { database } = this.#connection
    return { ...fields, database, key: latin1Of(keyOf(name, database)!) }
  }

  async #send(content: KeyContent): Promise<void> {
    const { stop } = await this.#ports.send({ operations: [], contents: [content] })
    if (stop !== undefined && 'code' in stop) throw errorOf(stop)
  }
}

/** Takes whole elements up to the size limits of a piece, but always at least one element. */
async function pieceOf(elements: AsyncIterable<readonly string[]>): Promise<string[]> {
  const items: string[] = []
  let bytes = 0
  for await (const strings of elements) {
    for (const each of strings) bytes += each.length
    if (items.length > 0 && (bytes > PIECE_BYTES || items.length + strings.length > PIECE_ITEMS)) break
    for (const each of strings) items.push(each)
  }
  return items
}
