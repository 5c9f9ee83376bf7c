/** Compares each node's timelines with what the stream has, after restores and rollbacks have changed its history. */
import type { Client, StreamMessage } from '../../../client/index.ts'
import { ADMITS_GAPS, checkShape, covers, NEVER_WRONG, violation } from '../timelines/coverage.ts'
import { idOf } from './ledger.ts'
import { SUCCEEDS } from './simulation.ts'
import type { Site } from './site.ts'
import { ORDERS, TABLE, type World } from './world.ts'

const KEYS_PER_NODE = 20

export async function checkTimelines(world: World, site: Site): Promise<void> {
  const read = () => Array.fromAsync(site.client.stream(ORDERS).read({ from: 'first', follow: false, onGap() {} }))
  const stored = await world.retry(SUCCEEDS, read)
  for (const node of site.nodes) {
    const client = await site.connect(site.process(), [node])
    // The keys include those of messages that a rollback has lost, and those of the compacted stream.
    for (let left = KEYS_PER_NODE; left > 0; left--) {
      const key = 1 + world.noise.below(world.messages)
      await world.retry(SUCCEEDS, () => checkKey(world, site, client, key, stored))
    }
    await client.close()
  }
}

async function checkKey(world: World, site: Site, client: Client, key: number, stored: readonly StreamMessage[]) {
  const timeline = await client.timeline(`${key}`)
  checkShape(timeline)
  const { first, accepted, own } = site.ledgers.get(ORDERS)!
  const withKey = stored.filter((message) => message.key === `${key}` && idOf(message.body) === key)
  for (const { id, streams } of timeline.messages) {
    if (streams.includes(TABLE)) throw violation(NEVER_WRONG, 'a compacted stream leaves no trace', timeline)
    const mayBeGone = first > 0 || accepted.length > 0 || key <= world.messagesAtDeletion
    if (streams.includes(ORDERS) && !mayBeGone && !withKey.some((message) => message.id === id))
      throw violation(NEVER_WRONG, `${ORDERS} of ${site.name} lacks ${id}`, timeline)
  }
  for (const { id } of withKey.filter(({ timestamp }) => own.has(key) && covers(timeline, timestamp))) {
    if (!timeline.messages.some((message) => message.id === id && message.streams.includes(ORDERS)))
      throw violation(ADMITS_GAPS, `the key ${key} does not find ${id}`, timeline)
    world.counts.timelines++
  }
}
