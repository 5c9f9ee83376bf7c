/** Dead letters that a publish frame causes, in a queue that also gets messages of that frame. */
import { describe, expect, it } from 'vitest'
import { compactEntry, messagePosition, TRANSACTION_ERRORS_AT } from '../../../node/machine/index.ts'
import { MessageReader } from '../../../node/replica/body-reader.ts'
import { EntryType } from '../../../raft/index.ts'
import { bytesOf, restoredFrom } from '../support/checkpoints.ts'
import { listAll } from '../support/listings.ts'
import { scene } from '../support/scene.ts'
import { World } from '../support/world.ts'

function withDeadLetterTopic(world?: World, version?: number) {
  const made = scene(world, version)
  made.client.queue('b', 'b')
  made.configure('a', { maxLength: 1, overflow: 'reject-dead-letter', deadLetter: { topic: 'b' } })
  return made
}

describe('a message that a full queue dead-letters', () => {
  it('is enqueued after the other messages of its frame', () => {
    const { world, client } = withDeadLetterTopic()
    client.publish('#a', '#a', '#b')
    expect(world.machine.queues.peek('b', 9)!.positions).toEqual([2, 1])
  })

  it('comes before them in machine version 4, whose checkpoints can be restored nevertheless', () => {
    const { world, client } = withDeadLetterTopic(new World(), 4)
    client.publish('#a', '#a', '#b')
    const restored = restoredFrom(bytesOf(world.machine.checkpoint()))
    expect(restored.stateHash()).toBe(world.machine.stateHash())
    expect(client.receive('b', 9).effects.find((each) => each.type === 'deliver')!.positions).toEqual([1, 2])
  })
})

describe('a message that a transaction rejects', () => {
  it('is enqueued after the messages of the transaction, and keeps its error through compaction', () => {
    const { world, client } = withDeadLetterTopic()
    client.publish('#a')
    const rejected = { error: 'no such user', errorName: 'RangeError', errorStack: 'at lookUp' }
    const acks = [{ consumer: client.receive('a').consumer, delivery: 1, rejected }]
    world.apply(client.publishFrame('nowhere'), { ...client.publishFrame('#b', 'nowhere'), acks })
    const [published, dead] = listAll(world.machine, 'b', 'ready')
    const { index, position } = dead!.deaths[0]!.error!
    expect([published!.handle.index, position]).toEqual([index, messagePosition(1, TRANSACTION_ERRORS_AT + 1)])
    const checkpoint = world.machine.checkpoint()
    bytesOf(checkpoint)
    const data = compactEntry(world.entries[index - 1]!, checkpoint.references().messages(index))
    expect(data.length).toBeLessThan(world.entries[index - 1]!.length)
    expect(new MessageReader().readError({ index, term: 1, type: EntryType.command, data }, position)).toEqual(rejected)
  })
})
