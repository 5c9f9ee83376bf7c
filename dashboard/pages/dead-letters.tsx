/** The dead letters of all queues, grouped by the queue that holds them. */
import type { PageProps } from '../page.ts'
import { DeadLetterList } from '../parts/dead-letter-list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

/** Each list polls the node, so further queues get only a link. */
const LISTS_MAX = 5

export function DeadLetters({ route }: PageProps) {
  const client = useClient()
  const { value: counts, error } = usePoll(() => client.deadLetterCounts(), 2 * SECOND)
  const queues = [...new Set(counts?.map(({ deadLetterQueue }) => deadLetterQueue))]
  return (
    <>
      <h1>Dead letters</h1>
      <p class="quiet">Messages that were rejected, failed too often or expired.</p>
      <Failure error={error} />
      {counts?.length === 0 && <Nothing>There are no dead letters.</Nothing>}
      {queues.map((queue, position) => (
        <section key={queue}>
          <h2>
            In <a href={linkTo('queues', queue)}>{queue}</a>
          </h2>
          {position < LISTS_MAX && <DeadLetterList queue={queue} route={route} />}
        </section>
      ))}
    </>
  )
}
