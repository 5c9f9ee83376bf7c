/**
 * Turns commands into a pipeline (wire/redis/operations.ts): one transaction for each command, or one for all commands
 * of an EXEC.
 *
 * Commands on in-memory keys go to the state machine unchanged (`ResidentStep`). Other values are stored as message
 * bodies in the log, which the state machine does not read. For such a value, a command like INCR reads it from the
 * replica, and adds the condition that it has not changed. Later commands of the plan see the values that earlier
 * commands write (predictions.ts).
 */

import { randomUUID } from 'node:crypto'
import { limits } from '../../../../wire/limits.ts'
import {
  type Condition,
  deletesKey,
  isRead,
  type KeyContent,
  type ListEnd,
  messageDestination,
  namesOf,
  type Operation,
  type OperationType,
  type RawCommand,
} from '../../../../wire/redis/operations.ts'
import type { Result } from '../../../../wire/redis/results.ts'
import { systemClock } from '../../../base/clock.ts'
import { runInTimeSlices, TimeSlice } from '../../../base/time-slice.ts'
import type { Args } from '../../../redis-keyspace/base/arguments.ts'
import { quoted, Refusal, refusal } from '../../../redis-keyspace/base/errors.ts'
import { nameOf } from '../../../redis-keyspace/base/names.ts'
import { ErrorReply, type Reply } from '../../../redis-keyspace/base/replies.ts'
import type {
  Answer,
  Connection,
  ListChanges,
  Plan,
  PlannedCommand,
  PushedElement,
  Request,
  UnpredictedList,
} from '../command.ts'
import { partsOf } from '../request-parts.ts'
import { planResident } from '../resident/commands.ts'
import { CARRIED_BYTES_MAX, type Conversions } from '../resident/conversions.ts'
import { Router, rawCommandOf } from '../resident/router.ts'
import type { FrameMessage } from './frames.ts'
import { acceptsValue, type Change, MISSING, OTHER_CHANGE, type Prediction, predict, UNREAD } from './predictions.ts'
import type { Current, Reads } from './reads.ts'
import { PlannedStep, ResidentStep, type Step } from './steps.ts'

/** Is thrown when a command cannot be planned until an earlier command of the plan has been applied. */
export class Dependency {
  readonly name: string

  constructor(name: string) {
    this.name = name
  }
}

const tooManyValueBytes = refusal(
  `a transaction may write ${limits.messageBytesMax} bytes, and each change of a hash writes all of its fields`,
)

const WRITING_SCRIPT = /^eval(sha)?$/i

/** What is being planned: one connection's pipeline, a pipeline that connections share, or the commands of an EXEC. */
type PlanKind = 'pipeline' | 'shared' | 'transaction'

export class Planner implements Plan {
  readonly steps: Step[] = []
  readonly reads: Reads
  readonly isTransaction: boolean
  readonly isShared: boolean
  readonly connection: Connection
  readonly router: Router
  /** Whether the plan has a command that may write to in-memory keys. */
  hasRawWrites = false
  /** Whether the plan has a pop whose elements must be pushed back if the client has gone (lost-pops.ts). */
  hasPops = false
  /** The values from the log that are sent with each transaction on in-memory keys, and the size of one set of them. */
  readonly #carried: readonly KeyContent[] | undefined
  readonly #carriedBytes: number
  readonly #requests: readonly Request[]
  #next = 0
  #step = new PlannedStep()
  #bytes = 0
  #valueBytes = 0
  #messages = 0
  /**
   * Caches each key's predicted content as of the last command that needed it. `#changes` has the operations that were
   * planned on the key after that.
   */
  readonly #known = new Map<string, Prediction>()
  readonly #changes = new Map<string, Change[]>()
  /**
   * The streams from which a command may read more entries than fit into one result. The remaining entries are read
   * only after the pipeline has been applied. So no later command of this pipeline may remove entries from them.
   */
  readonly #paged = new Set<string>()

  constructor(
    connection: Connection,
    reads: Reads,
    requests: readonly Request[],
    kind: PlanKind,
    conversions?: Conversions,
  ) {
    this.router = new Router(connection, conversions?.forced)
    this.#carried = conversions?.carried.size ? [...conversions.carried.values()] : undefined
    this.#carriedBytes = conversions?.carriedBytes ?? 0
    this.connection = connection
    this.reads = reads
    this.#requests = requests
    this.isTransaction = kind === 'transaction'
    this.isShared = kind === 'shared'
  }

  /** Plans as many of the requests as fit into one frame of the usual size. The plan ends after a blocking command. */
  async pipeline(): Promise<void> {
    while (this.#hasCapacityFor(this.#requests[this.#next])) {
      const first = this.#next
      const request = this.#requests[first]!
      const { flags, isPop, resident } = request.command as PlannedCommand
      const isLast = request.shared === undefined && flags?.includes('blocking')
      // A read needs its arguments as strings anyway, whereas those of a write go to the log as bytes.
      const read = resident?.writes === false ? rawCommandOf(this.connection, request.args) : undefined
      const isResident =
        request.shared !== undefined || (!this.isShared && this.router.isResident(request, false, read?.args))
      if (isResident && !isLast) {
        this.hasPops ||= isPop === true
        this.#addResident(request, read)
        continue
      }
      try {
        const planning = this.#planNext(() => this.#plan(request, isResident))
        if (planning !== undefined) await planning
      } catch (thrown) {
        if (!(thrown instanceof Dependency)) throw thrown
        this.#next = first
        return
      }
      this.hasPops ||= isPop === true
      this.steps.push(this.#step)
      this.#step = new PlannedStep()
      if (isLast) return
    }
  }

  /**
   * Plans all requests as one transaction. Throws a `Dependency` if a key must first be moved into memory, and an error
   * reply if the requests cannot run in one transaction at all.
   */
  async transaction(watched: Iterable<Condition>): Promise<void> {
    this.#step.transaction = { ...this.#step.transaction, isStrict: true }
    for (const condition of watched) this.#step.conditions.push(condition)
    await runInTimeSlices(systemClock, this.router.prepare(this.#requests))
    for (const slice = new TimeSlice(systemClock); this.#next < this.#requests.length;) {
      if (slice.isOver) await slice.next(systemClock)
      const request = this.#requests[this.#next]!
      const { args } = request
      try {
        await this.#planNext(() => this.#planInParts(request))
      } catch (thrown) {
        if (!(thrown instanceof Dependency)) throw thrown
        const { redis } = this.connection.services.host
        if (redis.formOf(thrown.name) !== 'object') throw thrown
        throw refusal(`${quoted(args[0])} cannot follow another change of the key '${thrown.name}' in one transaction`)
      }
      if (this.#valueBytes > limits.messageBytesMax) throw tooManyValueBytes
    }
    this.steps.push(this.#step)
  }

  #hasCapacityFor(request: Request | undefined): boolean {
    if (request === undefined) return false
    const mayCarry = (this.steps.length + 1) * this.#carriedBytes <= CARRIED_BYTES_MAX
    const isSmall = mayCarry && this.#bytes + request.bytes <= limits.frameBytesTarget
    return this.#next === 0 || (isSmall && this.#messages + request.args.length <= limits.frameMessagesMax)
  }

  #addResident({ command, args, bytes, shared }: Request, read: RawCommand | undefined): void {
    const writes = this.isShared || (shared ?? command!.resident!).writes
    const commands = shared?.commands ?? [read ?? rawCommandOf(this.connection, args)]
    this.steps.push(new ResidentStep(commands, writes, this.#carried, shared))
    this.hasRawWrites ||= writes
    this.#bytes += bytes
    this.#next++
  }

  #planNext(plan: () => Answer | Promise<Answer>): Promise<void> | undefined {
    const first = this.#next++
    const request = this.#requests[first]!
    const { operations, answers } = this.#step
    const before = operations.length
    this.#bytes += request.bytes
    const done = (answer: Answer) => {
      const added = operations.slice(before)
      answers.push({ answer, count: this.#next - first, operations: added, writes: !added.every(isRead) })
    }
    // An error during planning becomes the command's reply. No operations need to be undone, since commands validate
    // their arguments first. The conditions that the command added to the plan are kept, since the error may depend on
    // a key's content.
    const failed = (thrown: unknown) => {
      if (!(thrown instanceof ErrorReply) || (thrown instanceof Refusal && this.isTransaction)) throw thrown
      done(() => thrown)
    }
    try {
      const answer = plan()
      if (answer instanceof Promise) return answer.then(done, failed)
      done(answer)
    } catch (thrown) {
      failed(thrown)
    }
    return undefined
  }

  #plan({ command, args }: Request, isResident: boolean): Answer | Promise<Answer> {
    if (isResident) return planResident(this, command!.resident!, args)
    return 'plan' in command!
      ? command.plan(this, args)
      : () => ('run' in command! ? command.run(this.connection, args) : null)
  }

  /** Plans a multi-key command such as DEL key by key, since some keys may be queues and others in-memory values. */
  #planInParts(request: Request): Answer | Promise<Answer> {
    const parts = partsOf(request)
    const plan = (part: Request) => this.#plan(part, this.router.isResident(part, true))
    if (parts.length === 1) return plan(request)
    const answers = parts.map((part) => plan(part) as () => Reply)
    return () => (request.command as PlannedCommand).combine!(answers.map((answer) => answer()))
  }

  addCommand(command: RawCommand, writes: boolean): () => Reply {
    const step = this.#step
    const { operations, conditions, commands } = step
    const number = commands.push(command) - 1
    if (number === 0) {
      step.transaction = { operations, conditions, commands, contents: this.#carried, isStrict: this.isTransaction }
    }
    this.hasRawWrites ||= writes
    step.hasRawWrites ||= writes
    step.hasScript ||= this.isTransaction && WRITING_SCRIPT.test(command.args[0]!)
    return () => step.commandResults!.replies[number] as Reply
  }

  addPublish(channel: Buffer, send: () => Promise<Reply>): () => Promise<Reply> {
    const marker = this.#step.hasScript ? randomUUID() : undefined
    if (marker !== undefined)
      this.addCommand(rawCommandOf(this.connection, [Buffer.from('PUBLISH'), channel, Buffer.from(marker)]), true)
    let reply: Promise<Reply>
    this.#step.publishes.push({
      marker,
      send() {
        reply = send()
        // The connection may close before it gets to this reply.
        reply.catch(() => {})
      },
    })
    return () => reply
  }

  /**
   * Defers the current command to the next pipeline if this pipeline already writes to in-memory keys. Such a write may
   * be a script, which can change any key, so no key's content can be predicted after it.
   */
  #dependOnRawWrites(name: string): void {
    if (this.hasRawWrites && !this.isTransaction) dependOn(name)
  }

  mergeFollowing(test: (args: Args) => boolean): Args[] {
    const { command } = this.#requests[this.#next - 1]!
    const merged: Args[] = []
    for (;;) {
      const request = this.#requests[this.#next]
      const fits = this.isTransaction || this.#hasCapacityFor(request)
      if (request === undefined || request.command !== command || request.shared || !fits || !test(request.args))
        return merged
      merged.push(request.args)
      this.#bytes += request.bytes
      this.#next++
    }
  }

  /** The number of requests that have been planned so far. It stays valid if planning has failed. */
  get requestCount(): number {
    return this.#next
  }

  get waitedMs(): number {
    return this.#requests[this.#next - 1]!.waitedMs ?? 0
  }

  name(key: Buffer | undefined): string {
    return nameOf(key!, this.connection.database)
  }

  add<Type extends OperationType>(
    operation: Operation<Type> & { readonly type: Type },
    messages: readonly Uint8Array[] = [],
  ): () => Result<Type> {
    const step = this.#step
    const added = operation as Operation
    const { type, name } = added
    if (added.type === 'range' && added.max > 1 && !this.isTransaction) this.#paged.add(name)
    if (this.#paged.has(name) && (deletesKey(added) || (type === 'trim' && !added.isChained))) dependOn(name)
    const number = step.operations.push(added) - 1
    const destination = messageDestination(added)
    for (const message of messages)
      step.messages.push(type === 'put' ? { destination, message, key: name } : { destination, message })
    this.#messages += messages.length
    const valueBytes = type === 'put' ? messages[0]!.length : 0
    this.#bytes += valueBytes
    this.#valueBytes += valueBytes
    this.#record(added, messages[0])
    return () => step.results[number] as Result<Type>
  }

  #record(operation: Operation, message: Uint8Array | undefined): void {
    const { type, name } = operation
    if (type === 'put') this.#addChange(name, { type, ttlMs: operation.ttlMs, message: message! })
    else if (type === 'expire' || type === 'delete') this.#addChange(name, operation)
    else if (type === 'push' || type === 'pop' || type === 'remove' || type === 'append' || type === 'createGroup') {
      for (const each of namesOf(operation)) this.#addChange(each, OTHER_CHANGE)
    }
  }

  #addChange(name: string, change: Change): void {
    const changes = this.#changes.get(name)
    if (changes === undefined) this.#changes.set(name, [change])
    else if (changes.at(-1) !== change) changes.push(change)
  }

  registerReader(name: string): void {
    this.#step.streams.push(name)
  }

  async current(name: string, isRevealed = false): Promise<Current> {
    this.#dependOnRawWrites(name)
    // The adapter must check the permissions itself. This read never reaches the state machine, and neither does a
    // write that turns out to change nothing.
    const { view } = this.reads
    if (!view.may('queues', name)) await this.reads.require(name, isRevealed ? ['read', 'write'] : ['write'])
    const changes = this.#changes.get(name) ?? []
    const before = this.#known.get(name) ?? (await this.#before(name, changes))
    const after = changes.reduce(predict, before) ?? dependOn(name)
    // If the key's kind is only assumed, add a condition that verifies it. That works only outside MULTI. There the
    // earlier changes of the key are separate transactions, which are applied before this condition is checked.
    const isChecked = after.isAssumed && !this.isTransaction
    if (isChecked) this.require({ name, kinds: [after.kind] })
    this.#known.set(name, isChecked ? { ...after, isAssumed: false } : after)
    this.#changes.delete(name)
    return after.current
  }

  /**
   * Returns the key's content before the pipeline's planned changes to it. Returns undefined if these changes make the
   * content unpredictable. If they overwrite the value anyway, it is not read from the replica.
   */
  async #before(name: string, changes: readonly Change[]): Promise<Prediction | undefined> {
    const [first] = changes
    if (first !== undefined && !this.isTransaction) return UNREAD
    if (changes.includes(OTHER_CHANGE)) return undefined
    const key = this.reads.describe(name)
    if (key.kind === 'other' && this.isTransaction) {
      throw refusal(`'${name}' is the name of a queue or a stream that Redis commands cannot use`)
    }
    const isReplaced = first?.type === 'delete' || (first?.type === 'put' && first.ttlMs !== 'kept')
    if (isReplaced && acceptsValue(key.kind)) {
      this.require({ name, kinds: ['none', 'value'] })
      return MISSING
    }
    this.require({ name, version: key.version, kinds: [key.kind] })
    const { kind, ttlMs } = key
    return { kind, current: await this.reads.current(key), hasTtl: Number.isFinite(ttlMs) }
  }

  earlierChanges(name: string): ListChanges | UnpredictedList {
    this.#dependOnRawWrites(name)
    const isChange = (each: Operation) => !isRead(each) && namesOf(each).includes(name)
    if (this.steps.some(({ operations }) => operations.some(isChange))) dependOn(name)
    const { operations, messages } = this.#step
    const gone = new Set(operations.flatMap((each) => (each.type === 'remove' ? (each.pushed ?? []) : [])))
    const changes: ListChanges = { removed: [], pushed: { left: [], right: [] } }
    let end = 0
    for (const each of operations) {
      const first = end
      if ('count' in each) end += each.count
      if (!isChange(each) || (each.type === 'expire' && !deletesKey(each))) continue
      if (each.type === 'remove') changes.removed.push(...each.messages)
      else if (each.type !== 'push') return unpredicted(name, this.#step)
      else {
        for (let number = first; number < end; number++) {
          if (!gone.has(number)) changes.pushed[each.end].push({ number, message: messages[number]!.message })
        }
      }
    }
    return changes
  }

  require(condition: Condition): void {
    this.#step.conditions.push(condition)
  }

  get messages(): FrameMessage[] {
    const messages: FrameMessage[] = []
    for (const step of this.steps) for (const message of step.messages) messages.push(message)
    return messages
  }

  get writes(): boolean {
    return this.hasRawWrites || this.steps.some(({ operations }) => !operations.every(isRead))
  }
}

function unpredicted(name: string, { operations, messages }: Step): UnpredictedList {
  const sources = new Set<string>()
  const reaches = (list: string) => list === name || sources.has(list)
  let takenMax = 0
  for (const each of operations.toReversed()) {
    if (each.type === 'remove' && each.name === name) takenMax += each.messages.length
    if (each.type !== 'pop') continue
    const popped = [each.name, ...(each.others ?? [])]
    if (popped.includes(name)) takenMax += each.max
    if (each.to !== undefined && reaches(each.to.name)) for (const source of popped) sources.add(source)
  }
  const pushed: PushedElement[] = []
  let number = 0
  for (const each of operations) {
    for (const end = number + (('count' in each) ? each.count : 0); number < end; number++)
      if (each.type === 'push' && reaches(each.name)) pushed.push({ number, message: messages[number]!.message })
  }
  return { takenMax, sources: new Map([...sources].map((each) => [each, onlyPopOf(each, operations)])), pushed }
}

/** Returns the popped end (left or right) if the operations pop one element and change nothing else in the list. */
function onlyPopOf(name: string, operations: readonly Operation[]): ListEnd | undefined {
  const [only, ...others] = operations.filter((each) => !isRead(each) && namesOf(each).includes(name))
  return others.length === 0 && only?.type === 'pop' && only.max === 1 && only.to?.name !== name ? only.end : undefined
}

function dependOn(name: string): never {
  throw new Dependency(name)
}
