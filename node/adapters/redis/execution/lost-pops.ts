/**
 * Pushes back the list elements that were popped for a client which can no longer get the reply. A pop waits for a
 * majority, so during an outage it may commit long after its client has given up.
 */
import type { RawClient } from '../../../../client/raw/index.ts'
import { pause, systemClock } from '../../../base/clock.ts'
import { type Args, word } from '../../../redis-keyspace/base/arguments.ts'
import { bytesOfLatin1 } from '../../../redis-keyspace/base/bytes.ts'
import { ErrorReply, Latin1Reply, type Reply } from '../../../redis-keyspace/base/replies.ts'
import type { Connection, Request, Services } from '../command.ts'
import { errorIn, replyOf } from './answers.ts'
import type { Step } from './steps.ts'

/** The most pushes that are planned at a time. */
const PUSHES_MAX = 1_024
const POLL_MS = 200
/** A node that has had a leader for this many polls has applied every earlier entry that will ever commit. */
const READY_POLLS = 50

/** Returns one push for each element in the reply to a pop. They restore the list if they run in reverse order. */
export function pushesOf({ commands }: Services, args: Args, reply: Reply): Request[] {
  const name = word(args[0])
  const items = [reply instanceof Latin1Reply ? reply.reply : reply].flat(2).flatMap((item: unknown) => {
    if (typeof item === 'string') return bytesOfLatin1(item)
    return item instanceof Uint8Array ? Buffer.from(item) : []
  })
  // The reply names the key if the command may have several.
  const key = name === 'LPOP' || name === 'RPOP' ? args[1]! : items.shift()!
  const countAt = name === 'BLMPOP' ? 2 : 1
  const end = name.endsWith('MPOP') ? word(args[countAt + Number(args[countAt]) + 1])[0] : name.at(-4)
  const [push, command] = [Buffer.from(`${end}PUSH`), commands.get(`${end}PUSH`)]
  return items.map((item) => ({ command, args: [push, key, item], bytes: key.length + item.length }))
}

/**
 * Handles a pipeline with pops whose outcome is unknown. Closes the socket, so that the client can go to another node, and
 * waits for the result. Returns false if it has not come, or the node stops.
 */
export async function awaitLatePops(connection: Connection, error: Error, hasResult: () => boolean): Promise<boolean> {
  const { host, stopping } = connection.services
  if (!hasResult()) connection.hangUp(error.message)
  for (let polls = 0; !hasResult() && !stopping.aborted && polls < READY_POLLS;) {
    await pause(systemClock, POLL_MS, stopping)
    polls = host.cluster.isReady ? polls + 1 : 0
  }
  return hasResult()
}

/** Runs the pushes with the client's permissions. If they fail, their elements are lost, as they would be with Redis. */
export async function pushBack(
  connection: Connection,
  pushes: readonly Request[],
  apply: (
    raw: RawClient,
    requests: readonly Request[],
  ) => Promise<{ readonly applied: readonly Step[]; readonly stop?: unknown }>,
): Promise<void> {
  const { login, services } = connection
  let [done, lost] = [0, 0]
  let failure: unknown
  try {
    while (done < pushes.length) {
      const raw = await login.forPushBack()
      const next = pushes.slice(done, done + PUSHES_MAX)
      const { applied, stop } = await apply(raw, next).finally(() => services.host.redis.pins.end(raw.session))
      const replies = await Promise.all(applied.map((step) => replyOf(connection, step)))
      for (const [i, reply] of (stop instanceof ErrorReply ? [...replies, stop] : replies).entries()) {
        const [error, count] = [errorIn(reply), applied[i]?.count ?? 1]
        done += count
        if (error !== undefined) [lost, failure] = [lost + count, error]
      }
    }
  } catch (thrown) {
    failure = thrown
  }
  if (failure === undefined) return
  services.host.config.logger.error('cannot push back the elements that were popped for a closed Redis connection', {
    key: pushes[0]!.args[1]!.toString('utf8', 0, 128),
    count: lost + pushes.length - done,
    reason: failure instanceof ErrorReply ? failure.text : (failure as Error).message,
  })
}
