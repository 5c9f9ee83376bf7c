/** The executor on a machine, with another consumer whose read comes between each of its attempts and the log. */
import { expect, it } from 'vitest'
import { ErrorReply, type Reply } from '../../../node/adapters/redis/codec/replies.ts'
import { groupCommands } from '../../../node/adapters/redis/commands/groups.ts'
import { Executor } from '../../../node/adapters/redis/execution/executor.ts'
import type { Keyspace } from '../../../node/adapters/shared/keyspace.ts'
import type { Operation, Transaction } from '../../../wire/keyspace/operations.ts'
import type { PipelineResult } from '../../../wire/keyspace/results.ts'
import { limits } from '../../../wire/limits.ts'
import { pipelineFrame, pipelineResultOf } from '../../machine/keyspace/client.ts'
import { scene } from '../../machine/support/scene.ts'
import { World } from '../../machine/support/world.ts'

/** Runs one XREADGROUP on sealed entries, while the other consumer takes the next entry first so many times. */
async function readAgainst(conflicts: number): Promise<{ attempts: number; replies: Reply[]; pending: number }> {
  const { world, client } = scene(new World())
  const view = world.machine.keyspace
  const apply = (transaction: Transaction): PipelineResult => {
    const frame = pipelineFrame(client, [transaction], limits.segmentBytesMin / 4)
    client.sequence += frame.topics.length
    return pipelineResultOf(world.apply(frame))!
  }
  client.control({ type: 'declareStream', stream: 's', retention: {}, segmentBytes: limits.segmentBytesMin })
  apply({ operations: [{ type: 'createGroup', name: 's', group: 'g', creates: false }] })
  for (let n = 0; n < 120; n++)
    apply({ operations: [{ type: 'append', name: 's', count: 1, creates: false, id: `1-${n}` }] })

  const withNextId = (transaction: Transaction): Transaction => {
    const { streamId, offset } = view.needsOf(transaction)[0] as { streamId: number; offset: number }
    return { ...transaction, sealed: [{ streamId, offsets: [], runs: [[offset, 1, `1-${offset}`]] }] }
  }
  const other: Operation = { type: 'take', name: 's', group: 'g', consumer: 'other', max: 1, holds: false }
  let [attempts, sent] = [0, { operations: [] } as Transaction]
  const keyspace: Partial<Keyspace> = {
    view,
    async withIds(transaction) {
      sent = withNextId(transaction)
      return sent
    },
    async resultOf() {
      if (++attempts <= conflicts) apply(withNextId({ operations: [other] }))
      return apply(sent)
    },
    entriesOf: async (runs) => runs.map(({ id }) => [{ id: id!, message: undefined }]),
  }
  const replies: Reply[] = []
  const executor = new Executor({ database: 0, version: 2, services: { host: { keyspace } } } as never, {
    signal: new AbortController().signal,
    send: (reply) => replies.push(reply),
    onBlocked() {},
    beginArray() {},
    untilWritable: () => undefined,
  })
  const args = 'XREADGROUP GROUP g ann COUNT 1 STREAMS s >'.split(' ').map((word) => Buffer.from(word))
  await executor.pipeline({ session: client.session } as never, [{ command: groupCommands.XREADGROUP, args, bytes: 0 }])
  const [[inspected]] = apply({ operations: [{ type: 'inspect', name: 's', depth: 1 }] }).results as [
    [{ groups: [{ pending: number }] }],
  ] &
    PipelineResult['results']
  return { attempts, replies, pending: inspected.groups[0].pending }
}

it('A read of sealed entries is sent again after each of 99 conflicts', async () => {
  const { attempts, replies, pending } = await readAgainst(99)
  expect([attempts, replies.map((reply) => reply instanceof ErrorReply), pending]).toEqual([100, [false], 1])
})

it('After 100 conflicts it answers TRYAGAIN, and has taken nothing', async () => {
  expect(await readAgainst(100)).toMatchObject({
    attempts: 100,
    replies: [{ text: expect.stringMatching(/^TRYAGAIN/) }],
    pending: 0,
  })
})
