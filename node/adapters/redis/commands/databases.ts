/** Commands on all keys of a database. They work page by page, so that other clients are served meanwhile. */

import { MeshError } from '../../../../wire/errors.ts'
import { limits } from '../../../../wire/limits.ts'
import { protectingPattern, protectionText } from '../../../../wire/model/protection.ts'
import type { RedisTransaction } from '../../../../wire/redis/operations.ts'
import { systemClock } from '../../../base/clock.ts'
import { nextTurn } from '../../../base/time-slice.ts'
import { type Args, integer, word } from '../../../redis-keyspace/base/arguments.ts'
import { latin1Of } from '../../../redis-keyspace/base/bytes.ts'
import { error, errorOf, refusal, succeeded, syntaxError } from '../../../redis-keyspace/base/errors.ts'
import { literalPrefixOf, matchesGlob } from '../../../redis-keyspace/base/glob.ts'
import { DATABASES, isLongName, keyOf, keyTextOf, namePrefixOf } from '../../../redis-keyspace/base/names.ts'
import { ErrorReply, Latin1Reply, OK, type Reply } from '../../../redis-keyspace/base/replies.ts'
import type { Commands, Connection } from '../command.ts'
import { contended, sendPipeline } from '../execution/frames.ts'
import { Reads, ReplySize } from '../execution/reads.ts'
import { expireDueKeys } from './expired-keys.ts'
import { typeOf } from './keys.ts'

/**
 * The approximate minimum number of keys that one SCAN visits, even with a lower COUNT. Each SCAN costs a ReadIndex.
 */
const PAGE_KEYS = 1_000

async function readsOf(connection: Connection): Promise<Reads> {
  const reads = new Reads(connection, (await connection.client()).session)
  await reads.catchUp()
  return reads
}

async function pageOf(connection: Connection, { view }: Reads, ...query: Parameters<Reads['view']['scanKeys']>) {
  const page = view.scanKeys(...query)
  return (await expireDueKeys(connection, page.names)) ? view.scanKeys(...query) : page
}

/** Returns a prefix of all names whose keys match the pattern, and a function that gives a name's key if it matches. */
function filterOf(bytes: Buffer | undefined, database: number) {
  if (bytes !== undefined && bytes.length > limits.nameBytesMax)
    throw refusal(`a pattern may have ${limits.nameBytesMax} bytes`)
  const pattern = bytes === undefined ? '*' : latin1Of(bytes)
  return {
    prefix: namePrefixOf(literalPrefixOf(pattern), database),
    matchingKey(name: string): string | undefined {
      const key = keyTextOf(name, database)
      return key !== undefined && matchesGlob(pattern, key) ? key : undefined
    },
  }
}

async function scan(connection: Connection, args: Args): Promise<Reply> {
  if (!/^\d{1,20}$/.test(word(args[1]))) throw error('invalid cursor')
  const options = new Map<string, Buffer>()
  for (let i = 2; i < args.length; i += 2) {
    if (!['MATCH', 'COUNT', 'TYPE'].includes(word(args[i])) || i + 1 === args.length) throw syntaxError
    options.set(word(args[i]), args[i + 1]!)
  }
  const count = options.has('COUNT') ? integer(options.get('COUNT')) : 1
  if (count < 1) throw syntaxError
  const type = options.has('TYPE') ? word(options.get('TYPE')).toLowerCase() : undefined
  const { database } = connection
  const { prefix, matchingKey } = filterOf(options.get('MATCH'), database)
  const { redis } = connection.services.host
  const reads = await readsOf(connection)
  const [from, most] = [Number(word(args[1])), Math.max(count, PAGE_KEYS)]
  const withSpared = type === 'shared' || type === 'protected'
  const { names, cursor } = await pageOf(connection, reads, database, from, most, withSpared, prefix)
  const keys: string[] = []
  for (const name of names) {
    const key = matchingKey(name)
    if (key === undefined) continue
    // `meshmq migrate` must know beforehand which keys FLUSHDB keeps (`shared`), and which make it fail (`protected`).
    if (type === 'shared' && !redis.belongsToRedis(name)) keys.push(key)
    else if (type === 'protected' && protectingPattern(redis.protectedPatterns, name) !== undefined) keys.push(key)
    else if (type === undefined || (await typeOf(reads, reads.describe(name))) === type) keys.push(key)
  }
  return new Latin1Reply([String(cursor), keys])
}

async function* pagesOf(
  connection: Connection,
  reads: Reads,
  database: number,
  withSpared = false,
  prefix = '',
): AsyncIterable<readonly string[]> {
  for (let from = 0; ; await nextTurn(systemClock)) {
    const { names, cursor } = await pageOf(connection, reads, database, from, PAGE_KEYS, withSpared, prefix)
    yield names
    if (cursor === 0) return
    from = cursor
  }
}

async function keys(connection: Connection, [, pattern]: Args): Promise<Reply> {
  const { database } = connection
  const { prefix, matchingKey } = filterOf(pattern, database)
  const [found, size] = [[] as string[], new ReplySize()]
  for await (const names of pagesOf(connection, await readsOf(connection), database, false, prefix)) {
    for (const name of names) {
      const key = matchingKey(name)
      if (key === undefined) continue
      size.add(key.length)
      found.push(key)
    }
  }
  return new Latin1Reply(found)
}

function deletionOf(name: string, database: number): RedisTransaction {
  const key = isLongName(name) && keyOf(name, database)
  return key
    ? { operations: [], commands: [{ database, isResp3: false, args: ['DEL', latin1Of(key)] }] }
    : { operations: [{ type: 'delete', name }] }
}

/** Throws if one of the databases has a key of any type with a protected name. */
async function refuseProtected(connection: Connection, reads: Reads, databases: readonly number[]): Promise<void> {
  const { host } = connection.services
  const patterns = host.redis.protectedPatterns
  for (const database of patterns.length === 0 ? [] : databases) {
    for await (const names of pagesOf(connection, reads, database, true)) {
      const name = names.find((each) => keyOf(each, database) && protectingPattern(patterns, each) !== undefined)
      if (name === undefined) continue
      host.auditOf((await connection.client()).session)?.rejected({ action: 'delete', subject: name }, 'Forbidden')
      throw errorOf({ code: 'Forbidden', message: protectionText(name, protectingPattern(patterns, name)!) })
    }
  }
}

/** Deletes the keys that the user may see, except the queues and streams that belong to other protocols. */
async function flush(connection: Connection, args: Args, databases: readonly number[]): Promise<Reply> {
  if (args.length > 2 || (args.length === 2 && !/^A?SYNC$/.test(word(args[1])))) throw syntaxError
  const { redis } = connection.services.host
  const [reads, raw] = [await readsOf(connection), await connection.client()]
  await refuseProtected(connection, reads, databases)
  // A key with a protected name may be created after that check.
  const mayDelete = (name: string) =>
    redis.belongsToRedis(name) && protectingPattern(redis.protectedPatterns, name) === undefined
  let deleted = 0
  try {
    for (const database of databases) {
      for await (const names of pagesOf(connection, reads, database)) {
        for (let left = names.filter((name) => keyOf(name, database) && mayDelete(name)); left.length > 0;) {
          const transactions = left.map((name) => deletionOf(name, database))
          const { results, commands, stop } = await sendPipeline(redis, raw, transactions)
          deleted += results.length
          if (stop !== undefined) throw 'code' in stop ? errorOf(stop) : contended
          for (const result of results.flat()) succeeded(result)
          for (const each of commands ?? []) if (each?.rejection) throw errorOf(each.rejection)
          left = left.slice(results.length)
        }
      }
    }
  } catch (thrown) {
    const reply = thrown instanceof MeshError ? errorOf(thrown) : thrown
    throw deleted > 0 && reply instanceof ErrorReply
      ? new ErrorReply(`${reply.text} (some keys have been deleted)`)
      : thrown
  }
  return OK
}

const ALL_DATABASES = Array.from({ length: DATABASES }, (_, database) => database)

export const databaseCommands: Commands = {
  SCAN: { arity: -2, flags: ['readonly'], run: scan },
  KEYS: { arity: 2, flags: ['readonly'], run: keys },
  FLUSHDB: {
    arity: -1,
    flags: ['write', 'no_multi'],
    run: (connection, args) => flush(connection, args, [connection.database]),
  },
  FLUSHALL: {
    arity: -1,
    flags: ['write', 'no_multi'],
    run: (connection, args) => flush(connection, args, ALL_DATABASES),
  },
}
