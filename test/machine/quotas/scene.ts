/** A machine with the user `ann`, who has quotas, and the user `bob`, who has none. */
import type { Effect } from '../../../node/machine/index.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import type { Quota, QuotaChanges } from '../../../wire/model/quotas.ts'
import type { Operation } from '../../../wire/redis/operations.ts'
import { producerScene } from '../kafka/producers/scene.ts'
import { pipelineFrame, pipelineResultOf } from '../redis/client.ts'
import type { Client, World } from '../support/world.ts'

/** A message of `SIZE` bytes counts `USAGE` bytes in a queue or stream. */
export const [SIZE, USAGE] = [36, 100]

const rights = { queues: ['#'], publish: ['#'], subscribe: ['#'], respond: ['#'], manage: true }

/** It has the stream `s`, which is bound to its own topic. By default the machine is restored after every entry. */
export function quotaScene(quotas: QuotaChanges, given?: World) {
  const made = producerScene({}, given)
  const { world, client } = made
  const limit = (changes: QuotaChanges, user = 'ann') =>
    client.control({ type: 'setUser', user, rights, quotas: changes })
  limit(quotas)
  limit({}, 'bob')
  const [ann, bob] = ['ann', 'bob'].map((user) => world.open({ user, isLocal: true })) as [Client, Client]
  return {
    ...made,
    ann,
    bob,
    limit,
    used: (quota: Quota = 'diskBytes', user = 'ann') => world.machine.users.usage(user)[quota],
    /** Publishes one frame, and returns how many of its messages were refused for a limit or a quota. */
    publish(topic: string, count = 1, attributes: MessageAttributes = {}, from = ann, size = SIZE): number {
      from.seen = from.sequence - 1
      const frame = from.publishFrame(...Array<string>(count).fill(topic))
      return refusalsIn(world.apply({ ...frame, attributes, sizes: Array<number>(count).fill(size) })).length
    },
    /** Applies one Redis transaction. Returns its results, or the text of its rejection. */
    redis(from: Client, ...operations: Operation[]) {
      const frame = pipelineFrame(from, [{ operations }], SIZE)
      from.sequence += frame.topics.length
      const effects = world.apply(frame)
      return refusalsIn(effects)[0] ?? pipelineResultOf(effects)!.results[0]!
    },
  }
}

/** The texts of all rejections with the code `LimitExceeded`. */
export function refusalsIn(effects: readonly Effect[]): string[] {
  return effects.flatMap((effect) => {
    const end =
      effect.type === 'outcome' ? effect.outcome : effect.type === 'pipelineResult' ? effect.result.stop : undefined
    return end !== undefined && 'code' in end && end.code === 'LimitExceeded' ? [end.message!] : []
  })
}
