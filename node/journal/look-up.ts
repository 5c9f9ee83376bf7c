/** Answers a look-up: finds the publishes of the messages, traces them, and chooses those of the answer. */
import { TIMELINE_MESSAGES_MAX } from '../../wire/model/management/timeline.ts'
import type { Machine } from '../machine/index.ts'
import type { Findings, Sought, Viewer } from './findings.ts'
import { History } from './history.ts'
import { type Hash, hashOf } from './ids.ts'
import type { Reader } from './reader.ts'
import { type Match, searchIds, searchMessageId } from './search.ts'
import { Selection } from './selection.ts'
import { Sight } from './sight.ts'
import { Tracer } from './tracer.ts'

export interface LookUpContext {
  readonly reader: Reader
  readonly machine: Machine
  readonly key: Hash
  readonly wallNow: () => number
}

export async function lookUp(
  { reader, machine, key, wallNow }: LookUpContext,
  { text, id, isAlone }: Sought,
  viewer: Viewer,
): Promise<Findings> {
  const sight = new Sight(viewer)
  const trace = (matches: readonly Match[]) => new Tracer(reader, sight, matches).run(machine)
  const answer = (histories: readonly History[], isTruncated: boolean): Findings => {
    const messages = histories.toSorted(byLogPosition).map(({ message }) => message)
    const { sinceMs, gaps } = reader.coverage(wallNow())
    return { messages, sinceMs: notBeforeRestore(sinceMs, machine, wallNow()), gaps, isTruncated }
  }
  const found = id && (await searchMessageId(reader, sight, id, machine.sessions.spanOf(id)))
  if (isAlone)
    return answer(found?.match.isShown ? [new History(found.match, sight, { copies: 0, attempts: 0 })] : [], false)
  // A message that the asker may not see leads to no others.
  const named = found && (found.match.isShown || (await trace([found.match])).length > 0) ? found : undefined
  const wanted = { text: text ? hashOf(text, key) : undefined, correlationId: await named?.correlationId() }
  const most = TIMELINE_MESSAGES_MAX - (named === undefined ? 0 : 1)
  const { matches = [], isTruncated = false } =
    (wanted.text ?? wanted.correlationId) ? await searchIds(reader, sight, wanted, most, named?.match) : {}
  const histories = await trace(named === undefined ? matches : [named.match, ...matches])
  const others = new Selection<History>(most)
  for (const history of histories.toSorted(byLogPosition).reverse())
    if (history.match !== named?.match) others.offer(history.match.publisher, () => history)
  const own = histories.filter(({ match }) => match === named?.match)
  return answer([...own, ...others.items], isTruncated || others.isTruncated)
}

/**
 * The log of a restored cluster continues that of its backup. But the old cluster has gone on after the backup, and the
 * journal knows nothing of that time.
 */
export function notBeforeRestore(sinceMs: number, { restoredAtMs }: Machine, nowMs: number): number {
  return Math.max(sinceMs, Math.floor(restoredAtMs === 0 ? nowMs : (restoredAtMs ?? 0)))
}

function byLogPosition({ match: a }: History, { match: b }: History): number {
  return a.index - b.index || a.position - b.position
}
