/** The settings of the Redis port and of the sentinel port. */

/** The node option `redis`. */
export interface RedisOptions {
  /** `host:port` to listen on. */
  readonly listen: string
  /** The `host:port` that sentinels name while this node leads. Default: `listen`, if that is on loopback. Flag: `--redis-advertise`. */
  readonly advertise?: string | undefined
}

/** The node option `redisSentinel`. */
export interface RedisSentinelOptions {
  /** `host:port` to listen on. */
  readonly listen: string
  /** The `host:port` under which clients reach this port. Default: `listen`, if that is on loopback. Flag: `--redis-sentinel-advertise`. */
  readonly advertise?: string | undefined
  /** The names under which clients ask for the master. Default: `['mymaster']`. Flag: `--redis-sentinel-masters`. */
  readonly masters?: readonly string[] | undefined
}
