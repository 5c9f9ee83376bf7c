/**
 * The part of the `find` query that searches streams for a message that stream groups have not read yet. The client
 * asks for one stream at a time.
 */
import type { FoundCopy, FoundMessage, QueryRequest } from '../../../../wire/frames/queries.ts'
import type { Machine } from '../../../machine/index.ts'
import type { MessageSource } from '../message-source.ts'
import { locateUnread } from './scan.ts'

type SeesQueue = (queue: string) => boolean

/**
 * Adds a list of streams to the last answer of the query `find`. The client should search these streams next, since
 * their groups may not have read the message yet. If the message was found in a queue, a stream is listed only if it is
 * bound to the message's topic or one of its groups holds a copy.
 */
export function withStreams(machine: Machine, found: FoundMessage, seesQueue: SeesQueue): FoundMessage {
  const { rest, isKnown, copies, published } = found
  if (rest !== undefined || isKnown === false) return found
  const bound = new Set(
    published && machine.routing.destinations(published.topic)?.streams?.map(({ stream }) => stream),
  )
  const holders = new Set(copies.flatMap((copy) => [copy, ...copy.deaths].map(({ queue }) => queue)))
  const groups = machine.streamGroups.names().filter(({ queue, stream }) => {
    return (copies.length === 0 || bound.has(stream) || holders.has(queue)) && seesQueue(queue)
  })
  return groups.length === 0 ? found : { ...found, streams: [...new Set(groups.map(({ stream }) => stream))] }
}

export async function findUnread(
  source: MessageSource,
  { name = '', message, after }: QueryRequest<'find'>,
  seesQueue: SeesQueue,
): Promise<FoundMessage> {
  const { machine } = source
  if (!machine.streamGroups.names().some(({ queue, stream }) => stream === name && seesQueue(queue)))
    return { copies: [] }
  const { messages, ...rest } = await locateUnread(source, machine.streamGroups.unread('stream', name)!, [message!], {
    after,
  })
  const visible = messages.filter(({ queue }) => seesQueue(queue))
  const copies = visible.map(({ queue, untilMs, deaths = [] }): FoundCopy => {
    const copy = { queue, attempt: 1, isDead: false, deaths }
    return untilMs === undefined ? { ...copy, state: 'waiting' } : { ...copy, state: 'delayed', untilMs }
  })
  const [first] = visible
  return { ...rest, copies, ...(first && { published: { topic: first.topic, wallMs: first.wallMs } }) }
}
