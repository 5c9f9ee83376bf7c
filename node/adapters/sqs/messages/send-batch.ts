/**
 * Sends the entries of a batch request to a queue or topic. In a FIFO batch, once an entry is refused, no later entry
 * of its message group may be stored. The sender's retry would otherwise reorder the group. So the valid entries are
 * sent as one transaction. If the cluster refuses the transaction, they are sent one at a time.
 */
import type { Packed, PositionAck, RawClient } from '../../../../client/raw/index.ts'
import { type ErrorCode, MeshError } from '../../../../wire/errors.ts'
import { isFifo } from '../queues/names.ts'

/**
 * The limit on the total size of the encoded destinations (queue names, or exchanges with routing keys) in one
 * transaction. It is below the size limit of a frame's table of destinations.
 */
export const DESTINATIONS_BYTES_MAX = 1024 * 1024

/**
 * The error codes of permanent failures. A batch entry with such a failure can never succeed, so the later entries of
 * its message group are still sent.
 */
const INVALID: readonly ErrorCode[] = ['Validation', 'PayloadTooLarge', 'Precondition']
/**
 * The error codes that concern only one entry of a FIFO batch, so that entries of other message groups may still
 * succeed. Any other error fails all remaining entries.
 */
const REFUSALS: readonly ErrorCode[] = [...INVALID, 'QueueFull', 'LimitExceeded']

export type StoredMessage = Pick<PositionAck, 'id' | 'index' | 'position'>

/**
 * A validated entry of a batch request, ready to send. An SNS entry may need several stored messages, which all have
 * the same key and the same `dedupId`.
 */
export interface PreparedEntry<Result> {
  readonly messages: readonly Packed[]
  /**
   * Sends this entry outside a transaction. The messages reach the SDK client before this returns, so entries are sent
   * in the order of the `sendAlone` calls.
   */
  sendAlone(): Promise<Result>
  resultOf(first: StoredMessage): Result
}

/** Returns a promise for each entry. An entry for which `prepare` throws fails without affecting the others. */
export function sendBatch<Entry, Result>(
  client: RawClient,
  destination: { readonly name: string },
  entries: readonly Entry[],
  prepare: (entry: Entry) => PreparedEntry<Result>,
): Promise<Result>[] {
  if (!isFifo(destination.name)) return entries.map(async (entry) => await prepare(entry).sendAlone())
  const valid: PreparedEntry<Result>[] = []
  // Defer the sending to a microtask, so that the `map` below has first collected all valid entries.
  const outcomes = Promise.resolve().then(
    async () => (await sendAtomically(client, valid)) ?? (await sendSequentially(valid)),
  )
  return entries.map(async (entry) => {
    const count = valid.push(prepare(entry))
    const outcome = (await outcomes)[count - 1]!
    if (outcome.status === 'rejected') throw outcome.reason
    return outcome.value
  })
}

/** Returns undefined if nothing was stored, and the entries must be sent one at a time. */
async function sendAtomically<Result>(
  client: RawClient,
  entries: readonly PreparedEntry<Result>[],
): Promise<PromiseSettledResult<Result>[] | undefined> {
  const messages = entries.flatMap((entry) => entry.messages)
  // Entries with the same deduplication id cannot share a transaction. A topic stores one publish as several copies
  // with the same id, and would take these entries for such copies.
  const hasDuplicates = new Set(messages.map(({ attributes }) => attributes!.dedupId)).size < entries.length
  const destinationBytes = messages.reduce((sum, { destination }) => sum + Buffer.byteLength(destination), 0)
  if (entries.length < 2 || hasDuplicates || destinationBytes > DESTINATIONS_BYTES_MAX) return undefined
  try {
    const ack = await client.transaction([], messages)
    const { index, position } = ack as unknown as PositionAck
    return entries.map((entry) => {
      const first = messages.indexOf(entry.messages[0]!)
      return { status: 'fulfilled', value: entry.resultOf({ id: ack.ids[first]!, index, position: position + first }) }
    })
  } catch (reason) {
    return isOneOf(REFUSALS, reason) ? undefined : entries.map(() => ({ status: 'rejected', reason }))
  }
}

async function sendSequentially<Result>(
  entries: readonly PreparedEntry<Result>[],
): Promise<PromiseSettledResult<Result>[]> {
  const outcomes: PromiseSettledResult<Result>[] = []
  const ofGroups = new Map<string | undefined, PromiseRejectedResult>()
  let ofAll: PromiseRejectedResult | undefined
  for (const entry of entries) {
    const group = entry.messages[0]!.attributes!.key
    const outcome = ofGroups.get(group) ?? ofAll ?? (await Promise.allSettled([entry.sendAlone()]))[0]
    outcomes.push(outcome)
    if (outcome.status === 'fulfilled' || isOneOf(INVALID, outcome.reason)) continue
    if (isOneOf(REFUSALS, outcome.reason)) ofGroups.set(group, outcome)
    else ofAll = outcome
  }
  return outcomes
}

function isOneOf(codes: readonly ErrorCode[], error: unknown): boolean {
  return error instanceof MeshError && error.outcome === 'not-applied' && codes.includes(error.code)
}
