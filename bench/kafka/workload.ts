/** `kafka`: Kafka's own tools against meshmq and against Kafka. */
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import type { BenchOptions } from '../options.ts'
import { type Load, measurePhase, type Phase, type ProtocolWorkload } from '../protocols/rounds.ts'
import type { Server } from '../protocols/servers.ts'
import { limited, MIB } from '../workloads/byte-limits.ts'
import { jsonRecord } from './json-records.ts'
import { leadersOf, startKafka, withAdmin } from './peer.ts'
import { KafkaTools, type Records } from './tools.ts'

const RECORDS = 1_000_000
const RUN_BYTES = 400 * MIB
const LATENCY_RECORDS = 2_000
const LARGE_BATCHES = ['batch.size=262144', 'linger.ms=10']
const CODECS = ['lz4', 'zstd']
/** The producer draws its records from this many bytes of JSON, so that few of them repeat within a batch. */
const JSON_BYTES = 32 * MIB

/** What a round does with its new topic. */
interface TopicLoad extends Pick<Records, 'count' | 'size'> {
  readonly name: string
  readonly partitions: number
  readonly configs?: Readonly<Record<string, string>>
  run(server: Server, records: Records): Promise<Record<string, Phase>>
}

export function kafkaWorkload(options: BenchOptions): ProtocolWorkload {
  const tools = new KafkaTools(options.programs)
  const produce = (settings: readonly string[], file?: string) => async (server: Server, records: Records) => {
    const phase = await measurePhase(server, () => tools.produce(records, settings, file))
    return { produce: { ...phase, totals: { ...phase.totals, 'stored B': await server.storedBytes!(records.topic) } } }
  }
  const produceAndFetch = (settings: readonly string[], file?: string) => async (server: Server, records: Records) => {
    const produced = await produce(settings, file)(server, records)
    const phase = await measurePhase(server, () => tools.consume(records))
    return { ...produced, fetch: { ...phase, totals: { ...produced.produce.totals, ...phase.totals } } }
  }
  const loads = options.sizes.flatMap((size) => {
    const count = options.messages ?? limited(RECORDS, Math.min(RUN_BYTES, options.runBytes), size)
    const file = path.join(options.directory, `json-${size}.txt`)
    const lines = Array.from({ length: limited(count, JSON_BYTES, size) }, (_, id) => jsonRecord(id, size))
    writeFileSync(file, lines.join('\n'))
    return options.partitions.flatMap((partitions): TopicLoad[] => {
      const named = (name: string) => ({
        name: `${name}, ${size} B, ${partitions} partitions`,
        size,
        count,
        partitions,
      })
      return [
        // The default producer has about half the rate of the others, so its round has half the records.
        { ...named('default producer'), count: Math.ceil(count / 2), run: produce([]) },
        { ...named('large batches'), run: produceAndFetch(LARGE_BATCHES) },
        { ...named('Kafka syncs'), run: produce(LARGE_BATCHES), configs: { 'flush.messages': '1' } },
        ...CODECS.map((codec) => ({
          ...named(`JSON with ${codec}`),
          run: produceAndFetch([...LARGE_BATCHES, `compression.type=${codec}`], file),
        })),
      ]
    })
  })
  loads.push({
    name: 'one at a time',
    size: 128,
    count: Math.min(LATENCY_RECORDS, options.messages ?? LATENCY_RECORDS),
    partitions: 1,
    run: async (server, records) => ({ 'end to end': await measurePhase(server, () => tools.roundTrips(records)) }),
  })
  return {
    protocol: 'kafka',
    startPeer: (_, own) => startKafka(own, tools),
    loads: loads.map(onNewTopic),
  }
}

function onNewTopic({ name, size, count, partitions, configs = {}, run }: TopicLoad): Load {
  const configEntries = Object.entries(configs).map(([name, value]) => ({ name, value }))
  return {
    name,
    isLong: true,
    async round(server, topic) {
      const address = server.addresses[0]!
      const topics = [{ topic, numPartitions: partitions, replicationFactor: 3, configEntries }]
      await withAdmin(address, async (admin) => {
        await admin.createTopics({ topics, waitForLeaders: false })
        await leadersOf(admin, topic)
      })
      const phases = await run(server, { address, topic, count, size })
      await withAdmin(address, (admin) => admin.deleteTopics({ topics: [topic] }))
      return phases
    },
  }
}
