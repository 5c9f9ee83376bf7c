/** The metrics of Redis's keys and scripts. */
import type { Registry } from 'prom-client'
import type { RedisUsage } from '../../../wire/model/management/keyspace.ts'
import type { FailingScript } from '../../../wire/model/management/problems.ts'
import { addCounters, addGauges, type Sample } from './series.ts'

const GAUGES = [
  ['keys', 'keys', 'Redis keys, without queues and streams'],
  ['bytes', 'value_bytes', 'Size of the names and values of Redis keys'],
  ['memoryBytes', 'memory_bytes', 'Estimated size of the Redis keys in memory'],
] as const

export function addRedisUsage(registry: Registry, { databases, users, scripts }: RedisUsage, seriesMax: number): void {
  for (const [field, name, help] of GAUGES) {
    const byDatabase = databases.map((each): Sample => [{ database: String(each.database) }, each[field]])
    const byUser = users.slice(0, seriesMax).map((each): Sample => [{ user: each.user }, each[field]])
    addGauges(registry, `meshmq_redis_${name}`, `${help}, by database`, byDatabase)
    addGauges(registry, `meshmq_redis_user_${name}`, `${help}, by their last writer`, byUser)
  }
  const samples = (field: 'calls' | 'units') =>
    scripts.map((each): Sample => [{ sha: each.sha, user: each.user }, each[field]])
  addCounters(registry, 'meshmq_redis_script_calls_total', 'Runs of the scripts that cost most', samples('calls'))
  addCounters(registry, 'meshmq_redis_script_units_total', 'Meter units of these runs', samples('units'))
}

export function addFailingScripts(registry: Registry, scripts: readonly FailingScript[]): void {
  const samples = scripts.map(({ script, user, key, failures }): Sample => [{ script, user, key }, failures])
  addGauges(registry, 'meshmq_redis_script_failures', 'Failures of the scripts that keep exceeding a limit', samples)
}
