/** Lists the responders for a topic or a pattern, from the node's replica. */
import type { Clock } from '../../raft/index.ts'
import type { ListenerRow } from '../../wire/model/management/services.ts'
import { topicProblem } from '../../wire/model/names.ts'
import { overlaps } from '../../wire/model/permissions/patterns.ts'
import { inSlices } from '../base/time-slice.ts'
import type { Listener, Machine } from '../machine/index.ts'

/** The list for a topic also has the responders that are expected to reconnect, without a node. */
export async function listResponders(
  wanted: string,
  { sessions }: Machine,
  clock: Clock,
  isExpected: (session: number) => boolean,
): Promise<ListenerRow[]> {
  const rowOf = ({ listener, session, pattern, to }: Omit<Listener, 'to'> & Partial<Listener>): ListenerRow => {
    return { listener, session, pattern, client: sessions.get(session)?.name ?? '', node: to?.node ?? '' }
  }
  if (topicProblem(wanted) === undefined) {
    const away = sessions.detachedListeners(wanted).filter(({ session }) => isExpected(session))
    return [...sessions.listeners(wanted), ...away].map(rowOf)
  }
  const rows: ListenerRow[] = []
  await inSlices(clock, sessions.allListeners(), (each) => {
    if (overlaps(wanted, each.pattern)) rows.push(rowOf(each))
  })
  return rows
}
