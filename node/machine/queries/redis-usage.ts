/** Reports the Redis keys by database and by user, and the scripts that cost most. */
import {
  DEFAULT_RESIDENT_PREFIXES,
  type RedisScriptCost,
  type RedisUsage,
} from '../../../wire/model/management/keyspace.ts'
import { keyDirectoryOf, type State } from '../state/state.ts'

const SCRIPTS_MAX = 20

/** Reports the usage of Redis keys and scripts. With `onlyUser`, it covers only that user, and lists no databases. */
export function redisUsageOf(state: State, scripts: readonly RedisScriptCost[], onlyUser?: string): RedisUsage {
  const { byDatabase = [], byUser = [] } = keyDirectoryOf(state) ?? {}
  const isShown = ({ user }: { readonly user: string }) => onlyUser === undefined || user === onlyUser
  const databases = byDatabase.map((totals, database) => ({ database, ...totals }))
  const users = Array.from(byUser, ([user, totals]) => ({ user, ...totals }))
  return {
    databases: databases.filter(({ bytes }) => bytes > 0 && onlyUser === undefined),
    users: users.filter(isShown).sort((a, b) => b.memoryBytes - a.memoryBytes || (a.user < b.user ? -1 : 1)),
    scripts: scripts
      .filter(isShown)
      .sort((a, b) => b.units - a.units)
      .slice(0, SCRIPTS_MAX),
    residentPrefixes: state.residentPrefixes ?? DEFAULT_RESIDENT_PREFIXES,
  }
}
