/** Writes messages with the SDK and in Kafka's transactions, and enters those that are confirmed in the ledger. */
import type { TestProducer, WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { succeeded } from '../protocols/connections.ts'
import { bodyOf } from './ledger.ts'
import type { Site } from './site.ts'
import { AUDIT, ORDERS, TABLE, TOPIC, type World } from './world.ts'

function nextMessage(world: World) {
  const id = ++world.messages
  return { id, body: bodyOf(id, Math.floor(world.settings.messageBytes * world.noise.between(0.5, 1.5))) }
}

export async function publish(world: World, site: Site, count: number, pauseMs = 0): Promise<void> {
  for (let i = 0; i < count; i++, await world.pause(pauseMs)) {
    const name = site.ledgers.has(TABLE) && world.noise.chance(0.3) ? TABLE : ORDERS
    const { id, body } = nextMessage(world)
    const [ledger, bound] = [site.ledgers.get(name)!, site.ledgers.get(AUDIT)]
    const topic = name === ORDERS ? TOPIC : name
    const ack = await world.attempt(() => site.client.stream(name).append(topic, Buffer.from(body), { key: `${id}` }))
    if (ack instanceof Error) return
    ledger.see(ack.offset!, id)
    ledger.own.add(id)
    if (name === ORDERS) bound?.own.add(id)
    world.counts.confirmed++
  }
}

/** Writes two records in a transaction, which is open during `meanwhile`. Then it commits or aborts. */
export async function transact(world: World, site: Site, meanwhile = () => world.pause(500)): Promise<void> {
  const { kafka } = site.adapters()
  const transactionalId = `transaction-${world.messages}`
  const records = [nextMessage(world), nextMessage(world)]
  const [ledger, offsets] = [site.ledgers.get(ORDERS)!, [] as number[]]
  const request = { transactionalId, transactionTimeoutMs: 8_000 }
  const produce = async (client: WireClient, producer: TestProducer, sequence: number) => {
    const { id, body } = records[sequence]!
    const { baseOffset } = succeeded(await client.produce(ORDERS, [body], { producer, sequence }))
    offsets.push(baseOffset)
    ledger.transactional.set(id, baseOffset)
  }
  const producer = await world.attempt(() =>
    kafka.use(async (client) => {
      const { producerId, producerEpoch } = succeeded(await client.call('InitProducerId', request))
      await client.call('AddPartitionsToTxn', {
        v3AndBelowTransactionalId: transactionalId,
        v3AndBelowProducerId: producerId,
        v3AndBelowProducerEpoch: producerEpoch,
        v3AndBelowTopics: [{ name: ORDERS, partitions: [0] }],
      })
      const producer = { transactionalId, producerId, producerEpoch }
      await produce(client, producer, 0)
      return producer
    }),
  )
  await meanwhile()
  if (producer instanceof Error) return
  const committed = world.noise.chance(0.7)
  await world.attempt(() =>
    kafka.use(async (client) => {
      await produce(client, producer, 1)
      succeeded(await client.call('EndTxn', { ...producer, committed }))
      if (committed) for (const [i, { id }] of records.entries()) ledger.see(offsets[i]!, id)
      world.note(committed ? 'commits' : 'aborts', `offsets ${offsets}`)
    }),
  )
  kafka.close()
}

/** Lets publishers work beside the operator's next steps. */
export function startTraffic(world: World): void {
  const { production, offsite, random } = world
  const work = [world.traffic, publish(world, production, 4 + random.below(12), random.pick([0, 600]))]
  if (random.chance(0.3)) work.push(transact(world, production))
  if (offsite !== undefined && random.chance(0.5)) work.push(publish(world, offsite, 4, 600))
  world.traffic = world.spawn(Promise.all(work))
}
