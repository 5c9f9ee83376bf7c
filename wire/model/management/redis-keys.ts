/** The answers to the queries with which operators browse Redis's keys. */

/** A Redis key, without its content. */
export interface RedisKey {
  /** The key's name in the cluster, as permissions match it: `db3.cart:7` is the key `cart:7` of database 3. */
  readonly name: string
  /** The type, as Redis's `TYPE` names it. A list of keys omits it for a value on disk of more than 64 KiB. */
  readonly type?: 'string' | 'hash' | 'list' | 'set' | 'zset' | 'stream'
  /** Where the content is: `resident` in memory, a value on `disk`, or in a `queue` or `stream` of the same name. */
  readonly form: 'resident' | 'disk' | 'queue' | 'stream'
  /** The number of elements, fields or entries. Absent for a string. */
  readonly length?: number
  /** True for a queue whose list was filled from the left. `LRANGE` then begins with its newest message. */
  readonly isNewestFirst?: boolean
  /** The size of the content, bytes. Absent for a queue. */
  readonly bytes?: number
  /** The time until the key expires, milliseconds. Absent without a TTL. */
  readonly ttlMs?: number
}

/** The result of `admin.redisKeys`. */
export interface RedisKeyPage {
  /** The keys, sorted by database and name. */
  readonly keys: readonly RedisKey[]
  /** The option `after` for the next page. Absent on the last page. */
  readonly next?: string
  /** True if the search gave up among many keys that the user may not read. A longer prefix may find more keys. */
  readonly isIncomplete?: boolean
}

/** A part of a key's content, as text for display. A byte that is not part of UTF-8 text appears as `\xNN`. */
export interface RedisElement {
  /** The index in a list, the name of a hash's field, the score in a sorted set, or the id of a stream's entry. */
  readonly label?: string
  /** The element, the field's value, the entry's fields as lines of `name: value`, or a piece of a string. */
  readonly value: string
  /** True if only the first 64 KiB are given. Of a BullMQ job's `stacktrace`, those of the newest traces are given. */
  readonly isTruncated?: boolean
}

/** The result of `admin.redisKey`. */
export interface RedisKeyContent extends RedisKey {
  /** One page of the content. Empty if the form is `queue` or `stream`, whose messages have their own calls. */
  readonly elements: readonly RedisElement[]
  /** The option `offset` for the next page. Absent on the last page. */
  readonly next?: number
}
