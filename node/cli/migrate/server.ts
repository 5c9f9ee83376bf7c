/** One side of a migration: what its INFO says, and the selected keys of its databases. */
import { MeshError } from '../../../wire/errors.ts'
import { Connection, quoted, Refusal, retrying } from './connection.ts'
import type { Endpoint } from './endpoint.ts'
import { Pager } from './pager.ts'
import { type Bytes, bytesOfText, textOfBytes } from './resp.ts'

/** Keys with this prefix record unfinished migrations (marker.ts). They are never copied or compared. */
export const MARKER_PREFIX = 'meshmq:migration:'
const SCAN_COUNT = 1_000
/** The objects of a larger batch outlive V8's young generation. With 1,000 keys, that cost 40 % more CPU time. */
const BATCH_KEYS_MAX = 256

export class Server {
  readonly endpoint: Endpoint
  /** The fields of INFO, as of the last `refresh`. */
  info: Readonly<Record<string, string | undefined>> = {}
  readonly #databases = new Map<string, Database>()

  constructor(endpoint: Endpoint) {
    this.endpoint = endpoint
  }

  get isMeshmq(): boolean {
    return this.info.meshmq_version !== undefined
  }

  get product(): string {
    const { meshmq_version: meshmq, valkey_version: valkey, redis_version: redis } = this.info
    return meshmq ? `meshmq ${meshmq}` : valkey ? `Valkey ${valkey}` : `Redis ${redis}`
  }

  /** Equal for all addresses of one data set: the nodes of a cluster, or a Redis and its replicas. */
  get dataId(): string {
    return this.isMeshmq
      ? `meshmq ${this.info.meshmq_cluster ?? ''}`
      : (this.info.master_replid ?? this.endpoint.address)
  }

  /** A cursor of SCAN is valid while this stays the same. Redis seeds its hash function anew at each start. */
  get cursorScope(): string {
    return this.info.run_id && !this.isMeshmq ? this.info.run_id : this.dataId
  }

  /** Whether a stream's `entries-added` and its groups' `entries-read` can be set. meshmq counts them itself. */
  get countsEntries(): boolean {
    return !this.isMeshmq && Number.parseInt(this.info.redis_version ?? '', 10) >= 7
  }

  /** The numbers of the databases that have keys. */
  get usedDatabases(): number[] {
    return Object.keys(this.info).flatMap((name) => (/^db\d+$/.test(name) ? Number(name.slice(2)) : []))
  }

  /** The beginnings of the names of the lists and streams that meshmq creates in memory. */
  get residentPrefixes(): readonly string[] {
    return JSON.parse(this.info.resident_prefixes ?? '[]')
  }

  /** How often each command was called, by its name in lower case. Redis 7 also names subcommands, as in `client|id`. */
  get calls(): Record<string, number> {
    const calls: Record<string, number> = {}
    for (const [field, value] of Object.entries(this.info)) {
      const name = /^cmdstat_(.+)/.exec(field)?.[1]
      if (name !== undefined) calls[name] = numbersOf(value).calls ?? 0
    }
    return calls
  }

  get main(): Connection {
    return this.database(this.endpoint.database ?? 0).connection
  }

  /** Each `lane` has a connection of its own. */
  database(number: number, lane = 0): Database {
    return this.#databases.getOrInsertComputed(`${number} ${lane}`, () => new Database(this, number))
  }

  /** Fails at once if the server cannot be reached, or cannot take part in a migration. */
  async open(): Promise<void> {
    await this.refresh()
    const { redis_version: version, redis_mode, server_mode: mode = redis_mode ?? 'standalone' } = this.info
    const [major = 0, minor = 0] = (version ?? '').split('.').map(Number)
    const unsupported = (why: string) => new MeshError('Unsupported', `${this.endpoint.label} ${why}`)
    if (mode === 'sentinel') throw unsupported('is a sentinel: give the address of its master')
    if (mode === 'cluster') throw unsupported('is in cluster mode, where a node has only a part of the keys')
    if (100 * major + minor < 602) throw unsupported(`is ${this.product}, but Redis 6.2 or later is needed`)
  }

  async refresh(): Promise<void> {
    const read = async (section: string) => textOfBytes(await this.main.call('INFO', section))
    let text = await read('all')
    if (/^meshmq_version:/m.test(text)) {
      // A node answers INFO from its own replica. A read of keys first brings that replica up to date.
      await this.main.call('SCAN', 0)
      text = await read('all')
    }
    // A Redis that loads its data names only the databases that it has reached.
    if (/^loading:1/m.test(text)) throw new MeshError('Overloaded', `${this.endpoint.label} is still loading its data`)
    this.info = Object.fromEntries(Array.from(text.matchAll(/^([^#:\r\n]+):([^\r\n]*)/gm), (match) => match.slice(1)))
  }

  /** Fails if a Redis has restarted since the last `refresh`, since a scan may then have missed keys. */
  async checkCursorScope(): Promise<void> {
    const { run_id: id } = this.info
    if (this.isMeshmq || !id || (await retrying(() => this.main.call<Bytes>('INFO', 'server'))).includes(id)) return
    const advice = 'run the command again, with --replace if the copy had begun'
    throw new MeshError('Conflict', `${this.endpoint.label} has restarted meanwhile: ${advice}`)
  }

  /** Whether the server knows the TTLs of hash fields. */
  async hasFieldTtls(): Promise<boolean> {
    try {
      await this.main.call('HPTTL', MARKER_PREFIX, 'FIELDS', 1, 'field')
      return true
    } catch (error) {
      if (error instanceof Refusal) return !error.reply.startsWith('ERR unknown command')
      throw error
    }
  }

  close(): void {
    for (const { connection } of this.#databases.values()) connection.close()
  }
}

export interface KeyPage {
  readonly keys: readonly Bytes[]
  /** The cursor of the next page, or '0' after the last one. */
  readonly cursor: string
}

export class Database {
  readonly server: Server
  readonly number: number
  readonly connection: Connection
  /** Sizes the batches of keys. */
  readonly pager: Pager
  /** The markers that scans have left out. */
  readonly markers = new Set<string>()

  constructor(server: Server, number: number) {
    this.server = server
    this.number = number
    this.connection = new Connection(server.endpoint, number)
    this.pager = new Pager(this.connection, BATCH_KEYS_MAX)
  }

  /** The number of keys by the last INFO, with markers and those that the user may not see. */
  get size(): number {
    return numbersOf(this.server.info[`db${this.number}`]).keys ?? 0
  }

  /** Servers count the hashes that have fields with a TTL, which usually saves one command for each hash. */
  get mayHaveFieldTtls(): boolean {
    const { subexpiry, keys_with_volatile_items: volatile } = numbersOf(this.server.info[`db${this.number}`])
    // Redis before 7.4 has no such fields, whereas meshmq 0.5 has them without counting them.
    return (subexpiry ?? volatile ?? Number(this.server.isMeshmq)) > 0
  }

  /** meshmq's plain SCAN leaves out the queues and streams of other protocols. Here they come with the last page. */
  async *scan(match: string | undefined, from = '0'): AsyncGenerator<KeyPage> {
    const shared = await this.sharedKeys(match)
    for await (const { cursor, keys } of this.pages(match, from)) {
      yield { cursor, keys: keys.filter((key) => !shared.has(key)).concat(cursor === '0' ? [...shared] : []) }
    }
  }

  /** Returns the keys that FLUSHDB would keep. */
  async sharedKeys(match: string | undefined): Promise<Set<Bytes>> {
    const shared = new Set<Bytes>()
    if (!this.server.isMeshmq) return shared
    for await (const { keys } of this.pages(match, '0', 'shared')) for (const key of keys) shared.add(key)
    return shared
  }

  async *pages(match: string | undefined, from = '0', type?: string): AsyncGenerator<KeyPage> {
    const options = ['COUNT', SCAN_COUNT, ...(match === undefined ? [] : ['MATCH', bytesOfText(match)])]
    if (type !== undefined) options.push('TYPE', type)
    let cursor = from
    do {
      const [next, found] = await retrying(() => this.connection.call<[Bytes, Bytes[]]>('SCAN', cursor, ...options))
      cursor = next
      for (const key of found) if (key.startsWith(MARKER_PREFIX)) this.markers.add(key)
      // SCAN may repeat a key, and two concurrent copies of a list would mix their elements.
      yield { cursor, keys: [...new Set(found)].filter((key) => !this.markers.has(key)) }
    } while (cursor !== '0')
    await this.server.checkCursorScope()
  }
}

/** A database of the source, and the one into which it is copied. */
export interface Pair {
  readonly from: Database
  readonly to: Database
}

export interface Migration {
  readonly source: Server
  readonly destination: Server
  readonly pairs: readonly Pair[]
  /** The pattern that selects the keys. Undefined selects all. */
  readonly match: string | undefined
}

/** Parses a value of INFO such as `keys=7,expires=0`. */
export function numbersOf(value = ''): Readonly<Record<string, number | undefined>> {
  return Object.fromEntries(Array.from(value.matchAll(/(\w+)=([^,]*)/g), ([, name, number]) => [name, Number(number)]))
}

/** Names a key in a message. */
export function shownKey({ number }: Database, key: Bytes): string {
  return number === 0 ? quoted(key) : `${quoted(key)} in database ${number}`
}
