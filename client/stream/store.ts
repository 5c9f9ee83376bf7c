/** The handle of a store: a stream with the retention 'latest', used by key. The handle itself has no state. */

import { MeshError } from '../../wire/errors.ts'
import type { QueryRequest } from '../../wire/frames/queries.ts'
import { checkStoreName, checkText } from '../../wire/model/name-checks.ts'
import { notAStoreText, type StoredValue, type StoreKeys } from '../../wire/model/stream.ts'
import type { CallOptions } from '../base/abort.ts'
import type { Settings } from '../base/connect-options.ts'
import { endable, type WithEnd } from '../base/endable-iterator.ts'
import { flag } from '../base/option-values.ts'
import { defined, isOptions, rejectUnknown } from '../base/options.ts'
import { sleep } from '../base/timeouts.ts'
import { LazyContent } from '../message/lazy-content.ts'
import type { Body } from '../message/message.ts'
import type { StandardSchema } from '../message/schema.ts'
import type { AppendAck } from '../publish/pending-items.ts'
import { type SetOptions, storedKeyOf, storeWrite, validateValue } from '../publish/stream-writes.ts'
import { STATS_OPTIONS, type StatsOptions } from '../queue/queue.ts'
import type { Session } from '../session.ts'
import { declarationOf } from './declaration.ts'
import { readSettingsOf } from './read-options.ts'
import { Reader } from './reader.ts'
import { StreamCalls } from './stream-calls.ts'

/** The bounds of the random pause before `increment` tries again, milliseconds. */
const BACKOFF_MS_MIN = 2
const BACKOFF_MS_MAX = 250

/** The settings for `store.declare`. Limits that are set here are reserved out of the cluster's limits. */
export interface StoreOptions {
  /**
   * The maximum number of keys, which the store reserves from the cluster's limit `storeKeys`. Default: the store's
   * present value. A new store gets 100,000, and reserves none.
   */
  readonly maxKeys?: number | undefined
  /**
   * The maximum number of bytes of keys and values, which the store reserves from the cluster's limit `storeBytes`.
   * Default: the store's present value. A new store gets 64 MiB, and reserves none.
   */
  readonly maxBytes?: number | undefined
}

/** The result of `store.get`. */
export interface StoreEntry<T = Body> {
  /** The value of the key. */
  readonly value: T
  /**
   * A number that grows with each write to the store. Pass it as `ifRevision` to make a write succeed only if the key
   * still has this value.
   */
  readonly revision: number
  /** When the value was set. */
  readonly timestamp: Date
  /** The approximate time at which the value expires. Undefined if it has no TTL. */
  readonly expiresAt: Date | undefined
}

/** What `store.watch` yields: a value of a key, or its deletion or expiry. */
export type StoreChange<T = Body> = { readonly key: string; readonly revision: number } & (
  | { readonly deleted: false; readonly value: T }
  | { readonly deleted: true; readonly value: undefined }
)

/** Options of `store.watch`. */
export interface StoreWatchOptions extends CallOptions {
  /**
   * Called once, when the loop has handled the present values, or at the start if there are none. The loop waits for a
   * returned promise, and fails if the function throws.
   */
  readonly onCurrent?: (() => unknown) | undefined
}

/** The result of `store.stats`. */
export interface StoreStats {
  /** The name of the store. */
  readonly store: string
  /** The number of keys that have a value. */
  readonly keys: number
  /** The total size in bytes of the present values and their keys. */
  readonly bytes: number
  /** The maximum number of keys that the store may have. */
  readonly maxKeys: number
  /** The maximum number of bytes of keys and values that the store may hold. */
  readonly maxBytes: number
}

/** The latest pending `increment` for each client, store and key. The key's next increment waits for it. */
const increments = new WeakMap<Session, Map<string, Promise<number>>>()

/**
 * The handle of a store, returned by `client.store(name)`. A store keeps one value for each key, replicated and durable
 * like messages. All calls on one key are linearizable. A key is a string of up to 255 bytes.
 *
 * Stores, streams and queues share one namespace, the permission `queues` and the quota for queues. All calls but
 * `declare` and `drop` reject with `NotFound` if the store does not exist.
 */
export class Store<T = Body, Given = T> {
  /** The name of the store. */
  readonly name: string
  /** Validates each value when it is written and when it is read. */
  readonly schema: StandardSchema<T, Given> | undefined
  readonly #session: Session
  readonly #settings: Settings
  readonly #calls: StreamCalls

  constructor(name: string, session: Session, settings: Settings, schema?: StandardSchema<T, Given>) {
    this.name = name
    this.schema = schema
    this.#session = session
    this.#settings = settings
    this.#calls = new StreamCalls(name, session, settings, checkStoreName)
    session.handleKinds.addStore(name)
  }

  /** Creates the store, or raises its limits. Rejects with `Precondition` if a queue or a stream has this name. */
  async declare(settings: StoreOptions = {}, options?: CallOptions): Promise<void> {
    rejectUnknown('declare', settings, ['maxKeys', 'maxBytes'])
    await this.#calls.command(
      declarationOf(this.name, { ...settings, retention: 'latest' }),
      rejectUnknown('declare', options),
    )
  }

  /**
   * Returns the value of a key, or undefined if it has none. The read sees every write that was confirmed before the
   * call.
   */
  get(key: string, options?: CallOptions): Promise<StoreEntry<T> | undefined> {
    return this.#get(key, options, this.schema)
  }

  async #get(key: string, options?: CallOptions, schema?: StandardSchema): Promise<StoreEntry<T> | undefined> {
    const query = { key: storedKeyOf(key), consistent: true }
    const stored = await this.#calls.query('storeValue', query, rejectUnknown('get', options))
    if (stored === null) return undefined
    const { offset: revision, expiresMs } = stored
    const message = new StoredMessage(this.name, key, stored)
    if (schema !== undefined)
      await message.validate(schema, `the value of the key '${key}' in the store '${this.name}'`)
    const { body, timestamp } = message
    return {
      value: body as T,
      revision,
      timestamp,
      expiresAt: expiresMs === undefined ? undefined : new Date(expiresMs),
    }
  }

  /**
   * Gives the key a value, and resolves with its revision. Rejects with `Conflict` if `ifRevision` does not hold, and
   * with `LimitExceeded` if the store is full.
   */
  async set(key: string, value: Given, options?: SetOptions & CallOptions): Promise<{ readonly revision: number }> {
    rejectUnknown('set', options, ['ttlMs', 'ifRevision', 'signal'], 'third')
    return { revision: (await this.#write('set', key, value, options)).offset! }
  }

  /** Removes the value of the key, if it has one. It works in a full store and with a full disk. */
  async delete(key: string, options?: Pick<SetOptions, 'ifRevision'> & CallOptions): Promise<void> {
    rejectUnknown('delete', options, ['ifRevision', 'signal'], 'second')
    await this.#write('delete', key, undefined, options)
  }

  /**
   * Adds `by` to the key's number, or to 0 if the key has no value, and resolves with the sum. `ttlMs` applies only if
   * the key had no value. After a conflict with another writer it tries again, and rejects with `Conflict` after
   * `publishTimeoutMs`. It never tries again after an unknown outcome, so it never counts twice.
   */
  async increment(key: string, by = 1, options?: Pick<SetOptions, 'ttlMs'> & CallOptions): Promise<number> {
    rejectUnknown('increment', options, ['ttlMs', 'signal'], 'third')
    if (!Number.isFinite(by)) throw new MeshError('Validation', 'increment takes a finite number')
    const deadlineMs = this.#session.clock.now() + this.#settings.publishTimeoutMs
    // One client's increments of a key run one at a time, since they would otherwise conflict with each other.
    const [turns, name] = [increments.get(this.#session) ?? new Map(), `${this.name} ${key}`]
    const add = () => this.#increment(key, by, options ?? {}, deadlineMs)
    const adding: Promise<number> = turns.get(name)?.then(add, add) ?? add()
    increments.set(this.#session, turns.set(name, adding))
    return await adding.finally(() => turns.get(name) === adding && turns.delete(name))
  }

  async #increment(
    key: string,
    by: number,
    { ttlMs, signal }: SetOptions & CallOptions,
    deadlineMs: number,
  ): Promise<number> {
    const { clock } = this.#session
    if (clock.now() >= deadlineMs) throw new MeshError('Overloaded', `too many increments of the key '${key}' wait`)
    for (let backoffMs = BACKOFF_MS_MIN; ; backoffMs = Math.min(2 * backoffMs, BACKOFF_MS_MAX)) {
      const { value, revision } = (await this.#get(key, { signal })) ?? { value: 0, revision: null }
      if (typeof value !== 'number')
        throw new MeshError('Precondition', `the value of the key '${key}' is not a number`)
      if (Math.abs(value + by) > Number.MAX_SAFE_INTEGER) {
        throw new MeshError('Precondition', `the sum for the key '${key}' would be too large to be exact`)
      }
      try {
        await this.#write('update', key, value + by, { ttlMs, signal, ifRevision: revision })
        return value + by
      } catch (error) {
        if (!(error instanceof MeshError && error.code === 'Conflict') || clock.now() >= deadlineMs) throw error
      }
      await sleep(clock, clock.isVirtual ? 0 : backoffMs * clock.random(), signal)
    }
  }

  /**
   * Lists the keys that begin with the prefix, sorted. The list has every key that had a value during the whole call.
   */
  async keys(prefix = '', options?: CallOptions): Promise<string[]> {
    const keys = new Set<string>()
    for (let offset: number | undefined = 0; offset !== undefined;) {
      const query = { search: prefixOf(prefix), offset, consistent: true }
      const page: StoreKeys = await this.#calls.query('storeKeys', query, rejectUnknown('keys', options))
      for (const key of page.keys) keys.add(key)
      offset = page.next
    }
    return [...keys].sort()
  }

  /**
   * Yields the present values of a key, of the keys with a prefix, or of all keys, and then their changes. A slow
   * watcher may miss a value that has been replaced, but never the last one. It fails with `OffsetGone` if it may have
   * missed a deletion. It ends with its signal, and when the client is closed.
   */
  watch(
    keys?: string | { readonly prefix: string },
    options?: StoreWatchOptions,
  ): AsyncGenerator<StoreChange<T>, void> {
    return endable((withEnd) => this.#watch(keys, options, withEnd))
  }

  async *#watch(
    keys: string | { readonly prefix: string } | undefined,
    options: StoreWatchOptions | undefined,
    withEnd: WithEnd,
  ): AsyncGenerator<StoreChange<T>, void> {
    rejectUnknown('watch', options, ['onCurrent', 'signal'], 'second')
    const { onCurrent, signal } = options ?? {}
    if (onCurrent !== undefined && typeof onCurrent !== 'function')
      throw new MeshError('Validation', 'onCurrent must be a function')
    const filter = isOptions(keys) ? { prefix: prefixOf(keys.prefix) } : {}
    const read = readSettingsOf({
      key: isOptions(keys) ? undefined : keys,
      signal: withEnd(signal),
    })
    await this.#stats({ consistent: true, ...defined({ key: read.key }) }, read.signal).catch((error: MeshError) => {
      // This query only checks that the name belongs to a store, since the stream reader below accepts any stream.
      // Other errors, such as an outage, are left to the reader.
      if (error.code === 'Precondition' || error.code === 'Validation') throw error
    })
    for await (const message of new Reader<T>(this.name, this.#session, this.#settings, {
      ...read,
      ...filter,
      onCurrent,
      schema: this.schema,
    })) {
      const { key = message.topic, offset: revision } = message
      yield message.deleted
        ? { key, revision, deleted: true, value: undefined }
        : { key, revision, deleted: false, value: message.body }
    }
  }

  /** Returns the size and the limits of the store. */
  async stats(options: StatsOptions = {}): Promise<StoreStats> {
    rejectUnknown('stats', options, STATS_OPTIONS)
    return await this.#stats({ consistent: flag('consistent', options.consistent, false) }, options.signal)
  }

  async #stats(query: QueryRequest<'stream'>, signal: AbortSignal | undefined): Promise<StoreStats> {
    const { keys = 0, maxKeys = 0, maxBytes, partitions } = await this.#calls.info(query, signal)
    if (maxBytes === undefined) throw new MeshError('Precondition', notAStoreText(this.name))
    return { store: this.name, keys, bytes: partitions[0]!.bytes, maxKeys, maxBytes }
  }

  /** Deletes the store with all its keys, if it exists. Needs the permission `manage`. */
  async drop(options?: CallOptions): Promise<void> {
    await this.#calls.command(
      { type: 'deleteStream', stream: this.name, ifLatest: true },
      rejectUnknown('drop', options),
    )
  }

  #write(
    kind: 'set' | 'update' | 'delete',
    key: string,
    value: unknown,
    options?: SetOptions & CallOptions,
  ): Promise<AppendAck> {
    const validation = kind === 'delete' ? undefined : validateValue(this, key, value)
    return this.#session.publisher.write(storeWrite(this.name, kind, key, value, options), options, validation)
  }
}

/** A store's value, decoded like the body of a message, since an ordinary publish may have written it. */
class StoredMessage extends LazyContent {
  readonly id: string
  readonly topic: string
  readonly attempt = 1
  readonly timestamp: Date

  constructor(store: string, key: string, { message, wallMs }: StoredValue) {
    super(message)
    this.id = `'${key}'`
    this.topic = store
    this.timestamp = new Date(wallMs)
  }
}

function prefixOf(prefix: unknown): string {
  return prefix === '' ? '' : checkText('prefix', prefix)
}
