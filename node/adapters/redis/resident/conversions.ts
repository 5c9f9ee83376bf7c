/**
 * Supplies the state machine with key contents that are only in the log (ADR 64). A string or hash is sent with the
 * transaction, and stays in memory only if changed. A queue or stream is first converted to an in-memory key.
 */

import { MeshError } from '../../../../wire/errors.ts'
import { limits } from '../../../../wire/limits.ts'
import { idText } from '../../../../wire/redis/entry-id.ts'
import { type KeyContent, type KeyForm, namesOf, type RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { Entry, LogRange, PipelineResult } from '../../../../wire/redis/results.ts'
import { systemClock } from '../../../base/clock.ts'
import { bytesOfLatin1, latin1Of } from '../../../redis-keyspace/base/bytes.ts'
import { errorOf } from '../../../redis-keyspace/base/errors.ts'
import { keyOf, validNameOf } from '../../../redis-keyspace/base/names.ts'
import { ErrorReply } from '../../../redis-keyspace/base/replies.ts'
import { findCommand, keysOf } from '../../../redis-keyspace/table.ts'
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
/** What a string, and a key besides its strings, count toward `PIECE_BYTES` when several keys are converted together. */
const ITEM_BYTES = PIECE_BYTES / PIECE_ITEMS
const KEY_BYTES = 1024
/** A larger value, or a longer queue or stream, is supplied only when a transaction is certain to need it. */
const GUESSED_BYTES_MAX = CARRIED_BYTES_MAX / 4
const GUESSED_LENGTH_MAX = 1_000
/** List elements are read this many at a time, since each may be large. */
const READ_ELEMENTS = 4
const FROZEN_POLL_MS = 10

/** A key that has stopped a transaction. */
export interface MissingKey {
  readonly name: string
  /** Undefined if the key was found during planning. */
  readonly transaction?: RedisTransaction | undefined
  /** The state machine's guess of the keys that the transaction needs next. */
  readonly others?: readonly string[] | undefined
}

export interface ConversionPorts {
  /** Sends a pipeline in which each content converts its key, or adds a piece to the conversion. */
  send(contents: readonly KeyContent[]): Promise<PipelineResult>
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
  /** The number of keys that were supplied on a guess. */
  #guessed = 0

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
    return this.provide({ name }, false)
  }

  /**
   * Prepares the retry of a transaction that stopped because a key is not in memory. `isStale` means that a key is no
   * longer stored where it was at planning time, so planning the transaction again may be enough.
   */
  async provide({ name, transaction, others = [] }: MissingKey, isStale: boolean): Promise<void> {
    const stops = (this.#stops.get(name) ?? 0) + 1
    this.#stops.set(name, stops)
    if (stops > ATTEMPTS_MAX) throw contended
    if (transaction === undefined || (isStale && stops < ATTEMPTS_MAX / 2)) return
    this.forced.add(name)
    if (transaction.operations.some((each) => namesOf(each).includes(name))) return
    await (this.#formOf(name) === 'object' ? this.#convertObject(name) : this.#provideAll([name]))
    if (stops === 1 && this.#stops.size === 1) await this.#provideDeclared(transaction, false)
    // A conversion cannot be undone, so keys are guessed only for a transaction that evidently needs many.
    if (this.#stops.size <= CARRYING_STOPS_MAX) return
    if (stops === 1 && this.#stops.size === CARRYING_STOPS_MAX + 1) await this.#provideDeclared(transaction, true)
    // The guess may be wrong, so each stop at most doubles the number of keys. If a guessed key cannot be supplied and
    // the transaction does need it, it stops for that key, and then gets the error.
    const guessed = others
      .slice(0, this.#stops.size + this.#guessed)
      .filter((other) => this.#reads.describe(other).length <= GUESSED_LENGTH_MAX)
    this.#guessed += guessed.length
    await this.#provideAll(guessed, GUESSED_BYTES_MAX).catch((thrown: unknown) => {
      if (!(thrown instanceof ErrorReply || thrown instanceof MeshError)) throw thrown
    })
  }

  #formOf(name: string): KeyForm {
    return this.#connection.services.host.redis.formOf(name)
  }

  /** Supplies the queues that the commands certainly change, and all their values, or those that are cheap to carry. */
  async #provideDeclared({ commands = [] }: RedisTransaction, needsAll: boolean): Promise<void> {
    const { services, database } = this.#connection
    const names = new Set<string>()
    for (const { args } of commands) {
      const command = findCommand(args[0]!, services.host.publicFacts.version)!
      for (const key of keysOf(command, args)) {
        const name = validNameOf(bytesOfLatin1(key), database)
        if (name === undefined || this.carried.has(name)) continue
        const form = this.#formOf(name)
        const isQueue = form === 'object' && this.#reads.describe(name).kind === 'list'
        if (isQueue && command.family === 'list' && command.writes && hasOneListOrStream(command)) names.add(name)
        else if (form === 'logged' && needsAll) names.add(name)
        else if (form === 'logged' && this.#carriedBytes < CARRIED_BYTES_MAX / 2) await this.#provideAll([name])
      }
    }
    await this.#provideAll([...names])
  }

  /** Carries or converts the keys. Small ones are converted together, in one log entry. */
  async #provideAll(names: readonly string[], valueBytesMax = Number.POSITIVE_INFINITY): Promise<void> {
    let batch = new Map<string, KeyContent>()
    let bytes = 0
    for (const name of names) {
      const content = await (this.#formOf(name) === 'object'
        ? this.#firstPiece(name)
        : this.#valueUnlessCarried(name, valueBytesMax))
      if (this.#carriedBytes > limits.frameBytesMax) break
      if (content === undefined) continue
      batch.set(name, content)
      bytes += KEY_BYTES + bytesOf(content) + ITEM_BYTES * content.items.length
      if (bytes < PIECE_BYTES) continue
      await this.#convertAll(batch)
      batch = new Map()
      bytes = 0
    }
    await this.#convertAll(batch)
  }

  /** Reads a value, and returns it if it should be moved into memory. Otherwise it is carried. */
  async #valueUnlessCarried(name: string, bytesMax: number): Promise<KeyContent | undefined> {
    const { logRange, version } = this.#reads.describe(name)
    if (logRange === undefined) return undefined
    const message = (await this.#reads.messages([logRange]))[0]!
    if (message.length > bytesMax) return undefined
    const fields = hashOf(message)
    const items = (fields ?? [stringOf(message)]).map(latin1Of)
    const content = this.#contentOf(name, { version, type: fields === undefined ? 'string' : 'hash', from: 0, items })
    const isOnly = this.carried.size === Number(this.carried.has(name))
    const fits = this.#stops.size <= CARRYING_STOPS_MAX && this.#carriedBytes + message.length <= CARRIED_BYTES_MAX
    // Move the value into memory only if that loses nothing. A value written by the SDK may have numbers and objects,
    // which would become strings.
    const mayConvert =
      !isOnly &&
      !fits &&
      Buffer.compare(message, fields ? messageOfFields(fields) : messageOfString(stringOf(message))) === 0
    if (mayConvert) return content
    this.#carry(name, content)
    return undefined
  }

  #carry(name: string, content: KeyContent): void {
    const earlier = this.carried.get(name)
    this.#carriedBytes += bytesOf(content) - (earlier === undefined ? 0 : bytesOf(earlier))
    this.carried.set(name, content)
  }

  async #firstPiece(name: string): Promise<KeyContent | undefined> {
    const { kind: type, version } = this.#reads.describe(name)
    if (type === 'stream')
      return this.#contentOf(name, { version, type, from: 0, items: await pieceOf(this.#entriesAfter(name, 0n)) })
    const ranges = type === 'list' ? this.#connection.services.host.redis.elementsOf(name) : []
    return this.#contentOf(name, {
      version,
      type: 'list',
      from: 0,
      items: await pieceOf(this.#elementsFrom(ranges, 0)),
    })
  }

  /** Sends the contents. Then finishes the keys that need more pieces, and carries the values that were refused. */
  async #convertAll(contents: ReadonlyMap<string, KeyContent>): Promise<void> {
    for (let rest = [...contents.values()]; rest.length > 0;) {
      const { results, stop } = await this.#ports.send(rest)
      rest = stop === undefined ? rest.slice(results.length) : []
    }
    for (const [name, content] of contents) {
      if (this.#formOf(name) === 'object') await this.#convertObject(name)
      else if (this.#reads.describe(name).logRange !== undefined) this.#carry(name, content)
    }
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
    for (let beginnings = 0; redis.formOf(name) === 'object';) {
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
    const { stop } = await this.#ports.send([content])
    if (stop !== undefined && 'code' in stop) throw errorOf(stop)
  }
}

function bytesOf({ items }: KeyContent): number {
  return items.reduce((sum, item) => sum + item.length, 0)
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
