/** Commands of Redis whose cost must not depend on the other keys or patterns. */
import { clusterWorkload } from './cluster.ts'
import { redisPipelines } from './protocols.ts'
import { atTwoSizes, type Workload } from './workload.ts'

const VALUE = 'x'.repeat(128)
const FIELDS = Array.from({ length: 10 }, (_, i) => [`field${i}`, `value${i}`]).flat()
/** Of the keys and patterns, the commands use only the first hundred. */
const keyOf = (prefix: string, i: number) => `${prefix}:${String(i).padStart(5, '0')}`
const set = (i: number) => ['SET', keyOf('user', i), VALUE]
const few = (i: number) => keyOf('user', i % 100)
const MIXED = [
  (i: number) => ['SET', few(i), VALUE],
  (i: number) => ['INCR', keyOf('count', i % 100)],
  (i: number) => ['ZADD', 'scores', `${i}`, few(i)],
]

function beside(what: string, messages: number, fill: (i: number) => string[], command: (i: number) => string[]) {
  const sizes = what.endsWith('patterns') ? ([100, 1_000] as const) : ([500, 5_000] as const)
  return atTwoSizes(`Redis, ${what}`, sizes, (size) =>
    clusterWorkload(1, messages, redisPipelines(size, fill, command)),
  )
}

export const redisAtTwoSizes: Readonly<Record<string, Workload>> = {
  ...beside('KEYS and SCAN with a prefix among # keys', 200, set, (i) =>
    i % 2 === 0 ? ['KEYS', 'user:0007*'] : ['SCAN', '0', 'MATCH', 'user:0007*'],
  ),
  ...beside(
    'PUBLISH beside # patterns',
    2_000,
    (i) => ['PSUBSCRIBE', `${keyOf('room', i)}:*:other`],
    (i) => ['PUBLISH', `${keyOf('room', i % 100)}:${i}`, VALUE],
  ),
  ...beside(
    'pipelined GET and HGETALL among # keys',
    2_000,
    (i) => (i % 2 === 0 ? set(i) : ['HSET', keyOf('user', i), ...FIELDS]),
    (i) => [i % 2 === 0 ? 'GET' : 'HGETALL', few(i)],
  ),
  ...beside('pipelined SET, INCR and ZADD among # keys', 2_000, set, (i) => MIXED[i % MIXED.length]!(i)),
  ...beside(
    'pipelined LPUSH to # elements',
    2_000,
    () => ['LPUSH', 'jobs', VALUE],
    () => ['LPUSH', 'jobs', VALUE],
  ),
}
