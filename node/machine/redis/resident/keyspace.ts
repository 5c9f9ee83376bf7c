/** Runs the commands of one transaction on drafts of its keys, with the permissions of its session. */

import { limits } from '../../../../wire/limits.ts'
import type { Need } from '../../../../wire/model/permissions/decisions.ts'
import { hasClaims } from '../../../../wire/model/permissions/principal.ts'
import type { RawCommand, RedisTransaction } from '../../../../wire/redis/operations.ts'
import { isRead } from '../../../../wire/redis/operations.ts'
import type { AuditedChange, Publication } from '../../../../wire/redis/results.ts'
import { hasArity } from '../../../redis-keyspace/base/arguments.ts'
import { bytesOfLatin1 } from '../../../redis-keyspace/base/bytes.ts'
import { error, Refusal, wrongArity, wrongType } from '../../../redis-keyspace/base/errors.ts'
import {
  Abort,
  BYTES_PER_UNIT,
  COMMAND_UNITS_MAX,
  ELEMENT_UNITS,
  Meter,
  OverBudget,
  STEP_UNITS,
} from '../../../redis-keyspace/base/meter.ts'
import { channelOf, keyTextOf, nameOfKey, plainNamePrefixOf } from '../../../redis-keyspace/base/names.ts'
import { Aggregate, ErrorReply, type Reply } from '../../../redis-keyspace/base/replies.ts'
import type { Keyspace, KeyspaceCommand } from '../../../redis-keyspace/keyspace.ts'
import { findCommand, keysOf } from '../../../redis-keyspace/table.ts'
import {
  type CollectionType,
  emptyValue,
  groupsIn,
  typeOf,
  type Value,
  type Values,
  type ValueType,
} from '../../../redis-keyspace/values/value.ts'
import { deny, may } from '../../routing/authorize.ts'
import { roomInQuota } from '../../state/quotas.ts'
import type { Session, State } from '../../state/state.ts'
import { describe, isSharedName } from '../commands/keys.ts'
import { isSpared, objectAt } from '../rules/key-names.ts'
import type { Budget } from './budgets.ts'
import { checkedName, type Draft, Drafts, Interruption, isPresent, sizeOf } from './drafts.ts'
import { keyCount, namesWithPrefix, scanKeys } from './key-scan.ts'
import { LookAhead } from './look-ahead.ts'
import { hashReply } from './script-digest.ts'
import { SCRIPT_KEPT_MS, type StoredScript } from './script-store.ts'
import { residentOf } from './state.ts'

const NEVER = Number.POSITIVE_INFINITY
/** The work between two checks of that memory. */
const MEMORY_CHECK_UNITS = COMMAND_UNITS_MAX / 10
/** The cost of finding and calling a command. */
const CALL_UNITS = 100
const PUBLISH_UNITS = 1_000
/** The memory of a published message besides its text, until it is sent. Only a long attempt can publish enough to matter. */
const PUBLICATION_BYTES = 500

/** Aborts a transaction for a missing permission. */
export class Denial extends Abort {
  readonly subject: string

  constructor(message: string, subject: string) {
    super('Forbidden', message)
    this.subject = subject
  }
}

export class TransactionKeyspace implements Keyspace {
  readonly nowMs: number
  readonly drafts: Drafts
  readonly meter: Meter
  published: Publication[] | undefined
  audited: AuditedChange[] | undefined
  readonly #state: State
  readonly #session: Session
  readonly #budget: Budget
  readonly #isReplica: boolean
  readonly #aheadMs: number | undefined
  #seed: number
  #earlierUnits = 0
  #isBatch = false
  readonly #scriptRuns: { script: StoredScript; units: number; hash: number }[] = []
  /** The size of the replies and Pub/Sub messages, which stay in memory until the transaction has ended. */
  #outputBytes = 0
  /** The size of the arguments of write commands. Unlike the drafts' growth, it covers elements that replace others. */
  #writtenBytes = 0
  /** Whether operations of the transaction may add or remove keys. They run after the commands. */
  readonly #hasOtherWrites: boolean
  #nextMemoryCheck = MEMORY_CHECK_UNITS
  #command: RawCommand | undefined
  #script: StoredScript | undefined
  /** A hash of the write commands that the transaction's scripts have called. */
  #writesHash = 0
  /** Is set when the transaction has met a key that is not in memory, and so will be undone. */
  #lookAhead: LookAhead | undefined
  #lastKey: string | undefined
  #lastName = ''

  /** `aheadMs` is given for a read on a replica, and says how far the node's clock is ahead of machine time. */
  constructor(
    state: State,
    session: Session,
    transaction: RedisTransaction,
    budget: Budget,
    seed: number,
    aheadMs?: number,
  ) {
    this.#budget = budget
    this.meter = new Meter(budget.stepUnits)
    this.#state = state
    this.#session = session
    this.#seed = seed
    this.#hasOtherWrites = !transaction.operations.every(isRead)
    this.#isReplica = aheadMs !== undefined
    this.#aheadMs = aheadMs
    this.nowMs = Math.round(state.wallMs + (aheadMs ?? 0))
    this.drafts = new Drafts(state, transaction, aheadMs)
  }

  /** The work units that the commands of this transaction or batch have used. */
  get units(): number {
    return this.#earlierUnits + Math.min(this.meter.used, this.meter.limit)
  }

  get machineMs(): number {
    return this.#state.timeMs + (this.#aheadMs ?? 0)
  }

  get user(): string {
    return this.#session.user
  }

  get otherVoters(): number {
    return this.#command!.otherVoters ?? 0
  }

  get hasGroups(): boolean {
    return this.#state.rules.hasResidentGroups
  }

  get storesEntriesRead(): boolean {
    return this.#state.rules.storesEntriesRead
  }

  get hasRunScript(): boolean {
    return this.#scriptRuns.length > 0
  }

  get scriptBytes(): number {
    return this.#budget.bytes
  }

  /** The keys that the adapter must supply before it retries the transaction. Only the first one is certain. */
  get missing(): ReadonlySet<string> | undefined {
    return this.#lookAhead?.missing
  }

  /** Prepares for several transactions (batch.ts). */
  beginBatch(): void {
    this.#isBatch = true
    this.drafts.keepsDrafts = !this.#isReplica
  }

  /** Runs a client's command. Throws `Abort` or `Interruption` if the transaction must be undone. */
  run(raw: RawCommand): Reply {
    this.#earlierUnits += this.meter.used
    this.meter.used = 0
    this.#beginStep()
    this.#command = raw
    this.#lastKey = undefined
    const { args, isResp3 } = raw
    const command = findCommand(args[0] ?? '', this.#state.machineVersion)
    if (command === undefined) return error('unknown command')
    if (!hasArity(args, command.arity)) return wrongArity(args[0]!)
    if (this.#isReplica && command.writes) throw new Interruption()
    let reply: Reply = null
    try {
      reply = this.#execute(command, args, isResp3)
      return reply
    } finally {
      this.#countScript(reply)
    }
  }

  /** Gives the next step a full budget. Throws `OverBudget` if the transaction has exceeded its total work or memory. */
  #beginStep(): void {
    const { totalUnits, bytes } = this.#budget
    const units = this.#earlierUnits + this.meter.used
    if (units > totalUnits) throw new OverBudget('total work', 'script or transaction', `${totalUnits} work units`)
    this.meter.renew()
    if (units < this.#nextMemoryCheck) return
    this.#nextMemoryCheck = units + MEMORY_CHECK_UNITS
    if (Math.max(this.drafts.addedBytes(), this.#writtenBytes) + this.#outputBytes > bytes)
      throw new OverBudget('memory', 'script or transaction', `${bytes} bytes of new values and replies`)
  }

  call(args: readonly string[], isResp3: boolean, isReadOnly: boolean): Reply {
    const command = findCommand(args[0] ?? '', this.#state.machineVersion)
    if (command === undefined) return error(`Unknown Redis command called from script: '${args[0]?.slice(0, 32)}'`)
    if (!hasArity(args, command.arity)) return error('Wrong number of args calling Redis command from script')
    if (command.isClientOnly) return error('This Redis command is not allowed from script')
    if (isReadOnly && command.writes) return error('Write commands are not allowed from read-only scripts.')
    if (command.writes) this.#writesHash = hashReply(this.#writesHash, args)
    const { steps } = this.#budget
    if (steps === 'commands' || (steps === 'writes' && command.writes)) this.#beginStep()
    const reply = this.#execute(command, args, isResp3)
    if (steps === 'commands') this.#beginStep()
    return reply
  }

  #execute(command: KeyspaceCommand, args: readonly string[], isResp3: boolean, isRepeated = false): Reply {
    if (this.#lookAhead !== undefined && this.units > this.#lookAhead.endUnits) throw new Interruption()
    let bytes = 0
    for (let i = 0; i < args.length; i++) bytes += args[i]!.length
    if (command.writes) this.#writtenBytes += bytes
    this.meter.charge(CALL_UNITS + STEP_UNITS * args.length + Math.ceil(bytes / BYTES_PER_UNIT))
    try {
      if (this.#session.user !== '') this.#authorize(command, args)
      const reply = command.run(this, args, isResp3)
      const { used } = this.meter
      this.#chargeFor(reply)
      if (args === this.#command!.args) this.#outputBytes += BYTES_PER_UNIT * (this.meter.used - used)
      return reply
    } catch (thrown) {
      if (thrown instanceof Refusal && !this.#state.rules.marksRefusals) return error(thrown.text.replace(/^\w+ /, ''))
      if (thrown instanceof ErrorReply) return thrown
      const stop = thrown instanceof Interruption ? thrown.stop : undefined
      if (stop === undefined || !('resident' in stop) || !this.#lookPast(stop.resident, command, args) || isRepeated)
        throw thrown
      return this.#execute(command, args, isResp3, true)
    }
  }

  /** Gives placeholders to the key that has stopped a command, and to its other keys on disk. Returns false to end the run. */
  #lookPast(name: string, command: KeyspaceCommand, args: readonly string[]): boolean {
    if (this.#isBatch || !this.#state.rules.looksAhead) return false
    this.#lookAhead ??= new LookAhead(this.drafts, this.units)
    const stopped = this.drafts.byName.get(name)
    if (this.#lookAhead.missing.has(name)) return false
    if (stopped === undefined) {
      // The transaction's operations use this key.
      this.#lookAhead.missing.add(name)
      return false
    }
    const form = stopped.logged ?? command.family ?? 'list'
    this.#lookAhead.replace(stopped, form)
    for (const key of keysOf(command, args)) {
      const draft = this.#draftOf(key)
      if (draft.logged === form) this.#lookAhead.replace(draft, form)
    }
    return true
  }

  #chargeFor(reply: Reply): void {
    if (typeof reply === 'string') return this.meter.chargeBytes(reply.length)
    if (typeof reply !== 'object' || reply === null) return
    const items: readonly Reply[] | undefined = Array.isArray(reply)
      ? reply
      : reply instanceof Aggregate
        ? reply.items
        : undefined
    if (items === undefined) return
    this.meter.charge(STEP_UNITS * items.length)
    for (let i = 0; i < items.length; i++) {
      const item = items[i]!
      if (typeof item === 'string') this.meter.chargeBytes(item.length)
      else this.#chargeFor(item)
    }
  }

  #authorize(command: KeyspaceCommand, args: readonly string[]): void {
    if (command.countsAllKeys && hasClaims(this.#session.user)) this.#require('observe')
    const keys = keysOf(command, args)
    for (let i = 0; i < keys.length; i++) {
      for (const need of command.needs(i, args)) this.#require(need, this.#nameOf(keys[i]!))
    }
  }

  #require(need: Need, subject?: string): void {
    this.meter.charge(STEP_UNITS)
    const rejection = deny(this.#state, this.#session, need, subject)
    if (rejection !== undefined) throw new Denial(rejection.message, subject ?? '')
  }

  may(need: Need, key: string): boolean {
    return deny(this.#state, this.#session, need, this.#nameOf(key)) === undefined
  }

  require(need: Need, key: string): void {
    this.#require(need, this.#nameOf(key))
  }

  roomForPending(creator: string): number {
    let room = roomInQuota(this.#state, creator, 'redisPendingEntries')
    if (room === Number.POSITIVE_INFINITY) return room
    this.meter.charge(STEP_UNITS * this.drafts.byName.size)
    for (const { row, value } of this.drafts.byName.values())
      room -= groupsIn(value).usage.of(creator).pending - groupsIn(row?.value).usage.of(creator).pending
    return room
  }

  audit(action: string, key: string, group: string, isRoutine = false): void {
    const detail = `stream '${this.#nameOf(key)}'`
    this.meter.charge(PUBLISH_UNITS)
    this.#outputBytes += PUBLICATION_BYTES + detail.length
    this.audited ??= []
    this.audited.push({ action, subject: nameOfKey(group, 0), detail, ...(isRoutine && { limit: 'routine' }) })
  }

  #nameOf(key: string): string {
    if (key === this.#lastKey) return this.#lastName
    this.#lastName = checkedName(key, this.#command!.database)
    this.#lastKey = key
    // If the key had to be escaped, charge the command for each character.
    if (this.#lastName !== key && !this.#lastName.endsWith(key)) this.meter.charge(STEP_UNITS * this.#lastName.length)
    return this.#lastName
  }

  #draftOf(key: string): Draft {
    return this.drafts.get(this.#nameOf(key), this.meter)
  }

  #change(draft: Draft): void {
    if (draft.logged === 'list' || draft.logged === 'stream') throw new Interruption({ resident: draft.name })
    if (!draft.isChanged) this.meter.charge(this.#budget.rowUnits)
    draft.isChanged = true
    draft.keepsVersion = false
  }

  /** A counter that is scrambled with the finalizer of MurmurHash3. */
  random(): number {
    this.#seed = (this.#seed + 0x9e3779b9) | 0
    let bits = Math.imul(this.#seed ^ (this.#seed >>> 16), 0x85ebca6b)
    bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35)
    return ((bits ^ (bits >>> 16)) >>> 0) / 2 ** 32
  }

  exists(key: string): boolean {
    return isPresent(this.#draftOf(key))
  }

  typeOf(key: string): ValueType | undefined {
    const { logged } = this.#draftOf(key)
    if (logged !== undefined && logged !== 'value') return logged === 'other' ? undefined : logged
    const value = this.readAny(key)
    return value === undefined ? undefined : typeOf(value)
  }

  lengthOf(key: string, type: 'list' | 'stream'): number {
    const { name, logged, row, value } = this.#draftOf(key)
    if (value !== undefined || row !== undefined || this.missing?.has(name)) return this.read(key, type)?.size ?? 0
    if (logged !== undefined && logged !== type) throw wrongType
    const described = describe({ state: this.#state, nowMs: this.#state.timeMs }, name)
    return (described.shadowed ?? described).length
  }

  sizeOf(key: string): number | undefined {
    return sizeOf(this.#state, this.#draftOf(key))
  }

  expiryOf(key: string): number | undefined {
    const draft = this.#draftOf(key)
    if (!isPresent(draft)) return undefined
    const { row, expiresMs } = draft
    const offsetMs = this.#state.wallMs - this.#state.timeMs
    // The offset between machine time and wall clock jitters with rounding. Prefer the offset from when the key was
    // written, so that clients read back exactly the expiry time that they set.
    const { downtime } = this.#state
    const rowOffsetMs = row && downtime.expiryOf(row) === expiresMs ? row.wallMs - row.timeMs : offsetMs
    return Math.max(this.nowMs, Math.round(expiresMs + (Math.abs(rowOffsetMs - offsetMs) < 2 ? rowOffsetMs : offsetMs)))
  }

  read<Type extends ValueType>(key: string, type: Type): Values[Type] | undefined {
    return this.#typed(this.#draftOf(key), type)
  }

  #typed<Type extends ValueType>(draft: Draft, type: Type): Values[Type] | undefined {
    if (draft.logged !== undefined) {
      if (draft.logged !== (type === 'string' || type === 'hash' ? 'value' : type)) throw wrongType
      this.drafts.loadContent(draft, this.meter)
    }
    const { value, name } = draft
    if (value !== undefined && typeOf(value) !== type) throw wrongType
    // The key is a queue or stream on disk. The adapter must move it into memory, and then send the command again.
    if (value === undefined && (type === 'list' || type === 'stream') && isSharedName(this.#state, name)) {
      throw new Interruption({ resident: name })
    }
    return value as Values[Type] | undefined
  }

  readAny(key: string): Value | undefined {
    const draft = this.#draftOf(key)
    if (draft.logged === 'other') throw wrongType
    if (draft.logged !== undefined) this.drafts.loadContent(draft, this.meter)
    return draft.value
  }

  write<Type extends CollectionType>(key: string, type: Type): Values[Type] {
    const draft = this.#draftOf(key)
    const present = this.#typed(draft, type)
    this.drafts.beginWrite(draft)
    draft.keepsVersion = false
    if (present !== undefined && draft.isOwned) return present
    this.#replace(draft, present === undefined ? emptyValue(type) : present.clone())
    draft.isOwned = true
    return draft.value as Values[Type]
  }

  writeGroups(key: string): Values['stream'] {
    const draft = this.#draftOf(key)
    const keepsVersion = draft.isChanged ? draft.keepsVersion : draft.value !== undefined
    const stream = this.write(key, 'stream')
    draft.keepsVersion = keepsVersion
    return stream
  }

  set(key: string, value: Value, expiryMs: number | 'kept'): void {
    const draft = this.#draftOf(key)
    if (draft.logged === 'other')
      throw new Abort(
        'Precondition',
        `'${draft.name}' is the name of a queue or a stream that Redis commands cannot use`,
      )
    this.drafts.beginWrite(draft)
    this.#replace(draft, typeof value === 'string' ? value : value.clone())
    draft.isOwned = true
    if (expiryMs !== 'kept') this.#setExpiry(draft, expiryMs)
  }

  #replace(draft: Draft, value: Value): void {
    const type = typeOf(value)
    // Create no in-memory list over an existing queue or stream, even an empty one: its consumers would get nothing.
    const isNewList = (type === 'list' || type === 'stream') && draft.value === undefined
    if (isNewList && objectAt(this.#state, draft.name) !== undefined) throw new Interruption({ resident: draft.name })
    this.#change(draft)
    draft.logged = undefined
    draft.value = value
  }

  expire(key: string, expiryMs: number): void {
    const draft = this.#draftOf(key)
    if (isPresent(draft)) this.#setExpiry(draft, expiryMs)
  }

  #setExpiry(draft: Draft, expiryMs: number): void {
    this.#change(draft)
    if (expiryMs > this.nowMs) draft.expiresMs = this.#state.timeMs + (expiryMs - this.nowMs)
    else Object.assign(draft, { value: undefined, logged: undefined, expiresMs: NEVER })
  }

  delete(key: string): boolean {
    // Scripts delete many keys that rarely exist. Their drafts would take most of a long attempt's memory.
    const draft = this.drafts.get(this.#nameOf(key), this.meter, this.#budget.steps !== 'commands')
    if (!isPresent(draft) || (draft.logged !== undefined && isSpared(this.#state, draft.name))) return false
    this.#setExpiry(draft, Number.NEGATIVE_INFINITY)
    return true
  }

  #checkListing(): void {
    if (!this.#hasOtherWrites) return
    throw new Abort('Precondition', 'one transaction cannot list or count keys, and also change a key on disk')
  }

  size(): number {
    this.#checkListing()
    return keyCount(this.#state, this.#command!.database, this.meter, this.drafts)
  }

  scan(cursor: number, count: number): { keys: string[]; cursor: number } {
    this.#checkListing()
    const { database } = this.#command!
    const page = scanKeys(this.#state, database, cursor, count, this.meter, this.drafts)
    return { keys: this.#visibleKeys(page.names), cursor: page.cursor }
  }

  keysWithPrefix(prefix: string): string[] {
    this.#checkListing()
    const { database } = this.#command!
    return this.#visibleKeys(
      namesWithPrefix(this.#state, database, plainNamePrefixOf(prefix, database), this.meter, this.drafts),
    )
  }

  #visibleKeys(names: readonly string[]): string[] {
    return names.flatMap((name) => {
      this.meter.charge(ELEMENT_UNITS + name.length)
      return may(this.#state, this.#session, 'see', name) ? (keyTextOf(name, this.#command!.database) ?? []) : []
    })
  }

  publish(channel: string, message: string, isSharded: boolean): void {
    this.meter.charge(PUBLISH_UNITS)
    checkedName(channel, 0, limits.nameBytesMax)
    if (message.length > limits.pubSubBytesMax) {
      throw new Abort(
        'LimitExceeded',
        `a message of Pub/Sub may have ${limits.pubSubBytesMax} bytes, and this one has ${message.length}`,
      )
    }
    const topic = channelOf(bytesOfLatin1(channel))
    this.#require('publish', topic)
    this.#outputBytes += message.length + (this.#budget.steps === 'commands' ? PUBLICATION_BYTES + topic.length : 0)
    this.published ??= []
    this.published.push({ topic, message, isSharded })
  }

  script(sha: string): string | undefined {
    const { timeMs } = this.#state
    const script = residentOf(this.#state).scripts.bySha.get(sha)
    if (script === undefined) return undefined
    // Only a log entry can mark the script as used. So send an occasional read through the log, to prevent eviction.
    if (this.#isReplica && script.usedMs + SCRIPT_KEPT_MS / 2 <= timeMs) throw new Interruption()
    if (!this.#isReplica) {
      script.usedMs = timeMs
      this.#script = script
    }
    return script.source
  }

  storeScript(sha: string, source: string): boolean {
    if (this.script(sha) !== undefined) return true
    if (this.#isReplica || this.#isBatch || this.#lookAhead !== undefined) throw new Interruption()
    const { scripts } = residentOf(this.#state)
    this.meter.charge(STEP_UNITS * scripts.bySha.size)
    this.#script = { sha, source, user: this.#session.user, usedMs: this.#state.timeMs, calls: 0, units: 0 }
    return scripts.add(this.#script, this.#managesScripts)
  }

  flushScripts(): void {
    this.#require('manage')
    if (this.#lookAhead !== undefined) throw new Interruption()
    residentOf(this.#state).scripts.bySha.clear()
  }

  get #managesScripts(): boolean {
    return this.#command!.args[0]!.toLowerCase() === 'script'
  }

  #countScript(reply: Reply): void {
    const script = this.#script
    this.#script = undefined
    if (script === undefined || this.#managesScripts) return
    const units = Math.min(this.meter.used, this.meter.limit)
    this.#scriptRuns.push({ script, units, hash: hashReply(this.#writesHash ^ this.units, reply) })
  }

  recordScripts(): void {
    const resident = residentOf(this.#state)
    for (const { script, units, hash } of this.#scriptRuns) {
      script.calls++
      script.units += units
      resident.scriptDigest.add(this.#state.appliedIndex, hash)
    }
  }
}
