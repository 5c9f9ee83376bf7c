/** A machine with short forms for raw Redis commands, scripts and conversions. */

import { residentBytes } from '../../../../node/machine/redis/directory.ts'
import { ErrorReply, Status } from '../../../../node/redis-keyspace/base/replies.ts'
import type { Attempt } from '../../../../wire/frames/pipeline.ts'
import type { LimitName } from '../../../../wire/model/cluster-limits.ts'
import type { QuotaChanges } from '../../../../wire/model/quotas.ts'
import type { RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { PipelineResult } from '../../../../wire/redis/results.ts'
import { WALL_AHEAD_MS } from '../../support/frames.ts'
import { scene } from '../../support/scene.ts'
import type { Client, World } from '../../support/world.ts'
import { pipelineFrame, pipelineResultOf } from '../client.ts'
import { type Command, multi, piece } from './commands.ts'

/** The stop, the rejection or the replies of the first transaction. Errors and statuses are given as their texts. */
export function outcomeOf({ commands, stop, needsLog }: PipelineResult): unknown {
  const plain = (reply: unknown) => (reply instanceof ErrorReply || reply instanceof Status ? reply.text : reply)
  return needsLog ? { needsLog } : (stop ?? commands?.[0]?.rejection ?? commands?.[0]?.replies.map(plain))
}

/** By default the machine is restored from a checkpoint after every entry. */
export function residentScene(given?: World, version?: number) {
  const { world, client, configure, ready } = scene(given, version)
  const { machine } = world
  const connect = (sender: Client) => {
    const frameAs = (kind: Attempt, transactions: RedisTransaction[]) => {
      const frame = pipelineFrame(sender, transactions, undefined, kind)
      sender.sequence += frame.topics.length
      return frame
    }
    const frameOf = (...transactions: RedisTransaction[]) => frameAs('short', transactions)
    const pipelineAs = (kind: Attempt, ...transactions: RedisTransaction[]) =>
      pipelineResultOf(world.apply(frameAs(kind, transactions)))!
    const pipeline = (...transactions: RedisTransaction[]) => pipelineAs('short', ...transactions)
    const send = (transaction: RedisTransaction) => outcomeOf(pipeline(transaction))
    const attempt = (kind: Attempt, ...commands: Command[]) => outcomeOf(pipelineAs(kind, multi(...commands)))
    return {
      frameOf,
      pipeline,
      pipelineAs,
      send,
      /** As the adapter does, follows a short attempt with a long one if that is needed. */
      run(...commands: Command[]) {
        const result = pipeline(multi(...commands))
        return result.stop !== undefined && 'long' in result.stop ? attempt('long', ...commands) : outcomeOf(result)
      },
      attempt,
      /** Reads without a log entry, at the world's present time. */
      read: (...commands: Command[]) =>
        outcomeOf(machine.redis.read(sender.session, [multi(...commands)], world.timeMs + WALL_AHEAD_MS)!),
      /** Pushes to a list that is a queue. */
      push: (name: string, count = 1) => send({ operations: [{ type: 'push', name, end: 'right', count }] }),
      convert: (key: string, from: number, ...items: string[]) =>
        send(piece(key, { version: machine.redis.describe(key).version, from, items })),
    }
  }
  return {
    world,
    machine,
    client,
    configure,
    ready,
    connect,
    ...connect(client),
    /** Connects a user who may use the keys and channels below `own.`. */
    login(user: string, quotas: QuotaChanges = {}) {
      const rights = { queues: ['own.#'], publish: ['own.#'], subscribe: [], respond: [], manage: false }
      client.control({ type: 'setUser', user, rights, quotas })
      return connect(world.open({ user, isLocal: true }))
    },
    setLimit: (limit: LimitName, value: number) => client.control({ type: 'setLimit', limit, value }),
    setAlarm: (level: 'none' | 'high' | 'critical') =>
      world.node({ type: 'memoryMeasured', node: 'n1', bootId: 1, level }),
    memoryBytes: () => machine.inspect(residentBytes),
  }
}
