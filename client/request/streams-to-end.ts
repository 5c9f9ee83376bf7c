/** Chooses the streams that customers lose when requests of others wait for a responder's slots. */
import type { AdmissionQueue } from './admission-queue.ts'
import { ChunkSender } from './chunk-sender.ts'
import type { OpenRequest } from './open-requests.ts'

/** With more callers than slots, a customer loses even its only stream once it has read nothing for this long. */
const UNREAD_MS_MAX = 15_000

/**
 * Returns up to `count` of `holders`, which are the customers' requests that have slots. The customer with the most
 * slots loses first, and loses its idlest stream.
 */
export function streamsToEnd(
  admission: AdmissionQueue<OpenRequest>,
  holders: readonly OpenRequest[],
  count: number,
  nowMs: number,
): OpenRequest[] {
  const { share, lined, hasMoreCallersThanSlots } = admission
  const kept = holders.filter(({ cancelledBy }) => cancelledBy === undefined)
  const candidates: { request: OpenRequest; slots: number }[] = []
  const byCustomer = new Map(kept.map(({ customer }) => [customer, [] as OpenRequest[]]))
  for (const request of kept) byCustomer.get(request.customer)!.push(request)
  for (const requests of byCustomer.values()) {
    const streams = requests.filter(({ stream }) => stream).sort(idlestFirst)
    for (const [ended, request] of streams.entries()) {
      const slots = requests.length - ended
      const isAbandoned = hasMoreCallersThanSlots && request.stream!.unreadMs(nowMs) >= UNREAD_MS_MAX
      if (slots > share || isAbandoned) candidates.push({ request, slots })
    }
  }
  // Streams that were ended before are about to free their slots.
  const freed = holders.filter(({ stream, cancelledBy }) => stream && cancelledBy).length
  return candidates
    .sort((a, b) => b.slots - a.slots || idlestFirst(a.request, b.request))
    .slice(0, Math.max(0, Math.min(count, lined - freed)))
    .map(({ request }) => request)
}

function idlestFirst(a: OpenRequest, b: OpenRequest): number {
  return ChunkSender.idlestFirst(a.stream!, b.stream!)
}
