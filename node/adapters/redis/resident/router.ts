/**
 * Decides how a request is run (ADR 64). A request on in-memory (resident) keys goes to the state machine unchanged, as
 * a raw command. A request on values, queues or streams in the log is translated into operations. The decision uses the
 * local replica. If the replica was out of date, the state machine stops the transaction.
 */

import { isResidentForm, type KeyForm, type RawCommand } from '../../../../wire/redis/operations.ts'
import { type Args, type Argument, word } from '../../../redis-keyspace/base/arguments.ts'
import { latin1Of } from '../../../redis-keyspace/base/bytes.ts'
import { isLongName, nameOfKey, validNameOf } from '../../../redis-keyspace/base/names.ts'
import type { KeyspaceCommand } from '../../../redis-keyspace/keyspace.ts'
import { firstVersionOf } from '../../../redis-keyspace/table.ts'
import type { Connection, PlannedCommand, Request } from '../command.ts'
import { commandNameOf } from '../command-name.ts'
import { keysOf, MOVES } from '../permissions.ts'
import { partsOf } from '../request-parts.ts'

/** The largest string that SET keeps in memory. A larger string is stored only in the log. */
const RESIDENT_SET_BYTES_MAX = 1024
const NO_NAMES: ReadonlySet<string> = new Set()

/** Returns a key's name in the cluster, whether or not it is in memory. */
export function anyNameOf({ database }: Connection, key: Buffer): string {
  return nameOfKey(latin1Of(key), database)
}

/** A client's command. Its arguments become strings only if they are needed, as for a read on the replica. */
class ClientCommand implements RawCommand {
  readonly database: number
  readonly isResp3: boolean
  readonly otherVoters: number
  readonly bytes: Args
  #args: readonly string[] | undefined

  constructor({ database, version, services }: Connection, bytes: Args) {
    this.database = database
    this.isResp3 = version === 3
    this.otherVoters = services.host.cluster.otherVoters
    this.bytes = bytes
  }

  get args(): readonly string[] {
    this.#args ??= this.bytes.map((arg, i) => (i === 0 ? commandNameOf(arg).spelling : latin1Of(arg)))
    return this.#args
  }
}

export function rawCommandOf(connection: Connection, args: Args): RawCommand {
  return new ClientCommand(connection, args)
}

export function hasOneListOrStream({ family, keys }: KeyspaceCommand): boolean {
  return family !== undefined && keys?.[1] === 1
}

function returnsOldValue(args: Args): boolean {
  const command = word(args[0])
  return command === 'GETDEL' || (command === 'SET' && args.slice(3).some((option) => word(option) === 'GET'))
}

/** Decides for each request of a pipeline, in order, whether it runs on in-memory keys or on data in the log. */
export class Router {
  readonly #connection: Connection
  /** The keys that must be treated as in-memory (resident) keys, however they are stored now. */
  #forced: ReadonlySet<string>
  /** The facts from the replica on which this router's decisions rely. Each function tells whether one still holds. */
  readonly #assumptions: (() => boolean)[] = []
  /** The forms of keys on which the decisions rely, as a flat list: each name is followed by its form. */
  readonly #forms: string[] = []
  /**
   * The keys that earlier requests of the pipeline access in the log instead of in memory. Later requests access these
   * keys in the same way if they can.
   */
  #logged: Set<string> | undefined

  constructor(connection: Connection, forced = NO_NAMES) {
    this.#connection = connection
    this.#forced = forced
  }

  /** Whether the replica's keys have changed so that an earlier decision of this router may now be wrong. */
  get isStale(): boolean {
    const [forms, { redis }] = [this.#forms, this.#connection.services.host]
    for (let i = 0; i < forms.length; i += 2) if (redis.formOf(forms[i]!) !== forms[i + 1]) return true
    return this.#assumptions.some((holds) => !holds())
  }

  /** Scans all requests of an EXEC before planning, so that all commands on a key agree on whether it is in memory. */
  *prepare(requests: readonly Request[]): Generator<undefined, void> {
    const forced = new Set(this.#forced)
    for (const { command, args } of requests) {
      const { isResidentOnly, resident } = command as PlannedCommand
      const name = isResidentOnly && hasOneListOrStream(resident!) && validNameOf(args[1]!, this.#connection.database)
      if (name) forced.add(name)
      yield
    }
    this.#forced = forced
    for (const request of requests) {
      for (const part of partsOf(request)) this.isResident(part, true)
      yield
    }
  }

  /** `args` may be the request's arguments as strings. V8 caches their hashes, which speeds up the later read. */
  isResident(request: Request, isTransaction: boolean, args: readonly Argument[] = request.args): boolean {
    const { resident, isResidentOnly, valueAt } = request.command as PlannedCommand
    if (resident === undefined || this.#connection.services.host.publicFacts.version < firstVersionOf(resident))
      return false
    if (isResidentOnly || 'run' in request.command!) return true
    const { family, writes } = resident
    let names = keysOf({ command: request.command, args }).map(this.#nameOf)
    // If a key is too long, pass the command to the state machine, which replies with the error.
    for (const name of names) if (name === '' || this.#forced.has(name) || isLongName(name)) return true
    if (family !== undefined) {
      const used = family === 'list' && !isTransaction ? this.#usedLists(request, names) : names
      for (const name of used) if (this.isResidentAs(name, family)) return true
    } else if (valueAt === undefined || request.args[valueAt]!.length <= RESIDENT_SET_BYTES_MAX) {
      let logged: string[] | undefined
      for (const name of names) {
        if (!this.#staysLogged(name, writes, request)) continue
        logged ??= []
        logged.push(name)
      }
      if (logged === undefined) return true
      names = logged
    }
    this.#logged ??= new Set()
    for (const name of names) this.#logged.add(name)
    return false
  }

  readonly #nameOf = (key: Argument): string => validNameOf(key, this.#connection.database) ?? ''

  isResidentAs(name: string, family: 'list' | 'stream'): boolean {
    return this.#forced.has(name) || isResidentForm(this.#formOf(name), family)
  }

  /**
   * Whether this request leaves the key in the log instead of moving it into memory. A write moves a value into memory
   * if it is small enough, except for GETDEL and for SET with the option GET.
   */
  #staysLogged(name: string, writes: boolean, { args }: Request): boolean {
    const form = this.#formOf(name)
    if (form === 'object' || form === 'oversized' || this.#logged?.has(name)) return true
    return form === 'logged' && (!writes || returnsOldValue(args))
  }

  /** Returns the lists that a pop or move would use: its first non-empty source, and the target of a move. */
  #usedLists({ args, command }: Request, names: readonly string[]): readonly string[] {
    if (names.length === 1 && !command!.flags?.includes('blocking')) return names
    const { services, login } = this.#connection
    const view = services.host.viewOf(login.raw?.session ?? 0)
    const isMove = MOVES.test(word(args[0]))
    const choose = () =>
      (isMove ? names.slice(0, 1) : names).find(
        (name) => services.host.redis.formOf(name) === 'list' || view.poppable(name),
      )
    const source = choose()
    this.#assumptions.push(() => choose() === source)
    return source === undefined ? [] : isMove ? names : [source]
  }

  #formOf(name: string): KeyForm {
    const { redis } = this.#connection.services.host
    const form = redis.formOf(name)
    this.#forms.push(name, form)
    return form
  }
}
