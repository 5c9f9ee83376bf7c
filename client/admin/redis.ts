/** Asks the node for Redis's keys, and for the jobs that frameworks keep in them. */
import { MeshError } from '../../wire/errors.ts'
import type { BullmqQueuePage } from '../../wire/model/management/bullmq.ts'
import type { RedisKeyContent, RedisKeyPage } from '../../wire/model/management/redis-keys.ts'
import type { CallOptions } from '../base/abort.ts'
import { wholeNumber } from '../base/option-values.ts'
import { rejectUnknown } from '../base/options.ts'
import type { Session } from '../session.ts'
import { ROWS_MAX } from './listings.ts'

/** Options of `admin.redisKeys`. */
export interface RedisKeysOptions extends CallOptions {
  /** Lists only the keys that begin with this text, in any database. `db3.cart:` searches only database 3. */
  readonly prefix?: string | undefined
  /** The `next` of the previous page. */
  readonly after?: string | undefined
  /** The maximum number of keys, from 1 to 500. Default 50. */
  readonly limit?: number | undefined
}

/** Options of `admin.redisKey`. */
export interface RedisKeyOptions extends CallOptions {
  /** The number of elements to skip, or of bytes in a string. Default 0. */
  readonly offset?: number | undefined
  /** The maximum number of elements, from 1 to 500. Default 50. A page of large elements has fewer. */
  readonly limit?: number | undefined
}

/** Options of `admin.bullmqQueues`. */
export interface BullmqQueuesOptions extends CallOptions {
  /** Lists only the queues whose names contain this text. */
  readonly search?: string | undefined
  /** The number of queues to skip. Default 0. */
  readonly offset?: number | undefined
  /** The maximum number of queues, from 1 to 500. Default 50. */
  readonly limit?: number | undefined
}

export async function listRedisKeys(session: Session, options: RedisKeysOptions = {}): Promise<RedisKeyPage> {
  const signal = rejectUnknown('redisKeys', options, ['prefix', 'after', 'limit', 'signal'])
  const query = { search: text('prefix', options.prefix), after: text('after', options.after), ...paging(options) }
  return await session.queries.ask('redisKeys', query, { signal })
}

export async function readRedisKey(
  session: Session,
  name: string,
  options: RedisKeyOptions = {},
): Promise<RedisKeyContent | undefined> {
  const signal = rejectUnknown('redisKey', options, ['offset', 'limit', 'signal'])
  const query = { name: text('name', name ?? null), ...paging(options) }
  return (await session.queries.ask('redisKey', query, { signal })) ?? undefined
}

export async function listBullmqQueues(session: Session, options: BullmqQueuesOptions = {}): Promise<BullmqQueuePage> {
  const signal = rejectUnknown('bullmqQueues', options, ['search', 'offset', 'limit', 'signal'])
  const query = { search: text('search', options.search), ...paging(options) }
  return await session.queries.ask('bullmqQueues', query, { signal })
}

function paging({ offset = 0, limit = 50 }: RedisKeyOptions): { offset: number; max: number; consistent: true } {
  return {
    offset: wholeNumber('offset', offset, 0, Number.MAX_SAFE_INTEGER),
    max: wholeNumber('limit', limit, 1, ROWS_MAX),
    consistent: true,
  }
}

function text(option: string, value: unknown = ''): string {
  if (typeof value !== 'string') throw new MeshError('Validation', `${option} must be a string`)
  return value
}
