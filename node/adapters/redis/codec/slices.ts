/** Divides a long array reply, so that encoding it does not block the node. */
import { Aggregate, Latin1Reply, type Reply } from '../../../redis-keyspace/base/replies.ts'

const SLICE_ITEMS = 10_000

/** The length of an array whose items follow, or some of these items. */
export type Slice = { readonly length: number } | { readonly items: Reply }

/** Whether the reply is a long array, or an array with such an item. */
export function isLong(reply: Reply): boolean {
  if (reply instanceof Latin1Reply) return isLong(reply.reply)
  return Array.isArray(reply) && (reply.length > SLICE_ITEMS || reply.some(isLong))
}

export function* slicesOf(reply: Reply, wrap = (items: Reply): Reply => items): Generator<Slice> {
  if (reply instanceof Latin1Reply) return yield* slicesOf(reply.reply, (items) => new Latin1Reply(items))
  if (!Array.isArray(reply) || !isLong(reply)) return yield { items: wrap(reply) }
  yield { length: reply.length }
  const step = reply.length > SLICE_ITEMS ? SLICE_ITEMS : 1
  for (let at = 0; at < reply.length; at += step) {
    if (step === 1) yield* slicesOf(reply[at], wrap)
    else yield { items: wrap(new Aggregate('sequence', reply.slice(at, at + step))) }
  }
}
