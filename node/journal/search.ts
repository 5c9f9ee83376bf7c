/** Finds the publishes of messages in the journal, by a message id or by the hashes of their other ids. */
import type { FoundMessage } from './findings.ts'
import * as Format from './format.ts'
import type { Hash } from './ids.ts'
import type { Reader } from './reader.ts'
import { Selection } from './selection.ts'
import type { Sight } from './sight.ts'

/** How many messages are traced whose first recipients the asker may not see, in case that it sees a later copy. */
const HIDDEN_MAX = 1_000
/** How many matches are handled between two looks at the clock. */
const STEP = 256

export interface Match extends Pick<FoundMessage, 'session' | 'sequence' | 'matchedBy' | 'topic' | 'timestampMs'> {
  readonly publisher: Format.ClientRow
  readonly index: number
  readonly position: number
  /** Whether the asker sees one of the first recipients. */
  readonly isShown: boolean
}

/** The ids that are searched for. */
export interface Wanted {
  /** Matches ids of all kinds. */
  readonly text: Hash | undefined
  readonly correlationId: Hash | undefined
}

/** `entries` are the log indexes between which the message was published, if it was. */
export async function searchMessageId(
  reader: Reader,
  sight: Sight,
  { session, sequence }: Pick<Match, 'session' | 'sequence'>,
  entries: { readonly from: number; readonly to: number },
): Promise<{ match: Match; correlationId(): Promise<Hash | undefined> } | undefined> {
  for (const block of reader.blocks().toReversed()) {
    if (block.span.to < entries.from || block.span.after >= entries.to) continue
    const events = await reader.events(block)
    if (events === undefined) continue
    const { words } = events
    for (let at = 0, number = 0; at < words.length; at += Format.EVENT_WORDS) {
      if ((words[at]! & Format.TYPE_MASK) !== Format.PUBLISHED) continue
      const [count, hasIds] = [words[at + Format.COUNT]!, (words[at]! & Format.HAS_IDS) !== 0]
      const i = sequence - Format.longAt(words, at + Format.SEQUENCE)
      if (i >= 0 && i < count && publisherAt(events, at)[0] === session) {
        const correlationId = async () => (hasIds ? correlationIdOf(await reader.ids(block), number + i) : undefined)
        return { match: matchAt(sight, block.span, events, at, i, 'id'), correlationId }
      }
      if (hasIds) number += count
    }
  }
  return undefined
}

function correlationIdOf(ids: Int32Array | undefined, message: number): Hash | undefined {
  const wanted = (message << Format.ID_KIND_BITS) | Format.CORRELATION_ID
  for (let at = 0; ids !== undefined && at < ids.length; at += Format.ID_WORDS)
    if (ids[at + 2] === wanted) return ids.slice(at, at + 2)
  return undefined
}

/**
 * Reads the ids of all blocks, and the events of those that have a match. It returns at most `most` matches that are
 * shown, and some that are not. `known` is left out.
 */
export async function searchIds(
  reader: Reader,
  sight: Sight,
  wanted: Wanted,
  most: number,
  known: Match | undefined,
): Promise<{ matches: Match[]; isTruncated: boolean }> {
  const [shown, hidden] = [new Selection<Match>(most), new Selection<Match>(HIDDEN_MAX)]
  for (const block of reader.blocks().toReversed()) {
    const ids = await reader.ids(block)
    const hits = ids === undefined ? [] : hitsIn(ids, wanted)
    const events = hits.length === 0 ? undefined : await reader.events(block)
    if (events === undefined) continue
    const { words } = events
    const publishes = publishesIn(words)
    const refused = new Map([shown, hidden].map((selection) => [selection, new Set<number>()]))
    let [at, first] = [0, Number.POSITIVE_INFINITY]
    for (const [step, hit] of hits.reverse().entries()) {
      if (step % STEP === 0 && reader.mustPause) await reader.pause()
      const number = hit >> Format.ID_KIND_BITS
      while (number < first) [first, at] = [publishes.pop()!, publishes.pop()!]
      const selection = sight.seesPublish(events.table(), words[at + Format.WHERE]!) ? shown : hidden
      const who = words[at + Format.WHO]!
      if (refused.get(selection)!.has(who)) continue
      const i = number - first
      const isKnown = known?.index === Format.longAt(words, at + Format.INDEX)
      if (isKnown && known.position === (words[at + Format.POSITION]! >>> 0) + i) continue
      const matchedBy = Format.idKinds[hit & (2 ** Format.ID_KIND_BITS - 1)]!
      if (!selection.offer(publisherAt(events, at), () => matchAt(sight, block.span, events, at, i, matchedBy)))
        refused.get(selection)!.add(who)
    }
  }
  return { matches: [...shown.items, ...hidden.items], isTruncated: shown.isTruncated }
}

/** Returns the third word of the first matching id of each message. */
function hitsIn(ids: Int32Array, { text, correlationId }: Wanted): number[] {
  const hits: number[] = []
  const [a, b] = text ?? []
  const [c, d] = correlationId ?? []
  let last = -1
  for (let at = 0; at < ids.length; at += Format.ID_WORDS) {
    const low = ids[at]
    if (low !== a && low !== c) continue
    const hit = ids[at + 2]!
    const isCorrelationId = (hit & (2 ** Format.ID_KIND_BITS - 1)) === Format.CORRELATION_ID
    const isHit = (low === a && ids[at + 1] === b) || (isCorrelationId && low === c && ids[at + 1] === d)
    if (!isHit || hit >> Format.ID_KIND_BITS === last) continue
    last = hit >> Format.ID_KIND_BITS
    hits.push(hit)
  }
  return hits
}

/** Returns two numbers for each publish whose ids were read: its offset, and the number of its first message. */
function publishesIn(words: Int32Array): number[] {
  const publishes: number[] = []
  for (let at = 0, number = 0; at < words.length; at += Format.EVENT_WORDS) {
    if ((words[at]! & (Format.TYPE_MASK | Format.HAS_IDS)) !== (Format.PUBLISHED | Format.HAS_IDS)) continue
    publishes.push(at, number)
    number += words[at + Format.COUNT]!
  }
  return publishes
}

function publisherAt({ words, table }: Format.Events, at: number): Format.ClientRow {
  return table()[words[at + Format.WHO]!] as Format.ClientRow
}

function matchAt(
  sight: Sight,
  { fromMs }: Format.Span,
  events: Format.Events,
  at: number,
  i: number,
  matchedBy: Match['matchedBy'],
): Match {
  const { words, table } = events
  const publisher = publisherAt(events, at)
  return {
    session: publisher[0],
    sequence: Format.longAt(words, at + Format.SEQUENCE) + i,
    matchedBy,
    topic: table()[words[at]! >>> Format.DETAIL_SHIFT] as string,
    timestampMs: fromMs + words[at + Format.TIME]!,
    publisher,
    index: Format.longAt(words, at + Format.INDEX),
    position: (words[at + Format.POSITION]! >>> 0) + i,
    isShown: sight.seesPublish(table(), words[at + Format.WHERE]!),
  }
}
