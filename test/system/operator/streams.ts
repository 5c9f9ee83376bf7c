/** The procedures by which an operator removes messages on purpose. */
import { succeeded } from '../protocols/connections.ts'
import { publish } from './publishers.ts'
import { read } from './readers.ts'
import { SUCCEEDS } from './simulation.ts'
import type { Site } from './site.ts'
import { ORDERS, type World } from './world.ts'

/** Deletes `ORDERS`, and declares it again. */
export async function createAgain(world: World, site: Site): Promise<void> {
  await world.traffic
  world.note('streamsCreatedAgain', site.name)
  world.messagesAtDeletion = world.messages
  for (const link of world.links)
    link.mayStop ||= link.stream === ORDERS && [link.source, link.destination].includes(site)
  await world.retry(SUCCEEDS, async () => {
    const { client } = site
    if ((await client.admin.streams({ consistent: true })).some(({ stream }) => stream === ORDERS))
      await client.stream(ORDERS).delete()
  })
  await world.pause(1_000)
  await world.declare(site, ORDERS)
  await publish(world, site, world.random.pick([0, 1, 12]))
}

/** Removes the older messages of a stream with Kafka's DeleteRecords. */
export async function deleteRecords(world: World, site: Site, name = ORDERS): Promise<void> {
  await world.traffic
  const offsets = await read(world, site, name, 'all')
  const offset = world.random.pick(offsets.slice(offsets.length >> 1))
  if (offset === undefined) return
  world.note('deletedRecords', `${name} of ${site.name} before ${offset}`)
  site.ledgers.get(name)!.first = offset
  await world.retry(SUCCEEDS, () =>
    site.adapters().kafka.use(async (client) => {
      // Kafka trims only what it has used.
      const configs = [{ name: 'segment.jitter.ms', value: '0', configOperation: 0 }]
      const resources = [{ resourceType: 2, resourceName: name, configs }]
      succeeded((await client.call('IncrementalAlterConfigs', { resources })).responses[0]!)
      const { topics } = await client.call('DeleteRecords', { topics: [{ name, partitions: [{ offset }] }] })
      succeeded(topics[0]!.partitions[0]!)
    }),
  )
}

/** Makes the cluster give up objects, which it deletes after the bucket's delay. */
export function releaseObjects(world: World, site: Site): Promise<void> {
  return world.random.chance(0.5) ? createAgain(world, site) : deleteRecords(world, site)
}

export function awaitDeletions(world: World): Promise<void> {
  return world.sleep(world.settings.deleteAfterMs + 4_000)
}
