/** A client that updates and deletes the keys of its own compacted topic, and reads them back while the cleaner runs. */
import { GZIP } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { Violation } from '../../simulation/violation.ts'
import { succeeded } from './connections.ts'
import type { History } from './history.ts'
import { type Context, once, type Role, several } from './role.ts'

const KEYS = [...'abcdefghijkl']
const CONFIGS = { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '1', 'delete.retention.ms': '1000' }

/** The last confirmed value of each key, and the writes without a response, which may take effect at any time. */
type Table = NonNullable<ReturnType<History['tables']['get']>>

export const tableWriter: Role = (context) => {
  const { kafka, history, random } = context
  const topic = context.name.replace('.', '-')
  const table: Table = { confirmed: new Map(), unknown: new Set() }
  let writes = 0
  const create = once(async () => {
    const created = await kafka.use((client) => client.createTopic(topic, 1, CONFIGS))
    if (created.errorCode !== Code.topicAlreadyExists) succeeded(created)
    history.tables.set(topic, table)
  })
  return async () => {
    await create()
    const records = several(random, 6, KEYS).map((key) => ({
      key,
      value: random.chance(0.2) ? null : `${writes++} `.repeat(random.pick([1, 300])),
    }))
    for (const record of records) table.unknown.add(record)
    await kafka.use((client) => client.produce(topic, records, random.chance(0.5) ? GZIP : {}).then(succeeded))
    for (const record of records) {
      table.unknown.delete(record)
      table.confirmed.set(record.key, record.value)
    }
    if (random.chance(0.3)) await checkTable(context, topic)
  }
}

export async function checkTable({ sdk, kafka, history }: Context, topic: string): Promise<void> {
  const { confirmed, unknown } = history.tables.get(topic)!
  const found = new Map<string, string | null>()
  for await (const { key, body, deleted } of sdk.stream(topic).read({ follow: false }))
    found.set(key!, deleted ? null : Buffer.from(body as Uint8Array).toString())
  for (const key of KEYS) {
    const [value, expected] = [found.get(key) ?? null, confirmed.get(key) ?? null]
    if (value === expected || [...unknown].some((each) => each.key === key && each.value === value)) continue
    throw new Violation(
      'a compacted key has its last confirmed value',
      `${key} of ${topic} is ${value?.slice(0, 9)}, not ${expected?.slice(0, 9)}`,
    )
  }
  const { messages, isUpperBound } = await sdk.stream(topic).stats({ consistent: true })
  const keys = [...confirmed.values()].filter((value) => value !== null).length
  if (unknown.size === 0 && !isUpperBound && messages !== keys)
    throw new Violation('statistics count the keys of a compacted topic', `${topic} has ${keys}, not ${messages}`)
  const { records, next = 0 } = await kafka.use((client) => client.fetch(topic, 0))
  if (records.length < next) history.counts.cleanedReads++
}
