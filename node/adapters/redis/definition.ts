/** The entries of the Redis port and of the sentinel port in the list of adapters. */

import type { Adapter } from '../shared/adapter.ts'
import { checkAddress } from '../shared/definition.ts'
import type { RedisOptions, RedisSentinelOptions } from './options.ts'

/** A name has no spaces, since events separate their fields with them, and no commas, since flags and INFO do. */
const isMasterName = (name: unknown) => typeof name === 'string' && /^[^\s,]{1,255}$/.test(name)

export const redis: Adapter<RedisOptions> = {
  protocol: 'Redis',
  clients: 'Redis clients',
  schemes: { plain: 'redis', tls: 'rediss' },
  defaultPort: 6379,
  options: { advertise: checkAddress },
  addressFlags: { advertise: "the address of this node's Redis port that sentinels tell their clients" },
  load: () => import('./adapter.ts'),
}

export const redisSentinel: Adapter<RedisSentinelOptions> = {
  protocol: 'Redis Sentinel',
  clients: 'Sentinel clients',
  schemes: { plain: 'sentinel', tls: 'sentinel' },
  defaultPort: 26379,
  needs: 'redis',
  acceptsPlain: true,
  options: {
    advertise: checkAddress,
    masters: (value) =>
      Array.isArray(value) && value.length > 0 && value.every(isMasterName)
        ? undefined
        : 'must be a list of at least one name, each without spaces and commas',
  },
  addressFlags: { advertise: "the address of this node's sentinel port that sentinels tell their clients" },
  listFlags: { masters: 'the names under which clients ask for the master (default: mymaster)' },
  load: () => import('./sentinel/adapter.ts'),
}
