/** The cleaners of Kafka and meshmq leave the same records. This needs a Kafka of its own, whose cleaner runs. */
import { expect, it } from 'vitest'
import { GZIP, WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { KAFKA, portOf } from '../../adapters/kafka/cluster.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { freePorts } from '../../support/place.ts'
import { startKafka } from './broker.ts'
import type { Broker } from './side.ts'

const PROMPT = { 'cleanup.policy': 'compact', 'segment.ms': '1000', 'min.cleanable.dirty.ratio': '0' }
const topics = {
  lagging: { ...PROMPT, 'min.compaction.lag.ms': '3600000' },
  cleaned: PROMPT,
  expiring: { ...PROMPT, 'delete.retention.ms': '1' },
}

/** Fills the topics, and only then makes them compacted. */
async function fill({ port, settle }: Broker, startMs: number) {
  const client = closeAfterTest(await WireClient.open(port))
  let timestamp = startMs
  /** A capital is a tombstone. The timestamps make Kafka begin a segment for each batch. */
  const write = async (letters: string) => {
    timestamp += 2_000
    const records = [...letters].map((each) => ({
      key: each.toLowerCase(),
      value: each < 'a' ? null : letters.repeat(50),
      timestamp,
    }))
    for (const topic of Object.keys(topics))
      expect((await client.produce(topic, records, letters.length > 3 ? GZIP : {})).errorCode).toBe(0)
  }
  for (const topic of Object.keys(topics)) await client.createTopic(topic, 1, { 'segment.ms': PROMPT['segment.ms'] })
  await settle?.()
  for (const letters of ['abcad', 'eBa', 'y']) await write(letters)
  for (const [topic, given] of Object.entries(topics)) {
    const configs = Object.entries(given).map(([name, value]) => ({ name, value }))
    await client.call('AlterConfigs', { resources: [{ resourceType: 2, resourceName: topic, configs }] })
  }
  return { write, read: () => Promise.all(Object.keys(topics).map((topic) => client.readAll(topic))) }
}

it('compaction leaves the records that it leaves in Kafka', { timeout: 600_000 }, async () => {
  const broker = closeAfterTest(await startKafka(await freePorts(2), { 'log.cleaner.backoff.ms': 200 }))
  const mesh = closeAfterTest(await LoopbackMesh.start(KAFKA))
  const startMs = Date.now() - 60_000
  const [kafka, meshmq] = [await fill(broker, startMs), await fill({ port: portOf(mesh) }, startMs)]
  const patience = { timeout: 120_000, interval: 250 }
  const lengths = async () => (await kafka.read()).map(({ length }) => length)
  await expect.poll(lengths, patience).toEqual([9, 6, 6])
  // Kafka removes an expired tombstone only in a pass for further records.
  for (const { write } of [kafka, meshmq]) await write('z')
  await expect.poll(lengths, patience).toEqual([10, 7, 6])
  await expect.poll(meshmq.read, patience).toEqual(await kafka.read())
})
