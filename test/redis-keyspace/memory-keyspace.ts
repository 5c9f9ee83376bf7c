/** A keyspace in a Map, for testing commands without the state machine. It has no permissions, queues or limits on memory. */

import { hasArity, word } from '../../node/redis-keyspace/base/arguments.ts'
import { error, wrongArity, wrongType } from '../../node/redis-keyspace/base/errors.ts'
import { Meter } from '../../node/redis-keyspace/base/meter.ts'
import { ErrorReply, type Reply } from '../../node/redis-keyspace/base/replies.ts'
import { dataCommands } from '../../node/redis-keyspace/commands/data.ts'
import type { Keyspace, KeyspaceCommands } from '../../node/redis-keyspace/keyspace.ts'
import {
  type Collection,
  type CollectionType,
  emptyValue,
  heapBytesOf,
  typeOf,
  type Value,
  type Values,
  type ValueType,
} from '../../node/redis-keyspace/values/value.ts'
import { Random } from '../support/random.ts'

interface Row {
  readonly value: Value
  readonly expiryMs: number
}

export class MemoryKeyspace implements Keyspace {
  nowMs = 1_800_000_000_000
  readonly user = ''
  readonly hasGroups = true
  readonly storesEntriesRead = true
  meter = new Meter()
  rows = new Map<string, Row>()
  readonly scripts = new Map<string, string>()
  readonly published: [channel: string, message: string, isSharded: boolean][] = []
  /** The keys that the last `run` has looked at, whose content it has needed, and that it has changed. */
  readonly touched = new Set<string>()
  readonly loaded = new Set<string>()
  readonly changed = new Set<string>()
  readonly #commands: KeyspaceCommands
  readonly #random = new Random(1)
  readonly #clones = new Set<Value>()

  constructor(commands: KeyspaceCommands = dataCommands) {
    this.#commands = commands
  }

  /** Runs a client's command as a transaction. Returns its reply or its error. Any exception undoes the writes. */
  run(args: readonly string[], isResp3 = false, meter = new Meter()): Reply {
    const before = new Map(this.rows)
    this.meter = meter
    for (const each of [this.touched, this.loaded, this.changed, this.#clones]) each.clear()
    try {
      return this.#dispatch(args, isResp3)
    } catch (problem) {
      this.rows = before
      throw problem
    }
  }

  call(args: readonly string[], isResp3: boolean, isReadOnly: boolean): Reply {
    const command = this.#commands[word(args[0])]
    if (command?.isClientOnly) return error('This Redis command is not allowed from script')
    if (isReadOnly && command?.writes) return error('Write commands are not allowed from read-only scripts.')
    return this.#dispatch(args, isResp3)
  }

  #dispatch(args: readonly string[], isResp3: boolean): Reply {
    const command = this.#commands[word(args[0])]
    if (command === undefined) return error('unknown command')
    if (!hasArity(args, command.arity)) return wrongArity(args[0]!)
    try {
      return command.run(this, args, isResp3)
    } catch (problem) {
      if (problem instanceof ErrorReply) return problem
      throw problem
    }
  }

  /** Removes what has expired or has been left empty. */
  #live(key: string): Row | undefined {
    const row = this.rows.get(key)
    if (row === undefined) return undefined
    let { value, expiryMs } = row
    if (typeof value !== 'string' && value.type === 'hash' && value.nextExpiryMs <= this.nowMs) {
      value = value.clone()
      value.removeExpired(this.nowMs, Infinity)
      this.rows.set(key, { value, expiryMs })
    }
    const isEmpty = typeof value !== 'string' && value.type !== 'stream' && value.size === 0
    if (isEmpty || expiryMs <= this.nowMs) this.rows.delete(key)
    return this.rows.get(key)
  }

  #row(key: string, type?: ValueType): Row | undefined {
    this.touched.add(key)
    const row = this.#live(key)
    if (row !== undefined && type !== undefined && typeOf(row.value) !== type) throw wrongType
    return row
  }

  get machineMs(): number {
    return this.nowMs
  }

  otherVoters = 0
  writeGroups = (key: string) => this.write(key, 'stream')
  may = () => true
  require(): void {}
  roomForPending = () => Infinity
  audit(): void {}

  random(): number {
    return this.#random.fraction()
  }

  exists(key: string): boolean {
    return this.#row(key) !== undefined
  }

  typeOf(key: string): ValueType | undefined {
    const row = this.#row(key)
    return row && typeOf(row.value)
  }

  lengthOf(key: string, type: 'list' | 'stream'): number {
    return (this.#row(key, type)?.value as Collection | undefined)?.size ?? 0
  }

  sizeOf(key: string): number | undefined {
    const value = this.readAny(key)
    return value === undefined ? undefined : heapBytesOf(value)
  }

  expiryOf(key: string): number | undefined {
    return this.#row(key)?.expiryMs
  }

  read<Type extends ValueType>(key: string, type: Type): Values[Type] | undefined {
    this.#row(key, type)
    return this.readAny(key) as Values[Type] | undefined
  }

  readAny(key: string): Value | undefined {
    this.loaded.add(key)
    return this.#row(key)?.value
  }

  write<Type extends CollectionType>(key: string, type: Type): Values[Type] {
    const old = this.read(key, type) ?? emptyValue(type)
    const value = this.#clones.has(old) ? old : (old.clone() as Values[Type])
    this.set(key, value, 'kept')
    this.#clones.add(value)
    return value
  }

  set(key: string, value: Value, expiryMs: number | 'kept'): void {
    const oldMs = this.expiryOf(key) ?? Infinity
    this.rows.set(key, { value, expiryMs: expiryMs === 'kept' ? oldMs : expiryMs })
    this.changed.add(key)
  }

  expire(key: string, expiryMs: number): void {
    this.set(key, this.#row(key)!.value, expiryMs)
  }

  delete(key: string): boolean {
    if (this.exists(key)) this.changed.add(key)
    return this.rows.delete(key)
  }

  size(): number {
    return this.scan(0, Infinity).keys.length
  }

  scan(cursor: number, count: number): { keys: readonly string[]; cursor: number } {
    const names = emptyValue('set')
    for (const key of this.rows.keys()) if (this.#live(key)) names.add(key)
    const page = names.page(cursor, count)
    return { keys: names.slice(page.start, page.end), cursor: page.cursor }
  }

  keysWithPrefix(prefix: string): string[] {
    return [...this.rows.keys()].filter((key) => key.startsWith(prefix) && this.#live(key))
  }

  publish(channel: string, message: string, isSharded: boolean): void {
    this.published.push([channel, message, isSharded])
  }

  script(sha: string): string | undefined {
    return this.scripts.get(sha)
  }

  storeScript(sha: string, source: string): boolean {
    this.scripts.set(sha, source)
    return true
  }

  flushScripts(): void {
    this.scripts.clear()
  }
}
