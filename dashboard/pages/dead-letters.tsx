/** The dead letters of all queues. */
import { DeadLetterList } from '../messages/dead-letter-list.tsx'
import type { PageProps } from '../page.ts'
import { Failure, Nothing } from '../parts/notice.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { useClient } from '../session.ts'

export function DeadLetters({ route }: PageProps) {
  const client = useClient()
  const { value: counts, error } = usePoll(() => client.deadLetterCounts(), 2 * SECOND)
  return (
    <>
      <div class="title">
        <h1>Dead letters</h1>
        <span class="quiet">Messages that were rejected, failed too often or expired.</span>
      </div>
      <Failure error={error} />
      {counts?.length === 0 && <Nothing>There are no dead letters.</Nothing>}
      <DeadLetterList route={route} counts={counts ?? []} />
    </>
  )
}
